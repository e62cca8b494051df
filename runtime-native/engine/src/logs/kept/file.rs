//! The file of a kept log. Numbers are big-endian.
//!
//! | bytes | what |
//! |---|---|
//! | 8 | `creelog1` |
//! | 8, 8 | the earliest and the latest time, in nanoseconds since 1970 |
//! | 4, … | the length of the origin, and the origin as JSON |
//!
//! Blocks follow, which are compressed one by one, so that a reader can skip those of other times:
//!
//! | bytes | what |
//! |---|---|
//! | 8, 8 | the earliest and the latest time |
//! | 4, 4, 4, 4 | the number of lines, the length of their text, and the lengths of the two frames |
//! | … | a frame of zstd with the text, in which every line ends with a newline: a search needs only this |
//! | … | a frame of zstd with a row for each line: 8 bytes for the time since the one before, 4 for its length, 1 for flags |

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::FileExt;

use zstd::bulk::{Compressor, Decompressor};

use crate::logs::lines::Line;
use crate::logs::origin::Origin;

const MAGIC: &[u8; 8] = b"creelog1";
const HEAD: usize = 28;
const BLOCK_HEAD: usize = 32;
const ROW: usize = 13;
const STDERR: u8 = 1;
const NO_NEWLINE: u8 = 2;
/// A block is full with this much text, or with so many lines.
const BLOCK_TEXT: usize = 256 << 10;
const BLOCK_LINES: usize = 4096;
/// A larger length is damage.
const MAX_LENGTH: usize = 4 << 20;
const LEVEL: i32 = 3;

/// What the beginning of a file says.
#[derive(Clone, Debug, Default)]
pub struct Head {
    pub origin: Origin,
    pub first: i64,
    pub last: i64,
}

/// What is known of a block without unpacking it.
#[derive(Clone, Copy, Debug)]
pub struct Block {
    pub first: i64,
    pub last: i64,
    pub lines: usize,
    offset: u64,
    text: usize,
    frames: [usize; 2],
}

/// Writes the lines of one log.
pub struct Writer {
    file: File,
    compressor: Compressor<'static>,
    text: Vec<u8>,
    rows: Vec<u8>,
    /// The times of the block that is being filled: the earliest, the latest, and that of the line before.
    times: (i64, i64, i64),
    /// The earliest and latest time of the blocks that are written.
    span: Option<(i64, i64)>,
}

impl Writer {
    /// Begins an empty file.
    pub fn new(mut file: File, origin: &Origin) -> io::Result<Self> {
        write_head(&mut file, origin, 0, 0)?;
        let mut compressor = Compressor::new(LEVEL)?;
        compressor.include_checksum(true)?;
        Ok(Self {
            file,
            compressor,
            text: Vec::new(),
            rows: Vec::new(),
            times: (i64::MAX, i64::MIN, 0),
            span: None,
        })
    }

    /// Adds a line.
    pub fn add(&mut self, line: Line) -> io::Result<()> {
        let (first, last, before) = self.times;
        self.times = (first.min(line.time), last.max(line.time), line.time);
        let mut flags = if line.stderr { STDERR } else { 0 };
        let start = self.text.len();
        self.text.extend_from_slice(line.text);
        if !line.text.ends_with(b"\n") {
            self.text.push(b'\n');
            flags |= NO_NEWLINE;
        }
        self.rows.extend(line.time.wrapping_sub(before).to_be_bytes());
        self.rows.extend(((self.text.len() - start) as u32).to_be_bytes());
        self.rows.push(flags);
        if self.text.len() >= BLOCK_TEXT || self.rows.len() >= BLOCK_LINES * ROW {
            self.end_block()?;
        }
        Ok(())
    }

    fn end_block(&mut self) -> io::Result<()> {
        if self.rows.is_empty() {
            return Ok(());
        }
        let (first, last, _) = std::mem::replace(&mut self.times, (i64::MAX, i64::MIN, 0));
        let (text, rows) = (
            self.compressor.compress(&self.text)?,
            self.compressor.compress(&self.rows)?,
        );
        let mut block = [first.to_be_bytes(), last.to_be_bytes()].concat();
        for length in [self.rows.len() / ROW, self.text.len(), text.len(), rows.len()] {
            block.extend((length as u32).to_be_bytes());
        }
        self.file.write_all(&[block, text, rows].concat())?;
        let (earliest, latest) = self.span.unwrap_or((first, last));
        self.span = Some((earliest.min(first), latest.max(last)));
        self.text.clear();
        self.rows.clear();
        Ok(())
    }

    /// Completes the file, and syncs it to disk; false if it has no line.
    pub fn finish(mut self) -> io::Result<bool> {
        self.end_block()?;
        let Some((first, last)) = self.span else {
            return Ok(false);
        };
        let times = [first.to_be_bytes(), last.to_be_bytes()].concat();
        self.file.write_all_at(&times, MAGIC.len() as u64)?;
        self.file.sync_data()?;
        Ok(true)
    }
}

