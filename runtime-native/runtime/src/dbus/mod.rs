//! Calls methods of systemd's manager over its private socket, and waits for jobs.
//!
//! No crate or program does this here, for these reasons. zbus 6.13 adds ten crates and 17 s of CPU time to the first
//! build, and needs a newer Rust than Creel does. `busctl` cannot wait for a job.

mod message;

use std::io::{self, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

pub use message::{Body, Value};
use message::{FAILURE, Message, REPLY, Reader, SIGNAL, malformed};

/// The socket of the machine's systemd.
pub const SYSTEM_SOCKET: &str = "/run/systemd/private";
const TIMEOUT: Duration = Duration::from_secs(30);

/// A direct connection to systemd, without a message bus.
pub struct Connection {
    stream: UnixStream,
    serial: u32,
    signals: Vec<Message>,
}

impl Connection {
    /// Connects to the socket and authenticates by user id, which the kernel confirms.
    pub fn open(socket: &Path) -> io::Result<Self> {
        let mut stream = UnixStream::connect(socket)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        stream.set_write_timeout(Some(TIMEOUT))?;
        // SAFETY: a plain call.
        let uid = unsafe { libc::geteuid() }.to_string();
        let uid: String = uid.bytes().map(|digit| format!("{digit:02x}")).collect();
        // Sent in one piece: if systemd received a call together with the last line, it would not read it before more
        // data arrives.
        stream.write_all(format!("\0AUTH EXTERNAL {uid}\r\nBEGIN\r\n").as_bytes())?;
        let mut answer = Vec::new();
        while !answer.ends_with(b"\r\n") {
            let mut byte = [0];
            stream.read_exact(&mut byte)?;
            answer.push(byte[0]);
            if answer.len() > 512 {
                return Err(malformed());
            }
        }
        if !answer.starts_with(b"OK ") {
            let text = String::from_utf8_lossy(&answer).trim().to_owned();
            return Err(io::Error::new(io::ErrorKind::PermissionDenied, text));
        }
        Ok(Self {
            stream,
            serial: 0,
            signals: Vec::new(),
        })
    }

    /// Calls a method of the manager and returns the body of its reply. An error is systemd's.
    pub fn call(&mut self, method: &str, body: Body) -> io::Result<Vec<u8>> {
        self.serial += 1;
        self.stream.write_all(&body.call(self.serial, method))?;
        loop {
            let message = Message::read(&mut self.stream)?;
            match message.kind {
                REPLY if message.reply_to == self.serial => return Ok(message.body),
                FAILURE if message.reply_to == self.serial => {
                    let text = Reader::new(&message.body).text().unwrap_or_default();
                    return Err(io::Error::other(format!("{}: {text}", message.error)));
                }
                SIGNAL => self.signals.push(message),
                _ => {}
            }
        }
    }

    /// Calls a method that starts a job, and waits until the job is done.
    pub fn job(&mut self, method: &str, body: Body) -> io::Result<()> {
        let reply = self.call(method, body)?;
        let job = Reader::new(&reply).text().ok_or_else(malformed)?;
        loop {
            let message = match self.signals.pop() {
                Some(message) => message,
                None => Message::read(&mut self.stream)?,
            };
            if message.kind != SIGNAL || message.member != "JobRemoved" {
                continue;
            }
            let mut reader = Reader::new(&message.body);
            let ended = reader
                .u32()
                .and_then(|_| Some((reader.text()?, reader.text()?, reader.text()?)));
            let (ended, unit, result) = ended.ok_or_else(malformed)?;
            if ended == job {
                return match result.as_str() {
                    "done" => Ok(()),
                    other => Err(io::Error::other(format!("the job of {unit} ended as {other}"))),
                };
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::os::unix::net::UnixListener;

    use super::message::tests::message;
    use super::*;

    /// A manager that reads a call and sends a given answer, for each answer. Like systemd, it does not look at data
    /// behind the last line of the authentication before more arrives.
    fn manager(answers: Vec<Vec<u8>>) -> (tempfile::TempDir, std::path::PathBuf) {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("private");
        let listener = UnixListener::bind(&path).unwrap();
        std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            let (mut received, mut buffer) = (Vec::new(), [0; 4096]);
            while !received.ends_with(b"BEGIN\r\n") {
                let size = stream.read(&mut buffer).unwrap();
                received.extend_from_slice(&buffer[..size]);
                if received.ends_with(b"\r\n") {
                    stream.write_all(b"OK 0123\r\n").unwrap();
                    std::thread::sleep(Duration::from_millis(50));
                }
            }
            for answer in answers {
                assert!(stream.read(&mut buffer).unwrap() > 0);
                stream.write_all(&answer).unwrap();
            }
        });
        (directory, path)
    }

    #[test]
    fn job_waits_for_its_own_job_removed_signal_and_reports_failure() {
        let removed = |job: &str, result: &str| {
            let number = Body::default().bool(true);
            let body = number.text(job).text("x.scope").text(result);
            message(SIGNAL, &[(3, "s", "JobRemoved")], 0, &body)
        };
        let reply = message(REPLY, &[], 1, &Body::default().text("/job/7"));
        let all = [
            removed("/job/6", "failed"),
            reply.clone(),
            removed("/job/7", "done"),
        ]
        .concat();
        let (_kept, path) = manager(vec![all]);
        let mut connection = Connection::open(&path).unwrap();
        connection.job("StartTransientUnit", Body::default()).unwrap();

        let (_kept, path) = manager(vec![[reply, removed("/job/7", "failed")].concat()]);
        let mut connection = Connection::open(&path).unwrap();
        let error = connection.job("StartTransientUnit", Body::default()).unwrap_err();
        assert_eq!(error.to_string(), "the job of x.scope ended as failed");
    }

    #[test]
    fn errors_and_invalid_messages_are_returned() {
        let name = [(4, "s", "org.freedesktop.systemd1.UnitExists")];
        let body = Body::default().text("Unit x.scope already exists.");
        let (_kept, path) = manager(vec![message(FAILURE, &name, 1, &body)]);
        let mut connection = Connection::open(&path).unwrap();
        let error = connection
            .call("StartTransientUnit", Body::default())
            .unwrap_err();
        assert_eq!(
            error.to_string(),
            "org.freedesktop.systemd1.UnitExists: Unit x.scope already exists."
        );
        let (_kept, path) = manager(vec![vec![0xff; 64]]);
        let mut connection = Connection::open(&path).unwrap();
        assert!(connection.call("M", Body::default()).is_err());
    }
}
