//! The log of a container in non-blocking mode: a separate process writes it, and output that does not fit into the
//! buffer is lost.

use std::collections::VecDeque;
use std::io;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::time::{Duration, Instant};

use super::{Stream, Writer};
use crate::helper::Helper;
use crate::socket::{packet_pair, receive, send, set_nonblocking};

/// The longest piece of output, in bytes.
const PIECE: usize = 64 << 10;
/// How long a container's exit waits for its log.
const LAST: Duration = Duration::from_secs(2);

/// The first byte of a piece that says how much output is missing. That of others is the stream.
const NOTICE: u8 = 0xff;

/// Output waiting for the process that writes it.
pub(crate) struct NonBlockingLog {
    socket: OwnedFd,
    writer: Helper,
    /// Pieces of output, each with a byte for the stream in front.
    queue: VecDeque<Vec<u8>>,
    queued: usize,
    limit: usize,
    /// Bytes that did not fit, since the last piece that did.
    dropped: usize,
}

impl NonBlockingLog {
    pub(super) fn start(writer: Writer, limit: usize) -> io::Result<Self> {
        let (socket, theirs) = packet_pair()?;
        set_nonblocking(&socket)?;
        let mut keep = vec![theirs.as_raw_fd()];
        keep.extend(writer.descriptor());
        let writer = Helper::spawn(&keep, move || {
            write_all(&theirs, writer);
            Ok(0)
        })?;
        Ok(Self {
            socket,
            writer,
            queue: VecDeque::new(),
            queued: 0,
            limit,
            dropped: 0,
        })
    }

    /// Adds output, or drops it if the buffer is full.
    pub(super) fn write(&mut self, stream: Stream, bytes: &[u8]) {
        for part in bytes.chunks(PIECE) {
            if self.queued + part.len() > self.limit {
                self.dropped += part.len();
                continue;
            }
            self.report_dropped();
            self.push(stream as u8, part);
        }
        self.flush();
    }

    fn push(&mut self, kind: u8, bytes: &[u8]) {
        let mut piece = vec![kind];
        piece.extend_from_slice(bytes);
        self.queued += bytes.len();
        self.queue.push_back(piece);
    }

    /// Adds an entry in place of the output that was dropped.
    fn report_dropped(&mut self) {
        if self.dropped > 0 {
            let text = format!(
                "[creel: {} bytes of output are missing here: the log's buffer was full; a larger max-buffer-size holds more]\n",
                self.dropped
            );
            self.dropped = 0;
            self.push(NOTICE, text.as_bytes());
        }
    }

    /// The descriptor to poll for writing; none if nothing is waiting.
    pub(super) fn waits_for(&self) -> Option<RawFd> {
        (!self.queue.is_empty()).then(|| self.socket.as_raw_fd())
    }

    /// Sends as much as the writer takes.
    pub(super) fn flush(&mut self) {
        while let Some(piece) = self.queue.front() {
            match send(self.socket.as_raw_fd(), piece, &[]) {
                Err(err) if err.kind() == io::ErrorKind::WouldBlock => return,
                // If the writer is gone, the output is dropped.
                _ => self.queued -= piece.len() - 1,
            }
            self.queue.pop_front();
        }
    }

    /// Sends the rest, and waits for the writer to finish, but not for long.
    pub(super) fn finish(mut self) {
        self.report_dropped();
        let end = Instant::now() + LAST;
        while let Some(fd) = self.waits_for().filter(|_| Instant::now() < end) {
            let mut room = libc::pollfd {
                fd,
                events: libc::POLLOUT,
                revents: 0,
            };
            // SAFETY: one descriptor is polled.
            unsafe { libc::poll(&mut room, 1, 100) };
            self.flush();
        }
        drop(self.socket);
        if !self
            .writer
            .finished(end.saturating_duration_since(Instant::now()))
        {
            self.writer.kill();
        }
    }
}

/// Writes what is received until the other side closes the socket.
fn write_all(socket: &OwnedFd, mut writer: Writer) {
    let mut buffer = vec![0; PIECE + 1];
    while let Ok((size, _)) = receive(socket.as_raw_fd(), &mut buffer)
        && size > 0
    {
        if buffer[0] == NOTICE {
            // With a full disk it is lost, like lines.
            let _ = writer.notice(&buffer[1..size]);
            continue;
        }
        let stream = if buffer[0] == Stream::Stdout as u8 {
            Stream::Stdout
        } else {
            Stream::Stderr
        };
        // With a full disk lines are lost.
        let _ = writer.write(stream, &buffer[1..size]);
    }
    // Nobody is left to tell.
    let _ = writer.finish();
}
