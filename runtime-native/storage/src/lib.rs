//! Stores layers, root file systems of containers and named volumes on local disks.
//!
//! The entry points are [`open`], which returns a [`StorageDriver`] by its name, and [`volumes::VolumeStore`].
//! Every call blocks; callers on an async runtime use a blocking thread.

mod archive;
mod btrfs;
mod changes;
mod choice;
mod copy;
mod deletions;
mod devicemapper;
mod diff;
mod digest;
mod disk_reserve;
mod driver;
mod error;
mod full_tree;
mod holes;
mod layout;
mod migrations;
mod overlay;
mod owners;
mod store;
mod subvolume;
mod tarstream;
mod tree;
mod tree_walk;
mod unpack;
mod unsynced;
mod vfs;
pub mod volumes;
mod walk;
mod whiteout;

/// Copies files between open directories, for crates that copy parts of a tree.
pub mod files {
    pub use crate::copy::{copy_content, file_xattrs, set_metadata, xattrs};
    pub use crate::tree::{READ_DIR, entries, entry_path, open_child_dir};
    pub use crate::tree_walk::{Step, TreeEntry, TreeWalk, check_depth, sorted_entries};
}

pub use archive::{of_the_kernel, write_archive, write_entry, write_root};
pub use changes::{Change, ChangeKind};
pub use choice::{DRIVER_NAMES, open};
pub use copy::{copy_tree, xattrs};
pub use deletions::{delete_in_background, wait_for_deletions};
pub use digest::{Digest, DigestReader, Hasher, chain_id, chain_ids};
pub use disk_reserve::DiskReserve;
pub use driver::{
    ContainerInfo, Discarded, GraphDriverData, LayerInfo, OpenArchive, PrepareOptions, StorageDriver,
};
pub use error::{ErrorKind, Result, StorageError};
pub use layout::MAX_DEPTH as MAX_LAYERS;
pub use owners::Owners;
pub use tarstream::{EntryType, TarEntry, TarReader};
pub use tree::{
    READ_DIR, Usage, entries, entry_path, fsync_dir, remove_tree, remove_tree_at, spread_directories,
    start_writeback, usage, write_atomic,
};
pub use unpack::{Placement, apply_layer, place};
pub use unsynced::boot_id;
