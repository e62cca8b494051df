//! The WireGuard keys that the managers send with a peer.

use crate::types::error::{Error, Kind, Result};
use serde::{Deserialize, Serialize};
use std::fmt;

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

fn key_bytes(bytes: &[u8]) -> Result<[u8; 32]> {
    let bytes = bytes.try_into();
    bytes.map_err(|_| Error::new(Kind::Invalid, "a WireGuard key has 32 bytes"))
}
