//! The log driver `fluentd`: Fluentd's forward protocol, which Fluent Bit also understands.

use std::collections::HashMap;

use rmp::encode::{write_array_len, write_ext_meta, write_map_len, write_sint, write_str};

use super::{Batch, Destination, Encoder, Message, Origin};
use crate::clock::parse_duration;
use crate::dial::{Address, TlsFiles, host_and_port, split};
use crate::error::{EngineError, Result};
use crate::ids;
use crate::option_values::{boolean, size};

pub const OPTIONS: [&str; 10] = [
    "fluentd-address",
    "fluentd-async",
    "fluentd-async-connect",
    "fluentd-async-reconnect-interval",
    "fluentd-buffer-limit",
    "fluentd-max-retries",
    "fluentd-request-ack",
    "fluentd-retry-wait",
    "fluentd-sub-second-precision",
    "fluentd-write-timeout",
];
const PORT: u16 = 24224;

pub fn destination(options: &HashMap<String, String>, origin: Origin) -> Result<Destination> {
    let flag = |name: &str| value(options, name, boolean).map(Option::unwrap_or_default);
    let address = options.get("fluentd-address").map_or("", String::as_str);
    let (scheme, rest) = split(address);
    let host = || host_and_port("fluentd-address", rest, Some(PORT));
    let address = match scheme {
        _ if address.is_empty() => Address::Tcp(format!("127.0.0.1:{PORT}")),
        "" | "tcp" => Address::Tcp(host()?),
        "tls" => Address::Tls(host()?, TlsFiles::default()),
        "unix" if rest.starts_with('/') => Address::Unix(rest.into()),
        _ => {
            let text = format!(
                "invalid fluentd-address {address:?}: it must be HOST:PORT, tcp://HOST:PORT, tls://HOST:PORT or \
                 unix:///PATH"
            );
            return Err(EngineError::invalid(text));
        }
    };
    let encoder = Fluentd {
        precise: flag("fluentd-sub-second-precision")?,
        acknowledged: flag("fluentd-request-ack")?,
        // With a slash, as Docker sends it.
        name: format!("/{}", origin.name),
        origin,
    };
    let mut destination = Destination::new(address, encoder);
    destination.connects_later = flag("fluentd-async")? || flag("fluentd-async-connect")?;
    destination.max_retries = value(options, "fluentd-max-retries", |text| text.parse().ok())?;
    for name in ["fluentd-async-reconnect-interval", "fluentd-retry-wait"] {
        if let Some(wait) = value(options, name, parse_duration)? {
            destination.retry_wait = wait;
        }
    }
    if let Some(timeout) = value(options, "fluentd-write-timeout", parse_duration)? {
        destination.send_timeout = timeout;
    }
    if let Some(limit) = value(options, "fluentd-buffer-limit", |text| size(text, 1024))? {
        destination.batch = destination.batch.min(limit as usize).max(1);
    }
    Ok(destination)
}

fn value<T>(
    options: &HashMap<String, String>,
    name: &str,
    parse: impl Fn(&str) -> Option<T>,
) -> Result<Option<T>> {
    match options.get(name).map(String::as_str) {
        None | Some("") => Ok(None),
        Some(text) => match parse(text) {
            Some(value) => Ok(Some(value)),
            None => Err(EngineError::invalid(format!("invalid value for {name}: {text}"))),
        },
    }
}

struct Fluentd {
    origin: Origin,
    name: String,
    /// Whether times have nanoseconds.
    precise: bool,
    /// Whether the receiver has to acknowledge what it got.
    acknowledged: bool,
}

impl Encoder for Fluentd {
    fn encode(&self, messages: &[Message]) -> Batch {
        let id = self.acknowledged.then(|| ids::random_hex(16));
        let mut out = Vec::new();
        // Writing to memory does not fail.
        let _ = self.write(messages, id.as_deref(), &mut out);
        Batch {
            packets: vec![out],
            acknowledgement: id,
        }
    }
}

impl Fluentd {
    /// One array: the tag, the entries, and options.
    fn write(&self, messages: &[Message], id: Option<&str>, out: &mut Vec<u8>) -> std::io::Result<()> {
        write_array_len(out, 2 + u32::from(id.is_some()))?;
        write_str(out, &self.origin.tag)?;
        write_array_len(out, messages.len() as u32)?;
        for message in messages {
            write_array_len(out, 2)?;
            self.write_time(message.time_nanos, out)?;
            self.write_record(message, out)?;
        }
        if let Some(id) = id {
            write_map_len(out, 1)?;
            write_str(out, "chunk")?;
            write_str(out, id)?;
        }
        Ok(())
    }

    fn write_time(&self, nanos: i64, out: &mut Vec<u8>) -> std::io::Result<()> {
        let (seconds, rest) = (nanos.div_euclid(1_000_000_000), nanos.rem_euclid(1_000_000_000));
        if !self.precise {
            write_sint(out, seconds)?;
            return Ok(());
        }
        write_ext_meta(out, 8, 0)?;
        out.extend_from_slice(&(seconds as u32).to_be_bytes());
        out.extend_from_slice(&(rest as u32).to_be_bytes());
        Ok(())
    }

    fn write_record(&self, message: &Message, out: &mut Vec<u8>) -> std::io::Result<()> {
        let text = message.text();
        let source = if message.stderr { "stderr" } else { "stdout" };
        let mut fields = vec![
            ("container_id", self.origin.id.as_str()),
            ("container_name", &self.name),
            ("source", source),
            ("log", &text),
        ];
        let ordinal;
        if let Some(partial) = &message.partial {
            ordinal = partial.ordinal.to_string();
            fields.extend([
                ("partial_message", "true"),
                ("partial_id", &partial.id),
                ("partial_ordinal", &ordinal),
                ("partial_last", if partial.last { "true" } else { "false" }),
            ]);
        }
        let own = self.origin.attributes.iter();
        fields.retain(|(name, _)| !self.origin.attributes.contains_key(*name));
        fields.extend(own.map(|(name, value)| (name.as_str(), value.as_str())));
        write_map_len(out, fields.len() as u32)?;
        for (name, value) in fields {
            write_str(out, name)?;
            write_str(out, value)?;
        }
        Ok(())
    }
}
