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
/// How long a container's exit waits for the writer to take the buffered output. What is left then is dropped, with a notice.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(15);
/// How much longer it waits for the writer to finish. The sum must stay below the 30 s that the engine waits for a shim.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(10);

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
        self.queued += bytes.len();
        match self.queue.back_mut() {
            // A writer that is behind catches up sooner with few large writes.
            Some(last) if kind != NOTICE && last[0] == kind && last.len() + bytes.len() <= PIECE => {
                last.extend_from_slice(bytes);
            }
            _ => self.queue.push_back([&[kind], bytes].concat()),
        }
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

    /// Sends the rest, and waits for the writer to finish. A disk that hangs delays the exit only until the timeouts.
    pub(super) fn finish(self) {
        self.finish_within(DRAIN_TIMEOUT, CLOSE_TIMEOUT);
    }

    fn finish_within(mut self, drain: Duration, close: Duration) {
        let start = Instant::now();
        self.report_dropped();
        self.flush_until(start + drain);
        self.drop_queued_output();
        self.flush_until(start + drain + close);
        drop(self.socket);
        if !self
            .writer
            .finished((drain + close).saturating_sub(start.elapsed()))
        {
            self.writer.kill();
        }
    }

    /// Replaces the output that still waits with a notice.
    fn drop_queued_output(&mut self) {
        let output = self.queue.iter().filter(|piece| piece[0] != NOTICE);
        let lost: usize = output.map(|piece| piece.len() - 1).sum();
        if lost > 0 {
            self.queue.retain(|piece| piece[0] == NOTICE);
            self.queued -= lost;
            let text = format!(
                "[creel: {lost} bytes of output are missing here: they could not be written in time after the container exited]\n"
            );
            self.push(NOTICE, text.as_bytes());
        }
    }

    fn flush_until(&mut self, end: Instant) {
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

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::super::tests::{config, texts};
    use super::*;
    use crate::protocol::LogDriver;

    const OUTPUT: usize = 4_000_000;

    fn signal(log: &NonBlockingLog, signal: i32) {
        // SAFETY: the writer has not been waited for, so the id is still its own.
        unsafe { libc::kill(log.writer.pid, signal) };
    }

    /// A log whose writer is stopped, with output in its buffer.
    fn stalled(directory: &Path) -> NonBlockingLog {
        let writer = Writer::open(config(directory, LogDriver::JsonFile)).unwrap();
        let mut log = NonBlockingLog::start(writer, OUTPUT).unwrap();
        signal(&log, libc::SIGSTOP);
        for _ in 0..OUTPUT / 100 {
            log.write(Stream::Stdout, ("x".repeat(99) + "\n").as_bytes());
        }
        log
    }

    #[test]
    fn output_that_is_not_written_in_time_is_counted_in_a_notice() {
        let directory = tempfile::tempdir().unwrap();
        let log = stalled(directory.path());
        signal(&log, libc::SIGCONT);
        log.finish_within(Duration::ZERO, Duration::from_secs(120));
        let mut entries = texts(&directory.path().join("c-json.log"));
        let (_, notice) = entries.pop().unwrap();
        let lost = OUTPUT - 100 * entries.len();
        assert!(notice.starts_with(&format!("[creel: {lost} bytes")), "{notice}");
    }

    #[test]
    fn a_writer_that_hangs_is_killed() {
        let directory = tempfile::tempdir().unwrap();
        let log = stalled(directory.path());
        let (writer, mut status) = (log.writer.pid, 0);
        log.finish_within(Duration::from_millis(10), Duration::from_millis(10));
        // SAFETY: the status is ours.
        unsafe { libc::waitpid(writer, &mut status, 0) };
        assert_eq!(libc::WTERMSIG(status), libc::SIGKILL);
    }
}
