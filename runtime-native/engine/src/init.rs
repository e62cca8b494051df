//! The init program of containers with `--init`: a static binary inside the engine's, which is written to the data root.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use crate::error::{EngineError, Result};

/// The program's path in a container.
pub const CONTAINER_PATH: &str = "/sbin/creel-init";
const PROGRAM: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/creel-init"));

/// The program's path on the host. It is not below the exec root, since /run is often mounted with noexec.
pub fn path(data_root: &Path) -> PathBuf {
    data_root.join("creel-init")
}

/// Installs this engine's version of the program. Running containers keep theirs.
pub fn install(data_root: &Path) -> Result<()> {
    let path = path(data_root);
    if fs::read(&path).is_ok_and(|found| found == PROGRAM) {
        return Ok(());
    }
    let begun = path.with_extension("tmp");
    let failed = |e| EngineError::io(format_args!("write {}", path.display()), e);
    fs::write(&begun, PROGRAM).map_err(failed)?;
    fs::set_permissions(&begun, fs::Permissions::from_mode(0o755)).map_err(failed)?;
    fs::rename(&begun, &path).map_err(failed)
}

#[cfg(test)]
mod tests {
    /// The parts of glibc that a static program needs have over 600 KB, and their licence is the LGPL.
    #[test]
    fn the_program_has_no_c_library() {
        assert!(super::PROGRAM.len() < 100_000, "{} bytes", super::PROGRAM.len());
    }
}