fn write_head(file: &mut File, origin: &Origin, first: i64, last: i64) -> io::Result<()> {
    let origin = serde_json::to_vec(origin)?;
    let length = (origin.len() as u32).to_be_bytes();
    file.write_all(
        &[
            &MAGIC[..],
            &first.to_be_bytes(),
            &last.to_be_bytes(),
            &length,
            &origin,
        ]
        .concat(),
    )
}

fn damaged() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "its file is damaged")
}

fn time_at(bytes: &[u8], at: usize) -> i64 {
    i64::from_be_bytes(std::array::from_fn(|i| bytes[at + i]))
}

fn length_at(bytes: &[u8], at: usize) -> io::Result<usize> {
    let length = u32::from_be_bytes(std::array::from_fn(|i| bytes[at + i])) as usize;
    (length <= MAX_LENGTH).then_some(length).ok_or_else(damaged)
}

/// Reads the beginning of a file. Also returns where its blocks begin.
pub fn read_head(file: &File) -> io::Result<(Head, u64)> {
    let mut fixed = [0; HEAD];
    file.read_exact_at(&mut fixed, 0)?;
    if !fixed.starts_with(MAGIC) {
        return Err(damaged());
    }
    let mut origin = vec![0; length_at(&fixed, 24)?];
    file.read_exact_at(&mut origin, HEAD as u64)?;
    let head = Head {
        origin: serde_json::from_slice(&origin)?,
        first: time_at(&fixed, 8),
        last: time_at(&fixed, 16),
    };
    Ok((head, (HEAD + origin.len()) as u64))
}

/// Lists the blocks of a file.
pub fn read_blocks(file: &File) -> io::Result<Vec<Block>> {
    let (mut offset, size) = (read_head(file)?.1, file.metadata()?.len());
    let mut blocks = Vec::new();
    while offset < size {
        let mut head = [0; BLOCK_HEAD];
        file.read_exact_at(&mut head, offset)?;
        let block = Block {
            first: time_at(&head, 0),
            last: time_at(&head, 8),
            lines: length_at(&head, 16)?,
            text: length_at(&head, 20)?,
            frames: [length_at(&head, 24)?, length_at(&head, 28)?],
            offset,
        };
        offset += (BLOCK_HEAD + block.frames[0] + block.frames[1]) as u64;
        blocks.push(block);
    }
    Ok(blocks)
}

/// Copies the last blocks that have at most `bytes` together to an empty file; false if not even one fits.
pub fn copy_end(mut from: &File, to: &mut File, bytes: u64) -> io::Result<bool> {
    let (head, size) = (read_head(from)?.0, from.metadata()?.len());
    let mut blocks = read_blocks(from)?;
    blocks.retain(|block| size - block.offset <= bytes);
    let Some(first) = blocks.iter().map(|block| block.first).min() else {
        return Ok(false);
    };
    write_head(to, &head.origin, first, head.last)?;
    from.seek(SeekFrom::Start(blocks[0].offset))?;
    io::copy(&mut from.take(bytes), to)?;
    to.sync_data()?;
    Ok(true)
}

/// Unpacks blocks, of any number of files, with the same memory.
#[derive(Default)]
pub struct Unpacker {
    decompressor: Decompressor<'static>,
    frames: Vec<u8>,
    text: Vec<u8>,
    rows: Vec<u8>,
}

impl Unpacker {
    /// Passes the lines of a block to `take`, if `is_wanted` says so of their whole text.
    pub fn read(
        &mut self,
        file: &File,
        block: &Block,
        is_wanted: impl Fn(&[u8]) -> bool,
        take: &mut dyn FnMut(Line),
    ) -> io::Result<()> {
        self.frames.resize(block.frames[0] + block.frames[1], 0);
        file.read_exact_at(&mut self.frames, block.offset + BLOCK_HEAD as u64)?;
        let (text, rows) = self.frames.split_at(block.frames[0]);
        let mut unpack = |frame: &[u8], to: &mut Vec<u8>, length: usize| {
            to.clear();
            to.reserve(length);
            match self.decompressor.decompress_to_buffer(frame, to) {
                Ok(unpacked) if unpacked == length => Ok(()),
                _ => Err(damaged()),
            }
        };
        unpack(text, &mut self.text, block.text)?;
        if !is_wanted(&self.text) {
            return Ok(());
        }
        unpack(rows, &mut self.rows, block.lines * ROW)?;
        let (mut rest, mut time) = (&self.text[..], 0i64);
        for row in self.rows.chunks_exact(ROW) {
            let (text, after) = rest.split_at_checked(length_at(row, 8)?).ok_or_else(damaged)?;
            (rest, time) = (after, time.wrapping_add(time_at(row, 0)));
            let added = usize::from(row[12] & NO_NEWLINE != 0);
            take(Line {
                stderr: row[12] & STDERR != 0,
                time,
                text: &text[..text.len().saturating_sub(added)],
            });
        }
        Ok(())
    }
}
