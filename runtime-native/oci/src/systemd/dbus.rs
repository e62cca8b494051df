//! Calls methods of systemd's manager over its private socket, and waits for jobs.
//!
//! zbus encodes the calls. Its connection cannot read systemd's replies on this socket (see `message`).

use std::io::{self, Read, Write};
use std::num::NonZeroU32;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use serde::Serialize;
use zbus::{DynamicType, OwnedObjectPath};

use super::message::{FAILURE, Message, REPLY, SIGNAL, malformed};

const PATH: &str = "/org/freedesktop/systemd1";
const MANAGER: &str = "org.freedesktop.systemd1.Manager";
const TIMEOUT: Duration = Duration::from_secs(30);

/// A direct connection to systemd, without a message bus.
pub struct Connection {
    stream: UnixStream,
    next_serial: NonZeroU32,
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
            next_serial: NonZeroU32::MIN,
            signals: Vec::new(),
        })
    }

    /// Calls a method of the manager with a tuple of arguments, and returns its reply. An error is systemd's.
    pub fn call(&mut self, method: &str, body: &(impl Serialize + DynamicType)) -> io::Result<Message> {
        let serial = self.next_serial;
        self.next_serial = serial.saturating_add(1);
        self.stream.write_all(method_call(serial, method, body)?.data())?;
        loop {
            let message = Message::read(&mut self.stream)?;
            match message.kind {
                REPLY if message.reply_to == serial.get() => return Ok(message),
                FAILURE if message.reply_to == serial.get() => {
                    let (text,): (String,) = message.arguments().unwrap_or_default();
                    return Err(io::Error::other(format!("{}: {text}", message.error)));
                }
                SIGNAL => self.signals.push(message),
                _ => {}
            }
        }
    }

    /// Calls a method that starts a job, and waits until the job is done.
    pub fn job(&mut self, method: &str, body: &(impl Serialize + DynamicType)) -> io::Result<()> {
        let (job,): (OwnedObjectPath,) = self.call(method, body)?.arguments()?;
        loop {
            let message = match self.signals.pop() {
                Some(message) => message,
                None => Message::read(&mut self.stream)?,
            };
            if message.kind != SIGNAL || message.member != "JobRemoved" {
                continue;
            }
            let (_, ended, unit, result): (u32, OwnedObjectPath, String, String) = message.arguments()?;
            if ended == job {
                return match result.as_str() {
                    "done" => Ok(()),
                    other => Err(io::Error::other(format!("the job of {unit} ended as {other}"))),
                };
            }
        }
    }
}

fn method_call(
    serial: NonZeroU32,
    method: &str,
    body: &(impl Serialize + DynamicType),
) -> io::Result<zbus::Message> {
    zbus::Message::method_call(PATH, method)
        .interface(MANAGER)
        .destination("org.freedesktop.systemd1")
        .serial(serial)
        .build(body)
        .map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::os::unix::net::UnixListener;

    use zbus::message::Builder;
    use zbus::{Message, Variant};

    use super::*;

    /// With the sender that systemd gives, which zbus refuses to write.
    fn encode(message: Builder, body: &(impl Serialize + DynamicType)) -> Vec<u8> {
        let message = message.sender(":rg.freedesktop.systemd1").build(body).unwrap();
        let mut bytes = message.data().to_vec();
        let sender = bytes.windows(4).position(|part| part == b":rg.").unwrap();
        bytes[sender] = b'o';
        bytes
    }

    fn first_call() -> Message {
        method_call(NonZeroU32::MIN, "M", &()).unwrap()
    }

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

    fn path(path: &str) -> OwnedObjectPath {
        path.try_into().unwrap()
    }

    #[test]
    fn a_call_is_laid_out_as_the_specification_has_it() {
        let properties = vec![("Delegate", Variant::Bool(true))];
        let bytes = method_call(NonZeroU32::MIN, "M", &("x", properties))
            .unwrap()
            .data()
            .to_vec();
        assert_eq!(&bytes[..4], b"l\x01\x00\x01");
        let body = u32::from_le_bytes(bytes[4..8].try_into().unwrap()) as usize;
        let expected = [
            b"\x01\0\0\0x\0\0\0".as_slice(),
            // The first element of the array is aligned to eight bytes, which its length does not include.
            b"\x14\0\0\0\0\0\0\0",
            b"\x08\0\0\0Delegate\0\x01b\0\x01\0\0\0",
        ];
        assert_eq!(bytes[bytes.len() - body..], expected.concat());
        let signature = b"\x08\x01g\0\x06sa(sv)\0";
        assert!(bytes.windows(signature.len()).any(|part| part == signature));
    }

    #[test]
    fn a_single_argument_is_no_structure() {
        let call = method_call(NonZeroU32::MIN, "GetUnit", &("x",)).unwrap();
        assert!(call.data().windows(7).any(|part| part == b"\x08\x01g\0\x01s\0"));
    }

    #[test]
    fn a_job_ends_with_its_own_signal_and_says_how() {
        let removed = |job: &str, result: &str| {
            encode(
                Message::signal(PATH, MANAGER, "JobRemoved"),
                &(1u32, path(job), "x.scope", result),
            )
        };
        let reply = encode(Message::method_return(&first_call().header()), &(path("/job/7"),));
        let all = [
            removed("/job/6", "failed"),
            reply.clone(),
            removed("/job/7", "done"),
        ]
        .concat();
        let (_kept, path) = manager(vec![all]);
        let mut connection = Connection::open(&path).unwrap();
        connection.job("StartTransientUnit", &("x",)).unwrap();

        let (_kept, path) = manager(vec![[reply, removed("/job/7", "failed")].concat()]);
        let mut connection = Connection::open(&path).unwrap();
        let error = connection.job("StartTransientUnit", &("x",)).unwrap_err();
        assert_eq!(error.to_string(), "the job of x.scope ended as failed");
    }

    #[test]
    fn errors_and_invalid_messages_are_returned() {
        let name = "org.freedesktop.systemd1.UnitExists";
        let body = ("Unit x.scope already exists.",);
        let (_kept, path) = manager(vec![encode(Message::error(&first_call().header(), name), &body)]);
        let mut connection = Connection::open(&path).unwrap();
        let error = connection.call("StartTransientUnit", &("x",)).unwrap_err();
        assert_eq!(
            error.to_string(),
            "org.freedesktop.systemd1.UnitExists: Unit x.scope already exists."
        );
        let (_kept, path) = manager(vec![vec![0xff; 64]]);
        let mut connection = Connection::open(&path).unwrap();
        assert!(connection.call("M", &("x",)).is_err());
    }
}
