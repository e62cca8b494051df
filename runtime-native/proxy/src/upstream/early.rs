//! A task may answer before it has read the request's body, as with 413, and close. hyper gives up at the first write that fails then,
//! though the answer is there to be read.

use std::io::{self, ErrorKind, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// A stream that drops what the other side no longer takes, until all that it has sent is read.
pub struct ReadToEnd<S> {
    stream: S,
    has_ended: bool,
}

impl<S> ReadToEnd<S> {
    pub fn new(stream: S) -> Self {
        Self {
            stream,
            has_ended: false,
        }
    }

    fn forgive<T>(&self, written: io::Result<T>, all: impl FnOnce() -> T) -> Poll<io::Result<T>> {
        Poll::Ready(written.or_else(|error| match error.kind() {
            ErrorKind::BrokenPipe | ErrorKind::ConnectionReset if !self.has_ended => Ok(all()),
            _ => Err(error),
        }))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for ReadToEnd<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context,
        into: &mut ReadBuf,
    ) -> Poll<io::Result<()>> {
        let room = into.remaining();
        let read = ready!(Pin::new(&mut self.stream).poll_read(context, into));
        self.has_ended = into.remaining() == room;
        Poll::Ready(read)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for ReadToEnd<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context, data: &[u8]) -> Poll<io::Result<usize>> {
        let written = ready!(Pin::new(&mut self.stream).poll_write(context, data));
        self.forgive(written, || data.len())
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context,
        data: &[IoSlice],
    ) -> Poll<io::Result<usize>> {
        let written = ready!(Pin::new(&mut self.stream).poll_write_vectored(context, data));
        self.forgive(written, || data.iter().map(|part| part.len()).sum())
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context) -> Poll<io::Result<()>> {
        let flushed = ready!(Pin::new(&mut self.stream).poll_flush(context));
        self.forgive(flushed, || ())
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
