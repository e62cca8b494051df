//! The keys that the managers send with peers: for WireGuard, and for announcements.

use crate::types::error::{Error, Kind, Result};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::net::Ipv4Addr;

/// The key by which other nodes know a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct PublicKey(pub [u8; 32]);

impl TryFrom<&[u8]> for PublicKey {
    type Error = Error;

    fn try_from(bytes: &[u8]) -> Result<Self> {
        key_bytes(bytes).map(Self)
    }
}

/// A secret of two nodes that their handshakes need besides the private keys. All zero, the default, is WireGuard's "none".
#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PresharedKey(pub [u8; 32]);

impl TryFrom<&[u8]> for PresharedKey {
    type Error = Error;

    fn try_from(bytes: &[u8]) -> Result<Self> {
        key_bytes(bytes).map(Self)
    }
}

impl fmt::Debug for PresharedKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PresharedKey(..)")
    }
}

/// A node's keys for the announcements of one network.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AnnouncementKeys {
    /// The index of the leader's state when it issued these keys.
    pub index: u64,
    /// The secret from which the tickets for this node are derived.
    pub secret: PresharedKey,
    /// The keys for announcements to lost nodes, by their data-path addresses.
    pub tickets: BTreeMap<Ipv4Addr, PresharedKey>,
}

fn key_bytes(bytes: &[u8]) -> Result<[u8; 32]> {
    let bytes = bytes.try_into();
    bytes.map_err(|_| Error::new(Kind::Invalid, "a WireGuard key has 32 bytes"))
}
