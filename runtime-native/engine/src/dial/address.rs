//! Addresses of log receivers and plugins, as Docker's options give them.

use std::fmt;
use std::path::PathBuf;

use crate::error::{EngineError, Result};

/// Where a receiver listens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Address {
    /// Host and port.
    Udp(String),
    Tcp(String),
    Tls(String, TlsFiles),
    /// A socket of this machine, for datagrams or a stream.
    Unix(PathBuf),
    /// A log plugin, and what it is told of the container.
    Plugin {
        name: String,
        info: serde_json::Value,
    },
}

/// Certificates for a connection over TLS.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsFiles {
    /// CA certificates that are trusted beside the system's.
    pub authorities: Option<PathBuf>,
    pub certificate: Option<PathBuf>,
    pub key: Option<PathBuf>,
    /// Whether any certificate of the receiver is accepted.
    pub skip_verify: bool,
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Plugin { name, .. } => write!(f, "the plugin {name}"),
            Self::Udp(host) => write!(f, "udp://{host}"),
            Self::Tcp(host) => write!(f, "tcp://{host}"),
            Self::Tls(host, _) => write!(f, "tcp+tls://{host}"),
            Self::Unix(path) => write!(f, "unix://{}", path.display()),
        }
    }
}

/// Splits `scheme://rest`. Without a scheme the whole text is the rest.
pub fn split(text: &str) -> (&str, &str) {
    text.split_once("://").unwrap_or(("", text))
}

/// Host and port of an address after its scheme; `port` if it has none.
pub fn host_and_port(option: &str, rest: &str, port: Option<u16>) -> Result<String> {
    let invalid = |why: &str| EngineError::invalid(format!("invalid {option} {rest:?}: {why}"));
    let authority = rest.split('/').next().unwrap_or_default();
    let after_host = match authority.strip_prefix('[') {
        Some(inner) => inner.split_once(']').ok_or_else(|| invalid("a ] is missing"))?.1,
        None => authority.find(':').map_or("", |at| &authority[at..]),
    };
    let host = &authority[..authority.len() - after_host.len()];
    if host.is_empty() || host == "[]" {
        return Err(invalid("the host is missing"));
    }
    match (after_host.strip_prefix(':'), port) {
        (Some(given), _) if given.parse::<u16>().is_ok_and(|port| port > 0) => Ok(authority.to_owned()),
        (None, Some(port)) if after_host.is_empty() => Ok(format!("{host}:{port}")),
        (None, None) if after_host.is_empty() => Err(invalid("the port is missing")),
        _ => Err(invalid("the port must be a number from 1 to 65535")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_and_port_are_parsed_with_a_default_port() {
        for (text, port, expected) in [
            ("logs:1514", None, "logs:1514"),
            ("logs", Some(514), "logs:514"),
            ("logs/path", Some(514), "logs:514"),
            ("[::1]", Some(514), "[::1]:514"),
            ("[::1]:7", None, "[::1]:7"),
        ] {
            assert_eq!(host_and_port("a", text, port).unwrap(), expected, "{text}");
        }
        for (text, words) in [
            ("logs", "the port is missing"),
            ("", "the host is missing"),
            (":514", "the host is missing"),
            ("[::1", "a ] is missing"),
            ("logs:syslog", "must be a number"),
            ("logs:70000", "must be a number"),
            ("::1", "the host is missing"),
        ] {
            let error = host_and_port("syslog-address", text, None)
                .unwrap_err()
                .to_string();
            assert!(
                error.contains(words) && error.contains("syslog-address"),
                "{text}: {error}"
            );
        }
    }
}
