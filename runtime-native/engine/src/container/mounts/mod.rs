//! The mounts of containers.

pub mod etc_files;
pub mod images;
mod resolve;
pub mod secrets;
pub mod subpaths;

pub use resolve::{copy_image_content, mount_inputs, needs_image_content, resolve};
