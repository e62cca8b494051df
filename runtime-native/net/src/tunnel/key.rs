//! This node's private WireGuard key.

use crate::types::error::{Context, Error, Kind, Result};
use crate::types::peer_keys::PublicKey;
use boringtun::x25519;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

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
    creel_failure::remove_leftover(&new);
    let mut options = OpenOptions::new();
    options.write(true).create_new(true).mode(0o600);
    options.open(&new)?.write_all(&bytes)?;
    fs::rename(new, path)
}
