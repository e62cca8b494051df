//! Converts what earlier releases have left in the data root. The metadata of images has its own list, in creel-image.

use std::path::Path;

use creel_image::ImageStore;

use crate::build;
use crate::error::Result;

struct Migration {
    /// The last release whose data needs it.
    until: &'static str,
    name: &'static str,
    apply: fn(&Path, &ImageStore) -> Result<()>,
}

/// Oldest first. Each runs at every start, in the background, so it must be idempotent and cheap on converted data.
const MIGRATIONS: [Migration; 2] = [
    Migration {
        until: "0.3.0",
        name: "remove the directories of interrupted builds from build/running",
        apply: |root, _| build::remove_stale_dirs(&root.join("build/running"), ""),
    },
    Migration {
        until: "0.5.0",
        name: "repair layers in which files with long paths became directories",
        apply: |_, images| {
            images.upgrade_all_layers();
            Ok(())
        },
    },
];

/// A failure, such as a full disk, stops no container. The next start tries again.
pub fn run(data_root: &Path, images: &ImageStore) {
    for Migration { until, name, apply } in MIGRATIONS {
        if let Err(error) = apply(data_root, images) {
            tracing::warn!(%error, migration = name, "cannot convert the data of {until} or older");
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn the_directories_of_interrupted_builds_are_removed_and_the_cache_stays() {
        let root = tempfile::tempdir().unwrap();
        let (build, cache) = (
            root.path().join("build/running/a"),
            root.path().join("build/cache/a"),
        );
        for path in [&build, &cache] {
            fs::create_dir_all(path.join("files")).unwrap();
        }
        let driver = creel_storage::open(Some("vfs"), root.path()).unwrap();
        run(
            root.path(),
            &ImageStore::open(root.path(), driver.into()).unwrap(),
        );
        assert!(!build.exists() && cache.exists());
    }
}
