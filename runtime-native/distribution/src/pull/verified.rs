//! Decompresses a layer on one thread and verifies it on another, while the reader writes its files.

use std::io::{self, Cursor, Read};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread;

use creel_storage::{Digest, Hasher};

/// The number of bytes that are passed on at once, and the number of pieces that may wait for each thread.
const PIECE: usize = 120 << 10;
const QUEUE: usize = 32;

/// An empty piece is the end.
type Piece = io::Result<Vec<u8>>;

/// The uncompressed content of a blob. Reading fails at the end if it does not have the expected digest.
/// When this is dropped, the threads exit at their next piece.
pub(crate) struct Verified {
    /// None after the verified end.
    pieces: Option<Receiver<Piece>>,
    piece: Cursor<Vec<u8>>,
}

impl Verified {
    pub(crate) fn new(blob: impl Read + Send + 'static, expected: Digest) -> io::Result<Self> {
        let (to_hasher, plain) = sync_channel(QUEUE);
        let (to_reader, verified) = sync_channel(QUEUE);
        spawn("pull-inflate", to_hasher, move |out| decompress(blob, out))?;
        spawn("pull-verify", to_reader, move |out| {
            verify(&plain, &expected, out)
        })?;
        Ok(Self {
            pieces: Some(verified),
            piece: Cursor::default(),
        })
    }
}

impl Read for Verified {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let n = self.piece.read(buffer)?;
        let Some(pieces) = self.pieces.as_ref().filter(|_| n == 0 && !buffer.is_empty()) else {
            return Ok(n);
        };
        self.piece = Cursor::new(pieces.recv().map_err(ended)??);
        if self.piece.get_ref().is_empty() {
            self.pieces = None;
        }
        self.piece.read(buffer)
    }
}

/// Runs `work` on a thread, and then sends the end or its error.
fn spawn(
    name: &str,
    out: SyncSender<Piece>,
    work: impl FnOnce(&SyncSender<Piece>) -> io::Result<()> + Send + 'static,
) -> io::Result<()> {
    // Sending fails only if the reader has given up.
    let run = move || drop(out.send(work(&out).map(|()| Vec::new())));
    thread::Builder::new().name(name.to_owned()).spawn(run).map(drop)
}

fn decompress(blob: impl Read, out: &SyncSender<Piece>) -> io::Result<()> {
    let mut plain = creel_image::plain(blob).map_err(io::Error::other)?;
    loop {
        let mut piece = vec![0; PIECE];
        let n = plain.read(&mut piece)?;
        if n == 0 {
            return Ok(());
        }
        piece.truncate(n);
        out.send(Ok(piece)).map_err(ended)?;
    }
}

fn verify(pieces: &Receiver<Piece>, expected: &Digest, out: &SyncSender<Piece>) -> io::Result<()> {
    let mut hasher = Hasher::new();
    loop {
        let piece = pieces.recv().map_err(ended)??;
        if piece.is_empty() {
            break;
        }
        hasher.update(&piece);
        out.send(Ok(piece)).map_err(ended)?;
    }
    let found = hasher.finish();
    if found != *expected {
        let text = format!("digest mismatch: expected {expected}, got {found}");
        return Err(io::Error::new(io::ErrorKind::InvalidData, text));
    }
    Ok(())
}

fn ended<E>(_: E) -> io::Error {
    io::Error::other("a thread that unpacks the layer has exited")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digest_mismatch_is_an_error_at_eof() {
        for size in [0, 1, PIECE, 3 * PIECE + 5] {
            let data: Vec<u8> = (0..size).map(|n| n as u8).collect();
            let mut read = Vec::new();
            let mut good = Verified::new(Cursor::new(data.clone()), Digest::of(&data)).unwrap();
            good.read_to_end(&mut read).unwrap();
            assert!(read == data);
            assert_eq!(good.read(&mut [0; 8]).unwrap(), 0);
            let mut bad = Verified::new(Cursor::new(data), Digest::of(b"other")).unwrap();
            assert_eq!(
                bad.read_to_end(&mut read).unwrap_err().kind(),
                io::ErrorKind::InvalidData
            );
            assert!(bad.read(&mut [0; 8]).is_err());
        }
    }

    #[test]
    fn a_truncated_blob_is_an_error_even_if_the_digest_matches() {
        let gzip_header = [0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 3];
        let mut truncated = Verified::new(Cursor::new(gzip_header), Digest::of(b"")).unwrap();
        assert!(truncated.read_to_end(&mut Vec::new()).is_err());
    }
}
