//! Compresses a layer on all cores. The output does not depend on the number of cores.

use std::io::{self, Read, Write};
use std::num::NonZero;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread;

use flate2::{Compress, Compression, Crc, FlushCompress};

/// The size of the blocks that are compressed independently.
const BLOCK: usize = 1 << 20;
/// A gzip header without name and time.
const HEADER: [u8; 10] = [0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 4, 255];
/// An empty last block.
const LAST: [u8; 2] = [3, 0];

/// Compresses `input` to `out` as one gzip member.
pub(crate) fn compress(mut input: impl Read, mut out: impl Write) -> io::Result<()> {
    let cores = thread::available_parallelism().map_or(1, NonZero::get);
    out.write_all(&HEADER)?;
    let mut checksum = Crc::new();
    thread::scope(|scope| {
        let workers: Vec<Worker> = (0..cores).map(|_| Worker::start(scope)).collect();
        let (mut sent, mut written) = (0, 0);
        loop {
            let block = read_block(&mut input)?;
            let is_end = block.is_empty();
            if !is_end {
                checksum.update(&block);
                workers[sent % cores].give(block)?;
                sent += 1;
            }
            // Each worker has one block in progress and one waiting.
            while written < sent && (is_end || sent - written >= 2 * cores) {
                out.write_all(&workers[written % cores].take()?)?;
                written += 1;
            }
            if is_end {
                break;
            }
        }
        out.write_all(&LAST)?;
        out.write_all(&checksum.sum().to_le_bytes())?;
        out.write_all(&checksum.amount().to_le_bytes())
    })
}

fn read_block(input: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut block = Vec::with_capacity(BLOCK);
    input.take(BLOCK as u64).read_to_end(&mut block)?;
    Ok(block)
}

struct Worker {
    blocks: SyncSender<Vec<u8>>,
    compressed: Receiver<io::Result<Vec<u8>>>,
}

impl Worker {
    fn start<'scope>(scope: &'scope thread::Scope<'scope, '_>) -> Self {
        let (blocks, input) = sync_channel::<Vec<u8>>(2);
        let (output, compressed) = sync_channel(2);
        scope.spawn(move || {
            for block in input {
                if output.send(compress_block(&block)).is_err() {
                    return;
                }
            }
        });
        Self { blocks, compressed }
    }

    fn give(&self, block: Vec<u8>) -> io::Result<()> {
        self.blocks.send(block).map_err(|_| ended())
    }

    fn take(&self) -> io::Result<Vec<u8>> {
        self.compressed.recv().map_err(|_| ended())?
    }
}

fn ended() -> io::Error {
    io::Error::other("a compressing thread ended")
}

/// Compresses a block as raw deflate, aligned to a byte and with more blocks to follow.
fn compress_block(block: &[u8]) -> io::Result<Vec<u8>> {
    let mut deflate = Compress::new(Compression::fast(), false);
    let mut out = Vec::with_capacity(block.len() / 2 + 1024);
    loop {
        let read = deflate.total_in() as usize;
        deflate
            .compress_vec(&block[read..], &mut out, FlushCompress::Sync)
            .map_err(io::Error::other)?;
        // Free space in the buffer means that everything was flushed.
        if deflate.total_in() as usize == block.len() && out.len() < out.capacity() {
            return Ok(out);
        }
        out.reserve(out.capacity().max(1024));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compression_round_trips_and_is_deterministic() {
        for size in [0, 1, BLOCK - 1, BLOCK, 5 * BLOCK + 7] {
            // Half of it is easy to compress, half is not.
            let mut state = 0x2545_f491_u32;
            let mut next = || {
                state ^= state << 13;
                state ^= state >> 17;
                state ^= state << 5;
                state as u8
            };
            let data: Vec<u8> = (0..size)
                .map(|n| if n / 4096 % 2 == 0 { b'x' } else { next() })
                .collect();
            let mut compressed = Vec::new();
            compress(&data[..], &mut compressed).unwrap();
            let mut back = Vec::new();
            flate2::read::GzDecoder::new(&compressed[..])
                .read_to_end(&mut back)
                .unwrap();
            assert!(back == data, "{size}");
            let mut again = Vec::new();
            compress(&data[..], &mut again).unwrap();
            assert!(again == compressed);
        }
    }
}
