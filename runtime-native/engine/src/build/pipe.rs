//! Connects asynchronous streams with threads that read or write in blocking calls.

use std::io::{self, Read, Write};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncReadExt, ReadBuf};
use tokio::sync::mpsc;

/// Pieces that may wait to be read.
const QUEUE: usize = 8;
const CHUNK_SIZE: usize = 128 << 10;

/// A pipe. Its reader fails if the writer is dropped before its end.
pub(super) fn pipe() -> (PipeWriter, PipeReader) {
    let (sender, receiver) = mpsc::channel(QUEUE);
    let reader = PipeReader {
        receiver,
        piece: Vec::new(),
        at: 0,
        ended: false,
    };
    (PipeWriter(sender), reader)
}

/// The writing end.
pub(super) struct PipeWriter(mpsc::Sender<Vec<u8>>);

/// The reading end, for blocking and for asynchronous reads.
pub(super) struct PipeReader {
    receiver: mpsc::Receiver<Vec<u8>>,
    piece: Vec<u8>,
    at: usize,
    ended: bool,
}

fn closed() -> io::Error {
    io::Error::new(io::ErrorKind::BrokenPipe, "the transfer was interrupted")
}

impl PipeWriter {
    /// Copies a stream to its end.
    pub(super) async fn copy(self, mut from: impl AsyncRead + Unpin) -> io::Result<()> {
        loop {
            let mut piece = Vec::with_capacity(CHUNK_SIZE);
            let n = from.read_buf(&mut piece).await?;
            // An empty piece is the end.
            self.0.send(piece).await.map_err(|_| closed())?;
            if n == 0 {
                return Ok(());
            }
        }
    }

    /// Marks the end, after blocking writes.
    pub(super) fn finish(self) -> io::Result<()> {
        self.0.blocking_send(Vec::new()).map_err(|_| closed())
    }
}

impl Write for PipeWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if !bytes.is_empty() {
            self.0.blocking_send(bytes.to_vec()).map_err(|_| closed())?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl PipeReader {
    /// Takes the next piece; none if the writer is gone.
    fn refill(&mut self, piece: Option<Vec<u8>>) -> io::Result<()> {
        self.piece = piece.ok_or_else(closed)?;
        self.at = 0;
        self.ended = self.piece.is_empty();
        Ok(())
    }

    fn next_bytes(&mut self, limit: usize) -> &[u8] {
        let start = self.at;
        self.at = self.piece.len().min(start + limit);
        &self.piece[start..self.at]
    }
}

impl Read for PipeReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.at == self.piece.len() && !self.ended {
            let next = self.receiver.blocking_recv();
            self.refill(next)?;
        }
        let bytes = self.next_bytes(buffer.len());
        buffer[..bytes.len()].copy_from_slice(bytes);
        Ok(bytes.len())
    }
}

impl AsyncRead for PipeReader {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.at == self.piece.len() && !self.ended {
            let next = ready!(self.receiver.poll_recv(context));
            self.refill(next)?;
        }
        let limit = buffer.remaining();
        buffer.put_slice(self.next_bytes(limit));
        Poll::Ready(Ok(()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn dropped_writer_is_an_error_not_eof() {
        let data: Vec<u8> = (0..300_000u32).map(|n| n as u8).collect();
        let (writer, mut reader) = pipe();
        let reading = tokio::task::spawn_blocking(move || {
            let mut bytes = Vec::new();
            Read::read_to_end(&mut reader, &mut bytes).map(|_| bytes)
        });
        writer.copy(&data[..]).await.unwrap();
        assert!(reading.await.unwrap().unwrap() == data);

        let (mut writer, mut reader) = pipe();
        let sent = data.clone();
        let writing =
            tokio::task::spawn_blocking(move || writer.write_all(&sent).and_then(|()| writer.finish()));
        let mut bytes = Vec::new();
        AsyncReadExt::read_to_end(&mut reader, &mut bytes).await.unwrap();
        writing.await.unwrap().unwrap();
        assert!(bytes == data);

        let (writer, mut reader) = pipe();
        drop(writer);
        assert!(AsyncReadExt::read_to_end(&mut reader, &mut bytes).await.is_err());
    }
}
