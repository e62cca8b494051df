//! The lock on the data root, which also shows whether the path still leads to the directory that the engine has loaded.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::{FlockOperation, flock};

use crate::error::{EngineError, ErrorCode, Result};

/// Keeps other engines out of a data root.
pub struct DataRootLock {
    path: PathBuf,
    file: File,
}

impl DataRootLock {
    /// Fails if another engine has the lock.
    pub fn take(data_root: &Path) -> Result<Self> {
        let path = data_root.join("engine.lock");
        let failed = |e| EngineError::io(format_args!("lock {}", path.display()), e);
        let file = File::create(&path).map_err(failed)?;
        match flock(&file, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => Ok(Self { path, file }),
            Err(rustix::io::Errno::WOULDBLOCK) => Err(EngineError::new(
                ErrorCode::Conflict,
                format!(
                    "another creel-engine already uses {}: stop it first, or give creeld another --data-root, --exec-root \
                     and --pidfile",
                    data_root.display()
                ),
            )),
            Err(error) => Err(failed(error.into())),
        }
    }

    /// Exits if another data root has appeared at the path, as when its disk is mounted late. An orderly shutdown would write
    /// this engine's image catalogue over that one's.
    pub fn exit_if_replaced(&self) {
        if let (Ok(found), Ok(own)) = (fs::metadata(&self.path), self.file.metadata())
            && (found.dev(), found.ino()) != (own.dev(), own.ino())
        {
            tracing::error!("the data root has been replaced; exiting without writing to it");
            std::process::exit(1);
        }
    }
}
