//! A client's stream for work on a blocking thread, such as reading or writing an archive.

use std::io::{self, BufReader, Cursor, IoSlice, Read, Write};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec};
use tokio::sync::oneshot;

use super::ClientStream;
use super::body::{Body, write_chunk};
use crate::proto::hand_over_request::Framing;

const READ_BUFFER: usize = 128 << 10;
/// Lets the engine write while the client is busy with earlier data.
const SEND_BUFFER: usize = 1 << 20;

/// Reads and writes the content of a stream, without the framing of HTTP.
pub struct BlockingStream {
    body: Body<BufReader<Connection>>,
    chunked: bool,
    _loan: Option<oneshot::Sender<()>>,
}

/// Blocks on a non-blocking socket.
struct Connection {
    socket: UnixStream,
    head: Cursor<Vec<u8>>,
    timeout: Option<Timespec>,
}

impl ClientStream {
    pub fn into_blocking(self) -> io::Result<BlockingStream> {
        let socket = self.socket.into_std()?;
        rustix::net::sockopt::set_socket_send_buffer_size(&socket, SEND_BUFFER)?;
        let connection = Connection {
            socket,
            head: Cursor::new(self.head),
            timeout: None,
        };
        let reader = BufReader::with_capacity(READ_BUFFER, connection);
        Ok(BlockingStream {
            chunked: matches!(self.framing, Some(Framing::Chunked(_))),
            body: match self.framing {
                None => Body::until_end(reader),
                Some(Framing::Chunked(_)) => Body::chunked(reader),
                Some(Framing::ContentLength(length)) => Body::of_length(reader, length),
            },
            _loan: self.loan,
        })
    }
}

impl BlockingStream {
    /// Limits how long the client may stop reading or sending.
    pub fn set_timeout(&mut self, timeout: Duration) {
        self.body.reader.get_mut().timeout = Timespec::try_from(timeout).ok();
    }
}

impl Read for BlockingStream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.body.read(buffer)
    }
}

impl Write for BlockingStream {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        let connection = self.body.reader.get_mut();
        match self.chunked {
            true => write_chunk(connection, data).map(|()| data.len()),
            false => connection.write(data),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Connection {
    fn when_ready(
        &self,
        event: PollFlags,
        mut call: impl FnMut(&UnixStream) -> io::Result<usize>,
    ) -> io::Result<usize> {
        loop {
            match call(&self.socket) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                done => return done,
            }
            match rustix::event::poll(&mut [PollFd::new(&self.socket, event)], self.timeout.as_ref()) {
                Ok(0) => return Err(io::ErrorKind::TimedOut.into()),
                Ok(_) | Err(rustix::io::Errno::INTR) => {}
                Err(error) => return Err(error.into()),
            }
        }
    }
}

impl Read for Connection {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self.head.read(buffer)? {
            0 => self.when_ready(PollFlags::IN, |mut socket| socket.read(buffer)),
            size => Ok(size),
        }
    }
}

impl Write for Connection {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        self.write_vectored(&[IoSlice::new(data)])
    }

    fn write_vectored(&mut self, parts: &[IoSlice<'_>]) -> io::Result<usize> {
        self.when_ready(PollFlags::OUT, |mut socket| socket.write_vectored(parts))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
