//! The devicemapper driver: each layer and each container is an ext4 file system on a thin device, made as a snapshot of the layer
//! below it.

mod pool;
mod programs;

use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::changes::{self, Change};
use crate::digest::Digest;
use crate::disk_reserve::DiskReserve;
use crate::driver::ContainerInfo;
use crate::error::Result;
use crate::layout::{Layout, Staged};
use crate::store::{Backend, Store};
use crate::tree::Usage;
use crate::unpack::{self, Whiteouts};
use crate::walk::{self, Sizes, Visitor};
use pool::{DEVICE, Pool, files};

pub(crate) struct DeviceMapper {
    pool: Arc<Pool>,
}

impl DeviceMapper {
    /// Opens the driver's directory and activates its pool.
    pub(crate) fn open(root: &Path) -> Result<Store<Self>> {
        let pool = Arc::new(Pool::open(root)?);
        let layout = Layout::with_resources(root, Some(pool.clone()))?;
        Ok(Store::new(layout, Self { pool }))
    }

    /// Mounts a snapshot of the layer `top`. Layers are not mounted themselves: no snapshot may be made of a device in use.
    fn mount_image(&self, layout: &Layout, top: Option<&Digest>) -> Result<Staged> {
        let image = layout.stage()?;
        self.fill(layout, image.path(), top)?;
        self.pool.mount(image.path(), image.path())?;
        Ok(image)
    }

    /// Reads the container by a mount of its own, because it may start or stop meanwhile.
    fn compare(
        &self,
        layout: &Layout,
        container: &ContainerInfo,
        image: &Staged,
        visitor: &mut dyn Visitor,
    ) -> Result<()> {
        let (owner, view) = (layout.container_dir(&container.id), layout.stage()?);
        let content = self.pool.mount(&owner, view.path())?;
        walk::compared(&content, Some(&files(image.path())), visitor)
    }
}

impl Backend for DeviceMapper {
    fn name(&self) -> &'static str {
        "devicemapper"
    }

    fn content(&self) -> &'static str {
        DEVICE
    }

    fn writable(&self) -> &'static str {
        DEVICE
    }

    fn status(&self) -> Vec<(String, String)> {
        self.pool.status()
    }

    fn unpack(
        &self,
        layout: &Layout,
        staged: &Path,
        parent: Option<&Digest>,
        tar: &mut dyn Read,
    ) -> Result<u64> {
        self.fill(layout, staged, parent)?;
        let content = self.pool.mount(staged, staged)?;
        let options = unpack::Options {
            whiteouts: Whiteouts::Delete,
            parents: &[],
        };
        let mut tar = Reserving {
            tar,
            content: &content,
            unwritten: 0,
            reserve: DiskReserve::at(layout.root())?,
        };
        let bytes = unpack::unpack(&content, &mut tar, &options)?.bytes;
        self.unmount(staged)?;
        Ok(bytes)
    }

    fn view_layer(&self, layout: &Layout, chain: &Digest) -> Result<(PathBuf, Option<Staged>)> {
        let image = self.mount_image(layout, Some(chain))?;
        Ok((files(image.path()), Some(image)))
    }

    fn fill(&self, layout: &Layout, staged: &Path, top: Option<&Digest>) -> Result<()> {
        self.pool
            .snapshot(top.map(|top| layout.layer_dir(top)).as_deref(), staged)
    }

    fn mount(&self, layout: &Layout, container: &ContainerInfo) -> Result<PathBuf> {
        let directory = layout.container_dir(&container.id);
        self.mounted(&directory)
            .map_or_else(|| self.pool.mount(&directory, &directory), Ok)
    }

    fn mounted(&self, directory: &Path) -> Option<PathBuf> {
        Some(files(directory)).filter(|files| files.exists())
    }

    fn unmount(&self, directory: &Path) -> Result<()> {
        pool::sync_and_unmount(directory)
    }

    fn usage(&self, layout: &Layout, container: &ContainerInfo) -> Result<Usage> {
        let mut sizes = Sizes::default();
        self.walk(layout, container, &mut sizes)?;
        Ok(sizes.usage())
    }

    fn walk(&self, layout: &Layout, container: &ContainerInfo, visitor: &mut dyn Visitor) -> Result<()> {
        self.compare(
            layout,
            container,
            &self.mount_image(layout, container.top.as_ref())?,
            visitor,
        )
    }

    fn changes(&self, layout: &Layout, container: &ContainerInfo) -> Result<Vec<Change>> {
        let image = self.mount_image(layout, container.top.as_ref())?;
        changes::list(&[files(image.path())], |list| {
            self.compare(layout, container, &image, list)
        })
    }
}

/// An archive that reserves space for itself on the file system below the pool, which a thin device does not know.
struct Reserving<'a> {
    tar: &'a mut dyn Read,
    content: &'a Path,
    /// Bytes that may be in the page cache only, where the reserve does not see them.
    unwritten: usize,
    reserve: DiskReserve,
}

impl Read for Reserving<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        const MAX_UNWRITTEN: usize = 16 << 20;
        let length = self.tar.read(buffer)?;
        self.unwritten += length;
        if self.unwritten > MAX_UNWRITTEN {
            pool::sync(self.content)?;
            self.unwritten = 0;
        }
        self.reserve.take(length as u64)?;
        Ok(length)
    }
}
