//! The images of a node: content-addressed blobs, references, and archives in and out.
//!
//! The entry point is [`ImageStore`]. Every call blocks; callers on an async runtime use a blocking thread.

mod add;
mod catalog;
mod compress;
mod config;
mod config_keys;
mod content;
mod error;
mod image;
mod import;
mod layer_repair;
mod lease;
mod list;
mod load;
mod manifest;
mod metadata;
mod metadata_file;
mod migrations;
mod policy;
mod progress;
mod push;
mod reference;
mod remove;
mod save;
mod steps;
mod store;
mod stored_manifest;
mod time;
mod unsynced;
mod usage;
mod verify;

pub use add::{Loaded, NewImage};
pub use compress::{plain, plain_of_buffered};
pub use config::{ContainerConfig, Empty, Healthcheck, History, ImageConfig, RootFs};
pub use content::{BlobWriter, ContentStore, FinishedBlob};
pub use error::{ErrorKind, ImageError, Result};
pub use image::Image;
pub use import::ImportOptions;
pub use lease::Lease;
pub use list::{HistoryLine, ImageDetail, ImageFilter, ImageSummary};
pub use load::{host_amd64_level, host_architecture};
pub use manifest::Manifest;
pub use metadata::{Descriptor, ImageRecord, Step, StoredManifest};
pub use policy::Policy;
pub use progress::Progress;
pub use reference::Reference;
pub use remove::{ImageUse, InUse, Pruned, RemoveOptions, Removed};
pub use steps::CachedStep;
pub use store::ImageStore;
pub use usage::{DiskUsage, ImageUsage};
pub use verify::{Fault, Verified};
