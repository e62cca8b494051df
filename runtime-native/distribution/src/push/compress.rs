//! Compresses layers for a push into temporary files.

use std::fs::File;
use std::io::{self, Read, Write};
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use creel_image::{ContentStore, Descriptor};
use creel_storage::Hasher;

use super::gzip;
use crate::error::{Error, Result};

const GZIP: &str = "application/vnd.oci.image.layer.v1.tar+gzip";
/// The media type of an uncompressed layer.
pub(crate) const PLAIN_LAYER: &str = "application/vnd.oci.image.layer.v1.tar";
const PLAIN_DOCKER_LAYER: &str = "application/vnd.docker.image.rootfs.diff.tar";

/// Whether a layer is stored uncompressed.
pub(crate) fn is_plain(layer: &Descriptor) -> bool {
    [PLAIN_LAYER, PLAIN_DOCKER_LAYER].contains(&layer.media_type.as_str())
}

/// Compresses a layer into an unnamed temporary file. Returns the descriptor of the compressed form.
pub(crate) fn compress(content: &ContentStore, plain: &Descriptor) -> Result<(Descriptor, Arc<File>)> {
    let mut out = Hashed {
        file: content.scratch()?,
        hasher: Hasher::new(),
        size: 0,
    };
    let input = content.reader(&plain.digest)?;
    gzip::compress(input, &mut out).map_err(|e| Error::io("compress a layer", e))?;
    let layer = Descriptor {
        media_type: GZIP.to_owned(),
        digest: out.hasher.finish(),
        size: out.size,
    };
    Ok((layer, Arc::new(out.file)))
}

struct Hashed {
    file: File,
    hasher: Hasher,
    size: u64,
}

impl Write for Hashed {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let n = self.file.write(bytes)?;
        self.hasher.update(&bytes[..n]);
        self.size += n as u64;
        Ok(n)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Reads a file at explicit offsets, because several readers share it.
pub(crate) struct OffsetReader {
    pub(crate) file: Arc<File>,
    pub(crate) offset: u64,
}

impl Read for OffsetReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let n = self.file.read_at(buffer, self.offset)?;
        self.offset += n as u64;
        Ok(n)
    }
}
