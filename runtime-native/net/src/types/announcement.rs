//! Announcements tell a node that has lost the leader about new containers, so that its own containers can answer them.
//!
//! The leader gives each node a secret for each network. While a node is lost, the others get a ticket with a key that is derived from
//! that secret. The key is valid for one sender, and only until the lost node gets a newer table from the leader.

use crate::types::address::Mac;
use crate::types::model::Peer;
use crate::types::peer_keys::{AnnouncementKeys, PresharedKey, PublicKey};
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hmac;
use ring::rand::{SecureRandom, SystemRandom};
use serde::{Deserialize, Serialize};
use std::net::Ipv4Addr;

const MAGIC: &[u8] = b"creel-a1";

/// The part of an announcement that is not encrypted. It selects the key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Header {
    pub(crate) vni: u32,
    /// The sender's [`AnnouncementKeys::index`].
    pub(crate) index: u64,
    /// The sender's data-path address.
    pub(crate) sender: Ipv4Addr,
}

/// Some of the sender's containers on one network.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Body {
    pub(crate) addresses: Vec<(Ipv4Addr, Mac)>,
    /// On an encrypted network, the receiver may have no tunnel to the sender yet.
    pub(crate) key: Option<PublicKey>,
    pub(crate) preshared_key: Option<PresharedKey>,
}

/// An announcement to send.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Announcement {
    /// The lost node's address on the ingress network.
    pub(crate) receiver: Ipv4Addr,
    pub(crate) ticket: PresharedKey,
    pub(crate) header: Header,
    pub(crate) body: Body,
}

impl Announcement {
    /// Encodes and encrypts it. Fails only if the kernel has no random numbers.
    pub(crate) fn seal(&self) -> Option<Vec<u8>> {
        let mut nonce = [0; NONCE_LEN];
        SystemRandom::new().fill(&mut nonce).ok()?;
        let mut body = serde_json::to_vec(&self.body).ok()?;
        cipher(&self.ticket.0)?
            .seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::empty(), &mut body)
            .ok()?;
        let Header { vni, index, sender } = self.header;
        Some(
            [
                MAGIC,
                &vni.to_be_bytes(),
                &index.to_be_bytes(),
                &sender.octets(),
                &nonce,
                &body,
            ]
            .concat(),
        )
    }
}

/// A received announcement that has not been authenticated yet.
pub(crate) struct Sealed<'a> {
    pub(crate) header: Header,
    nonce: [u8; NONCE_LEN],
    body: &'a [u8],
}

impl<'a> Sealed<'a> {
    /// Returns `None` for the payload of an ordinary ping.
    pub(crate) fn parse(payload: &'a [u8]) -> Option<Self> {
        let (vni, rest) = payload.strip_prefix(MAGIC)?.split_first_chunk()?;
        let (index, rest) = rest.split_first_chunk()?;
        let (sender, rest) = rest.split_first_chunk::<4>()?;
        let (nonce, body) = rest.split_first_chunk()?;
        let header = Header {
            vni: u32::from_be_bytes(*vni),
            index: u64::from_be_bytes(*index),
            sender: Ipv4Addr::from(*sender),
        };
        Some(Self {
            header,
            nonce: *nonce,
            body,
        })
    }

    /// The announced peers, unless the sender's ticket is invalid or older than the receiver's `keys`.
    pub(crate) fn open(&self, keys: &AnnouncementKeys) -> Option<Vec<Peer>> {
        let Header { index, sender, .. } = self.header;
        if index <= keys.index {
            return None;
        }
        // The leader derives it in manager/src/dispatcher/announcement-keys.ts.
        let secret = hmac::Key::new(hmac::HMAC_SHA256, &keys.secret.0);
        let ticket = hmac::sign(&secret, format!("{index} {sender}").as_bytes());
        let mut buffer = self.body.to_vec();
        let plain = cipher(ticket.as_ref())?
            .open_in_place(
                Nonce::assume_unique_for_key(self.nonce),
                Aad::empty(),
                &mut buffer,
            )
            .ok()?;
        let body: Body = serde_json::from_slice(plain).ok()?;
        let peer = |&(address, mac): &(Ipv4Addr, Mac)| Peer {
            address,
            mac,
            vtep: sender,
            node: false,
            key: body.key,
            preshared_key: body.preshared_key,
        };
        Some(body.addresses.iter().map(peer).collect())
    }
}

fn cipher(key: &[u8]) -> Option<LessSafeKey> {
    UnboundKey::new(&CHACHA20_POLY1305, key)
        .ok()
        .map(LessSafeKey::new)
}
