//! The common part of vfs and btrfs: every layer and every container is a complete directory tree.

use std::io::Read;
use std::path::{Path, PathBuf};

use crate::changes::{self, Change};
use crate::digest::Digest;
use crate::driver::ContainerInfo;
use crate::error::Result;
use crate::layout::{Layout, set_root_like};
use crate::store::Backend;
use crate::tree::Usage;
use crate::unpack::{self, Whiteouts};
use crate::walk::{self, Sizes, Visitor};

const CONTENT: &str = "fs";

/// How a driver creates trees.
pub(crate) trait TreeMaker: Send + Sync {
    /// The driver's name.
    const NAME: &'static str;

    /// The driver's status in `docker info`.
    fn status() -> Vec<(String, String)>;

    /// Creates an empty tree.
    fn create(path: &Path) -> Result<()>;

    /// Creates a copy of the tree `source`.
    fn duplicate(source: &Path, path: &Path) -> Result<()>;
}

/// A storage driver whose layers and containers are complete trees.
pub(crate) struct FullTree<M>(std::marker::PhantomData<M>);

impl<M: TreeMaker> FullTree<M> {
    pub(crate) fn new() -> Self {
        Self(std::marker::PhantomData)
    }

    /// Creates the tree of a new layer or container in the staged directory, as a copy of the layer `top`.
    fn begin(&self, layout: &Layout, staged: &Path, top: Option<&Digest>) -> Result<PathBuf> {
        let content = staged.join(CONTENT);
        match top {
            Some(top) => M::duplicate(&layout.layer_dir(top).join(CONTENT), &content)?,
            None => M::create(&content)?,
        }
        set_root_like(&content, None)?;
        Ok(content)
    }
}

impl<M: TreeMaker> Backend for FullTree<M> {
    fn name(&self) -> &'static str {
        M::NAME
    }

    fn content(&self) -> &'static str {
        CONTENT
    }

    fn writable(&self) -> &'static str {
        CONTENT
    }

    fn status(&self) -> Vec<(String, String)> {
        M::status()
    }

    fn unpack(
        &self,
        layout: &Layout,
        staged: &Path,
        parent: Option<&Digest>,
        tar: &mut dyn Read,
    ) -> Result<u64> {
        let content = self.begin(layout, staged, parent)?;
        let options = unpack::Options {
            whiteouts: Whiteouts::Delete,
            parents: &[],
        };
        Ok(unpack::unpack(&content, tar, &options)?.bytes)
    }

    fn fill(&self, layout: &Layout, staged: &Path, top: Option<&Digest>) -> Result<()> {
        self.begin(layout, staged, top).map(drop)
    }

    fn mount(&self, layout: &Layout, container: &ContainerInfo) -> Result<PathBuf> {
        Ok(layout.container_dir(&container.id).join(CONTENT))
    }

    fn mounted(&self, directory: &Path) -> Option<PathBuf> {
        Some(directory.join(CONTENT))
    }

    fn unmount(&self, _: &Path) -> Result<()> {
        Ok(())
    }

    fn usage(&self, layout: &Layout, container: &ContainerInfo) -> Result<Usage> {
        let mut sizes = Sizes::default();
        self.walk(layout, container, &mut sizes)?;
        Ok(sizes.usage())
    }

    fn walk(&self, layout: &Layout, container: &ContainerInfo, visitor: &mut dyn Visitor) -> Result<()> {
        let content = layout.container_dir(&container.id).join(CONTENT);

        walk::compared(&content, image_of(layout, container).as_deref(), visitor)
    }

    fn changes(&self, layout: &Layout, container: &ContainerInfo) -> Result<Vec<Change>> {
        changes::list(image_of(layout, container).as_slice(), |list| {
            self.walk(layout, container, list)
        })
    }
}

fn image_of(layout: &Layout, container: &ContainerInfo) -> Option<PathBuf> {
    container
        .top
        .as_ref()
        .map(|top| layout.layer_dir(top).join(CONTENT))
}
