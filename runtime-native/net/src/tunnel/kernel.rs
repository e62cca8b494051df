//! The kernel's WireGuard, by generic netlink.

use super::key::PrivateKey;
use super::{INTERFACE, KEEPALIVE_SECONDS, PeerConfig, Peers, PublicKey};
use crate::kernel::link::Links;
use crate::kernel::netlink::{Attributes, Message, Socket, attributes};
use crate::kernel::netns::Netns;
use crate::types::error::{Context, Error, Kind, Result};
use creel_failure::OrWarn;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;

const CONTROL: u16 = 0x10;
const GET_FAMILY: u8 = 3;
const FAMILY_ID: u16 = 1;
const FAMILY_NAME: u16 = 2;
const GET_DEVICE: u8 = 0;
const SET_DEVICE: u8 = 1;
const DEVICE_NAME: u16 = 2;
const DEVICE_PRIVATE_KEY: u16 = 3;
const DEVICE_LISTEN_PORT: u16 = 6;
const DEVICE_PEERS: u16 = 8;
const PEER_PUBLIC_KEY: u16 = 1;
const PEER_PRESHARED_KEY: u16 = 2;
const PEER_FLAGS: u16 = 3;
const PEER_ENDPOINT: u16 = 4;
const PEER_KEEPALIVE: u16 = 5;
const PEER_ALLOWED_IPS: u16 = 9;
const REMOVE_PEER: u32 = 1;
const REPLACE_ALLOWED_IPS: u32 = 2;
const ALLOWED_FAMILY: u16 = 1;
const ALLOWED_ADDRESS: u16 = 2;
const ALLOWED_PREFIX: u16 = 3;
/// The length of the header that follows netlink's own.
const GENERIC_HEADER: usize = 4;
/// Of one message: an attribute has at most 64 KiB.
const MAX_PEERS: usize = 256;

/// The peers that the kernel has, with their allowed IP addresses.
type KnownPeers = BTreeMap<PublicKey, Vec<Ipv4Addr>>;

/// Whether the kernel can make WireGuard interfaces.
pub(super) fn is_supported() -> bool {
    Netns::make(None, || Links::open_here()?.add_wireguard(INTERFACE)).is_ok()
}

/// The netlink socket of a WireGuard interface.
pub(super) struct KernelWireguard {
    socket: Socket,
    family: u16,
}

impl KernelWireguard {
    /// Creates the interface in `netns`. Its encrypted packets are sent from the host's namespace, where it is created.
    pub(super) fn create(host: &mut Links, netns: &Netns, key: &PrivateKey, port: u16) -> Result<Self> {
        let temporary_name = "creel-wg0";
        host.delete(temporary_name)?;
        let index = host.add_wireguard(temporary_name)?;
        host.move_to(index, netns, Some(INTERFACE)).inspect_err(|_| {
            host.delete(temporary_name)
                .or_warn("delete an unfinished WireGuard device")
        })?;
        let mut made = Self::open(netns)?;
        let mut m = made.message(SET_DEVICE);
        m.attribute(DEVICE_PRIVATE_KEY, key.0.as_bytes())
            .attribute(DEVICE_LISTEN_PORT, &port.to_ne_bytes());
        made.socket
            .request(m)
            .context(|| "set the key of the WireGuard interface".into())?;
        Ok(made)
    }

    pub(super) fn open(netns: &Netns) -> Result<Self> {
        let mut socket = netns
            .run(|| Socket::open(libc::NETLINK_GENERIC))?
            .context(|| "open a generic netlink socket".into())?;
        let mut m = Message::new(CONTROL, 0, &[GET_FAMILY, 1, 0, 0]);
        m.string(FAMILY_NAME, "wireguard");
        let found = socket
            .query(m, false)
            .context(|| "look up the netlink family of WireGuard".into())?;
        let family = found.iter().find_map(|(_, payload)| {
            let id = Attributes::parse(payload.get(GENERIC_HEADER..)?).get(FAMILY_ID)?;
            Some(u16::from_ne_bytes(id.try_into().ok()?))
        });
        let family = family.ok_or_else(|| Error::new(Kind::Unsupported, "the kernel has no WireGuard"))?;
        Ok(Self { socket, family })
    }

    fn message(&self, command: u8) -> Message {
        let mut m = Message::new(self.family, 0, &[command, 1, 0, 0]);
        m.string(DEVICE_NAME, INTERFACE);
        m
    }

    pub(super) fn set_peers(&mut self, peers: &Peers, port: u16) -> Result<()> {
        let known = self.peers()?;
        let removed = known.keys().filter(|key| !peers.contains_key(key));
        let removed = removed.map(|key| (key, None));
        let set = peers.iter().map(|(key, config)| (key, Some(*config)));
        let all: Vec<_> = removed.chain(set).collect();
        for some in all.chunks(MAX_PEERS) {
            let mut m = self.message(SET_DEVICE);
            m.nested(DEVICE_PEERS, |m| {
                for (key, config) in some {
                    m.nested(0, |m| peer(m, key, *config, port, &known));
                }
            });
            self.socket
                .request(m)
                .context(|| "set the peers of the WireGuard interface".into())?;
        }
        Ok(())
    }

