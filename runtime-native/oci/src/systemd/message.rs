//! Reads the replies, errors and signals of systemd's manager. zbus decodes their values, but its own `Message` rejects them: on the
//! private socket their sender is `org.freedesktop.systemd1`, and zbus accepts only a unique name such as `:1.2`.

use std::io::{self, Read};

use serde::de::DeserializeOwned;
use zbus::wire::LE;
use zbus::wire::serialized::{Context, Data};
use zbus::{OwnedVariant, Type, Variant};

/// Longer than any expected message of systemd.
const LONGEST: usize = 1 << 20;
pub const REPLY: u8 = 2;
pub const FAILURE: u8 = 3;
pub const SIGNAL: u8 = 4;

/// Codes of header fields.
const MEMBER: u8 = 3;
const ERROR_NAME: u8 = 4;
const REPLY_SERIAL: u8 = 5;

/// Where a message's header fields start, after their length.
const FIELDS_START: usize = 16;

/// Endianness, kind, flags, protocol version, length of the body, serial, fields.
type Header = (u8, u8, u8, u8, u32, u32, Vec<(u8, OwnedVariant)>);

/// A received message.
#[derive(Debug)]
pub struct Message {
    pub kind: u8,
    pub reply_to: u32,
    /// The name of a signal.
    pub member: String,
    /// The name of an error.
    pub error: String,
    body: Vec<u8>,
}

impl Message {
    /// Reads the next message.
    pub fn read(from: &mut impl Read) -> io::Result<Self> {
        let mut bytes = vec![0; FIELDS_START];
        from.read_exact(&mut bytes)?;
        let size =
            |at: usize| u32::from_le_bytes([bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]]) as usize;
        let (body, fields) = (size(4), size(12));
        if bytes[0] != b'l' || body > LONGEST || fields > LONGEST {
            return Err(malformed());
        }
        let header = (FIELDS_START + fields).next_multiple_of(8);
        bytes.resize(header + body, 0);
        from.read_exact(&mut bytes[FIELDS_START..])?;
        let body = bytes.split_off(header);
        let (_, kind, _, _, _, _, fields): Header = decode(&bytes)?;
        let mut message = Self {
            kind,
            reply_to: 0,
            member: String::new(),
            error: String::new(),
            body,
        };
        for (code, value) in &fields {
            match (*code, &**value) {
                (MEMBER, Variant::Str(text)) => message.member = text.to_string(),
                (ERROR_NAME, Variant::Str(text)) => message.error = text.to_string(),
                (REPLY_SERIAL, Variant::U32(number)) => message.reply_to = *number,
                _ => {}
            }
        }
        Ok(message)
    }

    /// The message's arguments, as a tuple of all or of the first of them.
    pub fn arguments<T: DeserializeOwned + Type>(&self) -> io::Result<T> {
        decode(&self.body)
    }
}

fn decode<T: DeserializeOwned + Type>(bytes: &[u8]) -> io::Result<T> {
    let data = Data::new(bytes, Context::new(LE, 0));
    let (value, _) = data.deserialize().map_err(|_| malformed())?;
    Ok(value)
}

/// The error for invalid messages.
pub fn malformed() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "not a message of D-Bus")
}
