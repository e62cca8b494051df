//! The log driver `gelf`: the Graylog Extended Log Format over UDP or TCP.

use std::collections::HashMap;
use std::io::Write;
use std::time::Duration;

use flate2::Compression;
use flate2::write::{GzEncoder, ZlibEncoder};
use serde_json::{Map, Value, json};

use super::{Batch, Destination, Encoder, Message, Origin};
use crate::clock::rfc3339_nano;
use crate::dial::{Address, host_and_port, split};
use crate::error::{EngineError, Result};
use crate::ids;

pub const OPTIONS: [&str; 5] = [
    "gelf-address",
    "gelf-compression-type",
    "gelf-compression-level",
    "gelf-tcp-max-reconnect",
    "gelf-tcp-reconnect-delay",
];

/// The size of a datagram that passes most networks whole.
const CHUNK: usize = 1420;
const CHUNK_HEAD: usize = 12;
/// More chunks than this are not allowed.
const MAX_CHUNKS: usize = 128;

pub fn destination(options: &HashMap<String, String>, origin: Origin) -> Result<Destination> {
    let address = options
        .get("gelf-address")
        .filter(|address| !address.is_empty())
        .ok_or_else(|| {
            EngineError::invalid(
                "gelf-address is a required parameter: --log-opt gelf-address=udp://HOST:12201",
            )
        })?;
    let (scheme, rest) = split(address);
    let host = || host_and_port("gelf-address", rest, None);
    let address = match scheme {
        "udp" => Address::Udp(host()?),
        "tcp" => Address::Tcp(host()?),
        _ => {
            let text = format!(
                "invalid gelf-address {address:?}: it must begin with udp:// or tcp://, as in udp://HOST:12201"
            );
            return Err(EngineError::invalid(text));
        }
    };
    let udp = scheme == "udp";
    for (option, for_udp) in OPTIONS[1..].iter().zip([true, true, false, false]) {
        if options.contains_key(*option) && for_udp != udp {
            let scheme = if for_udp { "udp" } else { "tcp" };
            return Err(EngineError::invalid(format!(
                "{option} is only valid with gelf-address={scheme}://…"
            )));
        }
    }
    let number = |option: &str, most: i64| match options.get(option) {
        None => Ok(None),
        Some(text) => match text.parse::<i64>() {
            Ok(number) if (-1..=most).contains(&number) => Ok(Some(number)),
            _ => Err(EngineError::invalid(format!(
                "invalid value for {option}: {text}: it must be a number up to {most}"
            ))),
        },
    };
    let level = match number("gelf-compression-level", 9)? {
        None => Compression::fast(),
        Some(-1) => Compression::default(),
        Some(level) => Compression::new(level as u32),
    };
    let packing = match options
        .get("gelf-compression-type")
        .map_or("gzip", String::as_str)
    {
        _ if !udp => Packing::None,
        "gzip" => Packing::Gzip(level),
        "zlib" => Packing::Zlib(level),
        "none" => Packing::None,
        other => {
            let text =
                format!("invalid value for gelf-compression-type: {other}: it must be gzip, zlib or none");
            return Err(EngineError::invalid(text));
        }
    };
    let mut destination = Destination::new(address, Gelf::new(origin, packing, udp));
    destination.max_retries = number("gelf-tcp-max-reconnect", i64::from(u32::MAX))?.map(|n| n.max(0) as u32);
    if let Some(seconds) = number("gelf-tcp-reconnect-delay", 3600)? {
        destination.retry_wait = Duration::from_secs(seconds.max(0) as u64);
    }
    Ok(destination)
}

#[derive(Clone, Copy)]
enum Packing {
    None,
    Gzip(Compression),
    Zlib(Compression),
}

struct Gelf {
    /// The fields that all messages have.
    fields: Map<String, Value>,
    packing: Packing,
    udp: bool,
}

impl Gelf {
    fn new(origin: Origin, packing: Packing, udp: bool) -> Self {
        let mut fields = Map::new();
        for (name, value) in [
            ("version", "1.1"),
            ("host", &origin.hostname),
            ("_container_id", &origin.id),
            ("_container_name", &origin.name),
            ("_image_id", &origin.image_id),
            ("_image_name", &origin.image_name),
            ("_command", &origin.command),
            ("_tag", &origin.tag),
            ("_created", &rfc3339_nano(origin.created_nanos)),
        ] {
            fields.insert(name.into(), value.into());
        }
        for (name, value) in origin.attributes {
            let name = if name.starts_with('_') {
                name
            } else {
                format!("_{name}")
            };
            fields.insert(name, value.into());
        }
        Self { fields, packing, udp }
    }

    fn pack(&self, json: Vec<u8>) -> Vec<u8> {
        let packed = match self.packing {
            Packing::None => return json,
            Packing::Gzip(level) => {
                let mut encoder = GzEncoder::new(Vec::new(), level);
                encoder.write_all(&json).and_then(|()| encoder.finish())
            }
            Packing::Zlib(level) => {
                let mut encoder = ZlibEncoder::new(Vec::new(), level);
                encoder.write_all(&json).and_then(|()| encoder.finish())
            }
        };
        // Writing to memory does not fail.
        packed.unwrap_or(json)
    }
}

impl Encoder for Gelf {
    fn encode(&self, messages: &[Message]) -> Batch {
        let mut packets = Vec::new();
        // As with Docker, empty lines are left out: Graylog refuses them.
        for message in messages.iter().filter(|message| !message.text.is_empty()) {
            let mut fields = self.fields.clone();
            fields.insert("short_message".into(), message.text().into());
            fields.insert(
                "timestamp".into(),
                json!((message.time_nanos / 1_000_000) as f64 / 1000.0),
            );
            fields.insert("level".into(), json!(if message.stderr { 3 } else { 6 }));
            let mut json = Value::Object(fields).to_string().into_bytes();
            if self.udp {
                chunk(self.pack(json), &mut packets);
            } else {
                json.push(0);
                packets.push(json);
            }
        }
        Batch {
            packets,
            acknowledgement: None,
        }
    }
}

/// Splits a message that is too long for one datagram.
fn chunk(message: Vec<u8>, packets: &mut Vec<Vec<u8>>) {
    if message.len() <= CHUNK {
        return packets.push(message);
    }
    let chunks = message.chunks(CHUNK - CHUNK_HEAD);
    let count = chunks.len();
    if count > MAX_CHUNKS {
        return;
    }
    let id = ids::random_hex(4);
    for (number, part) in chunks.enumerate() {
        let mut packet = vec![0x1e, 0x0f];
        packet.extend_from_slice(id.as_bytes());
        packet.extend([number as u8, count as u8]);
        packet.extend_from_slice(part);
        packets.push(packet);
    }
}
