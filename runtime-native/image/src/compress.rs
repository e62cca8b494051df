use std::io::{self, BufRead, BufReader, Read};

use crate::error::{ImageError, Result};

const BUFFER: usize = 128 * 1024;

/// The memory limit for decompressing an xz archive, in KiB. `xz -9` needs half of it.
const XZ_MEMORY: u32 = 128 << 10;

/// The compression of a stream, detected from its first bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Compression {
    None,
    Gzip,
    Zstd,
    Bzip2,
    Xz,
}

impl Compression {
    /// The OCI media type of a layer with this compression. None for bzip2 and xz, which have no media type: Creel
    /// never writes them, and detects them from their first bytes.
    pub(crate) fn layer_media_type(self) -> &'static str {
        match self {
            Self::None | Self::Bzip2 | Self::Xz => "application/vnd.oci.image.layer.v1.tar",
            Self::Gzip => "application/vnd.oci.image.layer.v1.tar+gzip",
            Self::Zstd => "application/vnd.oci.image.layer.v1.tar+zstd",
        }
    }
}

/// A stream whose compression has been detected and whose content has not been read yet.
pub(crate) struct Detected<R> {
    stream: BufReader<Leading<R>>,
    compression: Compression,
}

impl<R: Read> Detected<R> {
    /// Detects the compression of a stream.
    pub(crate) fn new(stream: R) -> Result<Self> {
        Self::with_buffer(stream, BUFFER)
    }

    fn with_buffer(stream: R, capacity: usize) -> Result<Self> {
        let mut stream = BufReader::with_capacity(capacity, Leading::new(stream));
        let head = stream
            .fill_buf()
            .map_err(|e| ImageError::reading("read archive", e))?;
        let compression = match head {
            [0x1f, 0x8b, 0x08, ..] => Compression::Gzip,
            [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => Compression::Zstd,
            // The magic number of a block, or of the end of an empty stream.
            [b'B', b'Z', b'h', b'1'..=b'9', b'1', b'A', ..]
            | [b'B', b'Z', b'h', b'1'..=b'9', 0x17, b'r', ..] => Compression::Bzip2,
            [0xfd, b'7', b'z', b'X', b'Z', 0, ..] => Compression::Xz,
            _ => Compression::None,
        };
        Ok(Self { stream, compression })
    }

    pub(crate) fn compression(&self) -> Compression {
        self.compression
    }

    /// The bytes as received.
    pub(crate) fn raw(self) -> impl Read {
        self.stream
    }

    /// The uncompressed bytes.
    pub(crate) fn plain<'a>(self) -> Result<Box<dyn Read + 'a>>
    where
        R: 'a,
    {
        let stream = self.stream;
        Ok(match self.compression {
            Compression::None => Box::new(stream),
            Compression::Gzip => Box::new(flate2::bufread::MultiGzDecoder::new(stream)),
            Compression::Zstd => {
                let decoder = zstd::Decoder::with_buffer(stream);
                Box::new(decoder.map_err(|e| ImageError::io("start zstd", e))?)
            }
            Compression::Bzip2 => Box::new(bzip2::bufread::MultiBzDecoder::new(stream)),
            Compression::Xz => Box::new(lzma_rust2::XzReader::new_mem_limit(stream, true, XZ_MEMORY)),
        })
    }
}

/// The uncompressed bytes of a stream that may be compressed by gzip, zstd, bzip2 or xz.
pub fn plain<'a>(stream: impl Read + 'a) -> Result<Box<dyn Read + 'a>> {
    Detected::new(stream)?.plain()
}

/// Like [`plain`], for a stream that has a buffer already: large reads are not copied through another one.
pub fn plain_of_buffered<'a>(stream: impl Read + 'a) -> Result<Box<dyn Read + 'a>> {
    Detected::with_buffer(stream, 4096)?.plain()
}

/// Makes the first read return enough bytes to detect the format, also from a slow pipe.
struct Leading<R> {
    inner: R,
    first: bool,
}

impl<R: Read> Leading<R> {
    fn new(inner: R) -> Self {
        Self { inner, first: true }
    }
}

impl<R: Read> Read for Leading<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if !self.first {
            return self.inner.read(buffer);
        }
        self.first = false;
        let mut filled = 0;
        while filled < buffer.len().min(6) {
            match self.inner.read(&mut buffer[filled..])? {
                0 => break,
                n => filled += n,
            }
        }
        Ok(filled)
    }
}
