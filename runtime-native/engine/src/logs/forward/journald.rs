//! The log driver `journald`: entries of the systemd journal, by its native protocol.

use std::collections::BTreeMap;

use super::{Batch, Destination, Encoder, Message, Origin};
use crate::clock::rfc3339_nano;
use crate::dial::Address;
use crate::ids;

const SOCKET: &str = "/run/systemd/journal/socket";

pub fn destination(origin: Origin) -> Destination {
    Destination::new(Address::Unix(SOCKET.into()), Journald::new(origin))
}

struct Journald {
    /// The fields that all entries have, encoded.
    fields: Vec<u8>,
}

impl Journald {
    fn new(origin: Origin) -> Self {
        let mut all = BTreeMap::from([
            ("CONTAINER_ID".to_owned(), ids::short(&origin.id).to_owned()),
            ("CONTAINER_ID_FULL".to_owned(), origin.id),
            ("CONTAINER_NAME".to_owned(), origin.name),
            ("CONTAINER_TAG".to_owned(), origin.tag.clone()),
            ("IMAGE_NAME".to_owned(), origin.image_name),
            ("SYSLOG_IDENTIFIER".to_owned(), origin.tag),
        ]);
        let own = origin.attributes.into_iter();
        all.extend(own.map(|(name, value)| (field_name(&name), value)));
        let mut fields = Vec::new();
        for (name, value) in all.iter().filter(|(name, _)| !name.is_empty()) {
            append(name, value.as_bytes(), &mut fields);
        }
        Self { fields }
    }
}

impl Encoder for Journald {
    fn encode(&self, messages: &[Message]) -> Batch {
        let encode = |message: &Message| {
            let mut out = self.fields.clone();
            append("MESSAGE", &message.text, &mut out);
            append("PRIORITY", if message.stderr { b"3" } else { b"6" }, &mut out);
            append(
                "SYSLOG_TIMESTAMP",
                rfc3339_nano(message.time_nanos).as_bytes(),
                &mut out,
            );
            if let Some(partial) = &message.partial {
                append("CONTAINER_PARTIAL_ID", partial.id.as_bytes(), &mut out);
                append(
                    "CONTAINER_PARTIAL_ORDINAL",
                    partial.ordinal.to_string().as_bytes(),
                    &mut out,
                );
                append(
                    "CONTAINER_PARTIAL_LAST",
                    partial.last.to_string().as_bytes(),
                    &mut out,
                );
                if !partial.last {
                    append("CONTAINER_PARTIAL_MESSAGE", b"true", &mut out);
                }
            }
            out
        };
        Batch {
            packets: messages.iter().map(encode).collect(),
            acknowledgement: None,
        }
    }
}

/// Appends a field. A value with newlines is preceded by its length.
fn append(name: &str, value: &[u8], out: &mut Vec<u8>) {
    out.extend_from_slice(name.as_bytes());
    if value.contains(&b'\n') {
        out.push(b'\n');
        out.extend_from_slice(&(value.len() as u64).to_le_bytes());
    } else {
        out.push(b'=');
    }
    out.extend_from_slice(value);
    out.push(b'\n');
}

/// The name as the journal allows it: capital letters, digits and underscores, not beginning with an underscore.
fn field_name(name: &str) -> String {
    let allowed = |c: char| match c.to_ascii_uppercase() {
        c if c.is_ascii_alphanumeric() => c,
        _ => '_',
    };
    let name: String = name.chars().map(allowed).collect();
    name.trim_start_matches('_').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_have_the_fields_of_the_native_protocol() {
        let origin = Origin {
            id: "0123456789abcdef".into(),
            name: "web".into(),
            tag: "t".into(),
            attributes: [("_app.Kind".to_owned(), "two\nlines".to_owned())].into(),
            ..Origin::default()
        };
        let message = Message {
            stderr: true,
            time_nanos: 0,
            text: b"hello".to_vec(),
            partial: None,
        };
        let batch = Journald::new(origin).encode(&[message]);
        let expected = b"APP_KIND\n\x09\0\0\0\0\0\0\0two\nlines\nCONTAINER_ID=0123456789ab\nCONTAINER_ID_FULL=0123456789abcdef\n\
            CONTAINER_NAME=web\nCONTAINER_TAG=t\nIMAGE_NAME=\nSYSLOG_IDENTIFIER=t\nMESSAGE=hello\nPRIORITY=3\n\
            SYSLOG_TIMESTAMP=1970-01-01T00:00:00.000000000Z\n";
        assert_eq!(
            String::from_utf8_lossy(&batch.packets[0]),
            String::from_utf8_lossy(expected)
        );
    }
}
