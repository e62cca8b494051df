//! The log driver `syslog`: messages in the formats of RFC 3164 and RFC 5424.

use std::collections::HashMap;
use std::path::PathBuf;

use super::{Batch, Destination, Encoder, Message, Origin};
use crate::clock::rfc3339_nano;
use crate::dial::{Address, TlsFiles, host_and_port, split};
use crate::error::{EngineError, Result};

pub const OPTIONS: [&str; 7] = [
    "syslog-address",
    "syslog-facility",
    "syslog-format",
    "syslog-tls-ca-cert",
    "syslog-tls-cert",
    "syslog-tls-key",
    "syslog-tls-skip-verify",
];

/// In the order of their numbers.
const FACILITIES: [&str; 24] = [
    "kern", "user", "mail", "daemon", "auth", "syslog", "lpr", "news", "uucp", "cron", "authpriv", "ftp", "",
    "", "", "", "local0", "local1", "local2", "local3", "local4", "local5", "local6", "local7",
];
const DAEMON: u8 = 3;

pub fn destination(options: &HashMap<String, String>, origin: Origin) -> Result<Destination> {
    let option = |name: &str| options.get(name).map_or("", String::as_str);
    let address = option("syslog-address");
    let (scheme, rest) = split(address);
    let host = |port| host_and_port("syslog-address", rest, Some(port));
    let address = match scheme {
        _ if address.is_empty() => Address::Unix("/dev/log".into()),
        "udp" => Address::Udp(host(514)?),
        "tcp" => Address::Tcp(host(514)?),
        "tcp+tls" => Address::Tls(host(514)?, tls_files(options)?),
        "unix" | "unixgram" if rest.starts_with('/') => Address::Unix(rest.into()),
        _ => {
            let text = format!(
                "invalid syslog-address {address:?}: it must be udp://HOST:PORT, tcp://HOST:PORT, tcp+tls://HOST:PORT or \
                 unix:///PATH"
            );
            return Err(EngineError::invalid(text));
        }
    };
    let format = match option("syslog-format") {
        "" => Format::Local,
        "rfc3164" => Format::Rfc3164,
        "rfc5424" => Format::Rfc5424 { micros: false },
        "rfc5424micro" => Format::Rfc5424 { micros: true },
        other => {
            let text = format!(
                "invalid value for syslog-format: {other}: it must be rfc3164, rfc5424 or rfc5424micro"
            );
            return Err(EngineError::invalid(text));
        }
    };
    let encoder = Syslog {
        facility: facility(option("syslog-facility"))?,
        counted: scheme == "tcp+tls" && matches!(format, Format::Rfc5424 { .. }),
        datagrams: matches!(address, Address::Udp(_)),
        format,
        hostname: header_field(&origin.hostname),
        tag: header_field(&origin.tag),
    };
    Ok(Destination::new(address, encoder))
}

fn tls_files(options: &HashMap<String, String>) -> Result<TlsFiles> {
    let path = |name: &str| {
        options
            .get(name)
            .filter(|path| !path.is_empty())
            .map(PathBuf::from)
    };
    let files = TlsFiles {
        authorities: path("syslog-tls-ca-cert"),
        certificate: path("syslog-tls-cert"),
        key: path("syslog-tls-key"),
        skip_verify: options
            .get("syslog-tls-skip-verify")
            .is_some_and(|text| text != "false"),
    };
    if files.certificate.is_some() != files.key.is_some() {
        let text = "syslog-tls-cert and syslog-tls-key must be given together";
        return Err(EngineError::invalid(text));
    }
    Ok(files)
}

fn facility(text: &str) -> Result<u8> {
    if text.is_empty() {
        return Ok(DAEMON);
    }
    let named = FACILITIES.iter().position(|name| *name == text);
    let number = named.or_else(|| text.parse().ok().filter(|number| *number < FACILITIES.len()));
    number.map(|number| number as u8).ok_or_else(|| {
        let names: Vec<_> = FACILITIES
            .iter()
            .filter(|name| !name.is_empty())
            .copied()
            .collect();
        EngineError::invalid(format!(
            "invalid syslog facility {text:?}: use a number from 0 to 23, or {}",
            names.join(", ")
        ))
    })
}

/// A header field must not have spaces, and must not be empty.
fn header_field(text: &str) -> String {
    let text: String = text
        .chars()
        .map(|c| {
            if c.is_whitespace() || c.is_control() {
                '_'
            } else {
                c
            }
        })
        .collect();
    if text.is_empty() { "-".into() } else { text }
}

#[derive(Clone, Copy, Debug)]
enum Format {
    /// As RFC 3164, without the host.
    Local,
    Rfc3164,
    Rfc5424 {
        micros: bool,
    },
}

struct Syslog {
    facility: u8,
    format: Format,
    /// Whether the length precedes each message (RFC 5425). Otherwise a newline ends it.
    counted: bool,
    datagrams: bool,
    hostname: String,
    tag: String,
}

impl Syslog {
    fn head(&self, message: &Message) -> String {
        let Self { hostname, tag, .. } = self;
        let priority = self.facility * 8 + if message.stderr { 3 } else { 6 };
        let process = std::process::id();
        match self.format {
            Format::Local => format!("<{priority}>{} {tag}[{process}]: ", stamp(message.time_nanos)),
            Format::Rfc3164 => format!(
                "<{priority}>{} {hostname} {tag}[{process}]: ",
                stamp(message.time_nanos)
            ),
            Format::Rfc5424 { micros } => {
                // The time has nine decimals.
                let time = rfc3339_nano(message.time_nanos);
                let time = &time[..if micros { 26 } else { 19 }];
                format!("<{priority}>1 {time}Z {hostname} {tag} {process} {tag} - ")
            }
        }
    }
}

impl Encoder for Syslog {
    fn encode(&self, messages: &[Message]) -> Batch {
        let encode = |message: &Message| {
            let mut packet = self.head(message).into_bytes();
            packet.extend_from_slice(&message.text);
            if self.counted {
                let length = format!("{} ", packet.len());
                packet.splice(0..0, length.into_bytes());
            } else if !self.datagrams {
                packet.push(b'\n');
            }
            packet
        };
        Batch {
            packets: messages.iter().map(encode).collect(),
            acknowledgement: None,
        }
    }
}

/// The local time as in `Dec 24 18:00:00`.
fn stamp(nanos: i64) -> String {
    let seconds = nanos.div_euclid(1_000_000_000) as libc::time_t;
    let mut text = [0u8; 32];
    // SAFETY: the time is converted into a structure of ours, and formatted into a buffer whose length is given.
    let length = unsafe {
        let mut parts: libc::tm = std::mem::zeroed();
        libc::localtime_r(&seconds, &mut parts);
        libc::strftime(
            text.as_mut_ptr().cast(),
            text.len(),
            c"%b %e %H:%M:%S".as_ptr(),
            &parts,
        )
    };
    String::from_utf8_lossy(&text[..length]).into_owned()
}