    fn peers(&mut self) -> Result<KnownPeers> {
        let mut found = KnownPeers::new();
        self.socket
            .query_each(self.message(GET_DEVICE), true, |_, payload| {
                // `None` for a message without peers.
                let _ = read_peers(payload, &mut found);
            })
            .context(|| "read the peers of the WireGuard interface".into())?;
        Ok(found)
    }
}

/// Adds the peers in one message of a dump. A peer may continue in the next message.
fn read_peers(payload: &[u8], found: &mut KnownPeers) -> Option<()> {
    let peers = Attributes::parse(payload.get(GENERIC_HEADER..)?).get(DEVICE_PEERS)?;
    for (_, peer) in attributes(peers) {
        let peer = Attributes::parse(peer);
        let key = PublicKey::try_from(peer.get(PEER_PUBLIC_KEY)?).ok()?;
        let allowed = attributes(peer.get(PEER_ALLOWED_IPS).unwrap_or_default());
        let addresses = allowed.filter_map(|(_, each)| {
            let octets: [u8; 4] = Attributes::parse(each).get(ALLOWED_ADDRESS)?.try_into().ok()?;
            Some(Ipv4Addr::from(octets))
        });
        found.entry(key).or_default().extend(addresses);
    }
    Some(())
}

/// Sets a peer, or removes it.
fn peer(m: &mut Message, key: &PublicKey, config: Option<PeerConfig>, port: u16, known: &KnownPeers) {
    m.attribute(PEER_PUBLIC_KEY, &key.0);
    let Some(PeerConfig {
        address,
        preshared_key,
    }) = config
    else {
        m.u32(PEER_FLAGS, REMOVE_PEER);
        return;
    };
    // struct sockaddr_in
    let mut endpoint = [0u8; 16];
    endpoint[..2].copy_from_slice(&(libc::AF_INET as u16).to_ne_bytes());
    endpoint[2..4].copy_from_slice(&port.to_be_bytes());
    endpoint[4..8].copy_from_slice(&address.octets());
    // The kernel drops the peer's packets while it replaces the allowed addresses, so only a peer that has moved gets this flag.
    let has_moved = known.get(key).is_some_and(|allowed| allowed != &[address]);
    m.u32(PEER_FLAGS, if has_moved { REPLACE_ALLOWED_IPS } else { 0 })
        .attribute(PEER_PRESHARED_KEY, &preshared_key.0)
        .attribute(PEER_ENDPOINT, &endpoint)
        .attribute(PEER_KEEPALIVE, &KEEPALIVE_SECONDS.to_ne_bytes())
        .nested(PEER_ALLOWED_IPS, |m| {
            m.nested(0, |m| {
                m.attribute(ALLOWED_FAMILY, &(libc::AF_INET as u16).to_ne_bytes())
                    .attribute(ALLOWED_ADDRESS, &address.octets())
                    .u8(ALLOWED_PREFIX, 32);
            });
        });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::peer_keys::PresharedKey;

    const KEY: PublicKey = PublicKey([7; 32]);

    /// The payload that sets one peer. The kernel's dump has the same layout.
    fn payload(host: u8, preshared_key: u8, known: &KnownPeers) -> Vec<u8> {
        let config = PeerConfig {
            address: Ipv4Addr::new(10, 0, 0, host),
            preshared_key: PresharedKey([preshared_key; 32]),
        };
        let mut m = Message::new(0, 0, &[SET_DEVICE, 1, 0, 0]);
        m.nested(DEVICE_PEERS, |m| {
            m.nested(0, |m| peer(m, &KEY, Some(config), 4790, known));
        });
        m.bytes()[size_of::<libc::nlmsghdr>()..].to_vec()
    }

    fn flags(payload: &[u8]) -> u32 {
        let peers = Attributes::parse(&payload[GENERIC_HEADER..]).get(DEVICE_PEERS);
        let (_, peer) = attributes(peers.unwrap()).next().unwrap();
        let flags = Attributes::parse(peer).get(PEER_FLAGS).unwrap();
        u32::from_ne_bytes(flags.try_into().unwrap())
    }

    #[test]
    fn replaces_allowed_addresses_only_if_the_peer_has_moved() {
        let mut known = KnownPeers::new();
        read_peers(&payload(1, 1, &KnownPeers::new()), &mut known).unwrap();
        assert_eq!(known[&KEY], [Ipv4Addr::new(10, 0, 0, 1)]);
        assert_eq!(flags(&payload(1, 2, &known)), 0, "after a key rotation");
        assert_eq!(flags(&payload(2, 1, &known)), REPLACE_ALLOWED_IPS);
    }
}
