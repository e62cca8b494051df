//! Replaces a layer that may be in use.

use std::fs::File;
use std::path::Path;

use rustix::fs::{CWD, RenameFlags};

use super::{LayerRecord, Layout, Staged, make_private_dir, write_record};
use crate::driver::{Discarded, LayerInfo};
use crate::error::{Result, StorageError};
use crate::tree;

/// Unlike `staging`, it is not emptied at start: mounts outlive the process.
const REPLACED: &str = "replaced";

impl Layout {
    /// Completes a replacement and syncs it, so that a power failure leaves either it or the old layer.
    pub(crate) fn seal(&self, staged: &Staged, info: &LayerInfo) -> Result<()> {
        write_record(staged.path(), &LayerRecord::from(info.clone()))?;
        File::open(staged.path())
            .and_then(|directory| Ok(rustix::fs::syncfs(directory)?))
            .map_err(|e| StorageError::path("sync", staged.path(), e))
    }

    /// Exchanges a layer for a sealed one in one step. With `keep`, the old one stays until [`Self::discard_replaced`].
    pub(crate) fn replace_layer(&self, staged: Staged, info: LayerInfo, keep: bool) -> Result<Discarded> {
        let target = self.layer_dir(&info.chain);
        let exchange = |path: &Path| -> Result<()> {
            let mut state = self.lock();
            rustix::fs::renameat_with(CWD, path, CWD, &target, RenameFlags::EXCHANGE)
                .map_err(|e| StorageError::path("replace", &target, e))?;
            state.layers.insert(info.chain.clone(), info);
            Ok(())
        };
        if !keep {
            return exchange(staged.path()).map(|()| staged.0);
        }
        make_private_dir(&self.root.join(REPLACED))?;
        let kept = self.root.join(REPLACED).join(tree::unique("layer"));
        staged.show(&kept)?;
        exchange(&kept).map(|()| Discarded::default())
    }

    pub(crate) fn has_replaced(&self) -> bool {
        self.root.join(REPLACED).exists()
    }

    pub(crate) fn discard_replaced(&self) -> Result<Discarded> {
        self.discard(&self.root.join(REPLACED))
    }
}
