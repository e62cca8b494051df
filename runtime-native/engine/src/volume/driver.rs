//! What a volume driver does.

use std::path::{Path, PathBuf};

use crate::error::Result;
use crate::proto::Volume;

/// Keeps volumes, and mounts them for containers. `user` is the id of a container.
#[tonic::async_trait]
pub(super) trait VolumeDriver: Send + Sync {
    /// The name that users give as `--driver`.
    fn name(&self) -> &str;

    /// Creates a volume with the name, labels and options of `wanted`. One that exists stays as it is. Also returns whether it
    /// is new.
    async fn create(&self, wanted: Volume) -> Result<(Volume, bool)>;

    /// The volume of this name, or the error `no_such_volume`.
    async fn inspect(&self, name: &str) -> Result<Volume>;

    /// All volumes; with `sizes` they are measured, if the driver can do that.
    async fn list(&self, sizes: bool) -> Result<Vec<Volume>>;

    /// Deletes a volume and its content.
    async fn remove(&self, name: &str) -> Result<()>;

    /// Makes a volume's content available, unless this user has done so already.
    async fn mount(&self, name: &str, user: &str) -> Result<()>;

    /// Ends all that a user has mounted.
    async fn unmount(&self, user: &str) -> Result<()>;

    /// The directory with the content of a volume that the user has mounted. Does not wait for another program.
    fn path(&self, name: &str, user: &str) -> Result<PathBuf>;

    /// Copies `source` into a mounted volume, or into this directory of it, if that is empty. Blocks.
    fn fill(&self, name: &str, user: &str, source: &Path, directory: Option<&Path>) -> Result<()>;
}
