//! Opens and reads the single files of a log, compressed or not.

use std::fs::File;
use std::io::{self, BufReader, Read, Seek, SeekFrom};
use std::os::fd::AsRawFd;
use std::path::Path;

use creel_shim::log::file::{compressed, identity, number, rotated};
use flate2::bufread::GzDecoder;

/// So many unused numbers in a row are the end of a log's files. A rotation renames one file after the other, so a
/// number is unused during it, and also afterwards if the shim was killed.
const MAX_UNUSED: usize = 8;
pub(super) const BLOCK: usize = 64 << 10;

/// An open file of a log.
pub(super) struct LogFile {
    pub(super) identity: String,
    /// How many files the log had up to this one; 0 if that is unknown.
    pub(super) number: u64,
    /// How many bytes have been read or skipped.
    pub(super) offset: u64,
    pub(super) source: Source,
}

pub(super) enum Source {
    Plain(File),
    Compressed(Box<GzDecoder<BufReader<File>>>),
}

impl LogFile {
    /// Opens a file, or its compressed form; `None` if neither exists.
    fn open(path: &Path) -> io::Result<Option<Self>> {
        for (path, packed) in [(path.to_path_buf(), false), (compressed(path), true)] {
            match File::open(&path) {
                Ok(file) => return Self::new(file, packed).map(Some),
                Err(e) if e.kind() == io::ErrorKind::NotFound => {}
                Err(e) => return Err(e),
            }
        }
        Ok(None)
    }

    /// Opens the file once more, even if it has been deleted.
    pub(super) fn reopen(&self) -> io::Result<Self> {
        let (file, packed) = match &self.source {
            Source::Plain(file) => (file, false),
            Source::Compressed(decoder) => (decoder.get_ref().get_ref(), true),
        };
        Self::new(File::open(format!("/proc/self/fd/{}", file.as_raw_fd()))?, packed)
    }

    fn new(file: File, packed: bool) -> io::Result<Self> {
        let number = number(&file);
        if !packed {
            return Ok(Self {
                identity: identity(&file)?,
                number,
                offset: 0,
                source: Source::Plain(file),
            });
        }
        let decoder = GzDecoder::new(BufReader::with_capacity(BLOCK, file));
        let comment = decoder.header().and_then(|header| header.comment());
        Ok(Self {
            identity: String::from_utf8_lossy(comment.unwrap_or_default()).into_owned(),
            number,
            offset: 0,
            source: Source::Compressed(Box::new(decoder)),
        })
    }

    pub(super) fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = match &mut self.source {
            Source::Plain(file) => file.read(buffer)?,
            // A damaged archive ends where the damage begins.
            Source::Compressed(decoder) => decoder.read(buffer).unwrap_or(0),
        };
        self.offset += read as u64;
        Ok(read)
    }

    /// Goes back to the beginning, without the file's name, which a rotation may have changed.
    pub(super) fn rewind(&mut self) -> io::Result<()> {
        self.offset = 0;
        match &mut self.source {
            Source::Plain(file) => file.rewind(),
            Source::Compressed(decoder) => {
                let mut file = decoder.get_ref().get_ref().try_clone()?;
                file.rewind()?;
                **decoder = GzDecoder::new(BufReader::with_capacity(BLOCK, file));
                Ok(())
            }
        }
    }

    pub(super) fn skip(&mut self, count: u64) -> io::Result<()> {
        self.offset = count;
        match &mut self.source {
            Source::Plain(file) => file.seek(SeekFrom::Start(count)).map(drop),
            Source::Compressed(decoder) => io::copy(&mut decoder.take(count), &mut io::sink()).map(drop),
        }
    }
}

/// Opens the files of a log, newest first. Rotations only give files higher numbers, so those that happen meanwhile hide
/// no file. But files can then come again, preceded by those that were begun meanwhile.
pub(super) fn newest_first(log: &Path) -> impl Iterator<Item = io::Result<LogFile>> {
    let older = (1..).map(|number| rotated(log, number));
    let mut paths = std::iter::once(log.to_path_buf()).chain(older);
    std::iter::from_fn(move || {
        let mut next = paths.by_ref().take(MAX_UNUSED);
        next.find_map(|path| LogFile::open(&path).transpose())
    })
}
