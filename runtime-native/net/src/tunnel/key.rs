//! WireGuard's keys.

use crate::error::{Context, Error, Kind, Result};
use boringtun::x25519;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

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

/// This node's own key, which never leaves it.
pub(super) struct PrivateKey(pub(super) x25519::StaticSecret);

impl PrivateKey {
    pub(super) fn public(&self) -> PublicKey {
        PublicKey(x25519::PublicKey::from(&self.0).to_bytes())
    }

    pub(super) fn load(path: &Path) -> Result<Self> {
        let bytes = fs::read(path).context(|| format!("read {}", path.display()))?;
        let bytes: [u8; 32] = bytes
            .try_into()
            .map_err(|_| Error::new(Kind::Invalid, format!("{} is damaged: delete it", path.display())))?;
        Ok(Self(bytes.into()))
    }

    pub(super) fn load_or_create(path: &Path) -> Result<Self> {
        if !path.exists() {
            create(path).context(|| format!("write {}", path.display()))?;
        }
        Self::load(path)
    }
}

fn create(path: &Path) -> io::Result<()> {
    let mut bytes = [0u8; 32];
    File::open("/dev/urandom")?.read_exact(&mut bytes)?;
    let new = path.with_extension("new");
    let _ = fs::remove_file(&new);
    let mut options = OpenOptions::new();
    options.write(true).create_new(true).mode(0o600);
    options.open(&new)?.write_all(&bytes)?;
    fs::rename(new, path)
}
