//! The error type of this crate.

use std::io;

/// The kind of an error, for callers that handle them differently.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// The sandbox, network or endpoint does not exist.
    NotFound,
    /// The name, address or subnet is already in use.
    Conflict,
    /// A published port is already in use.
    PortInUse,
    /// The request is invalid.
    Invalid,
    /// The kernel lacks a required feature.
    Unsupported,
    /// The network still has endpoints.
    InUse,
    /// The kernel or the file system reported an error.
    System,
}

/// An error of the network layer: the failed operation and the cause.
#[derive(Debug, thiserror::Error)]
#[error("{what}{}", .source.as_ref().map(|e| format!(": {e}")).unwrap_or_default())]
pub struct Error {
    /// The kind of the error.
    pub kind: Kind,
    what: String,
    source: Option<io::Error>,
}

/// The crate's result.
pub type Result<T> = std::result::Result<T, Error>;

impl Error {
    pub(crate) fn new(kind: Kind, what: impl Into<String>) -> Self {
        Self {
            kind,
            what: what.into(),
            source: None,
        }
    }

    pub(crate) fn not_found(what: &str, id: &str) -> Self {
        Self::new(Kind::NotFound, format!("{what} {id} not found"))
    }

    /// Wraps an error of the operating system with a description of the failed operation.
    pub fn system(what: impl Into<String>, source: io::Error) -> Self {
        let kind = match source.raw_os_error() {
            Some(libc::EOPNOTSUPP | libc::EAFNOSUPPORT | libc::EPROTONOSUPPORT) => Kind::Unsupported,
            _ => Kind::System,
        };
        Self {
            kind,
            what: what.into(),
            source: Some(source),
        }
    }

    /// Whether the kernel denied the permission.
    pub(crate) fn is_forbidden(&self) -> bool {
        let kind = self.source.as_ref().map(io::Error::kind);
        kind == Some(io::ErrorKind::PermissionDenied)
    }
}

/// Adds a description of the failed operation to an `io::Result`.
pub(crate) trait Context<T> {
    fn context(self, what: impl FnOnce() -> String) -> Result<T>;
}

impl<T> Context<T> for io::Result<T> {
    fn context(self, what: impl FnOnce() -> String) -> Result<T> {
        self.map_err(|e| Error::system(what(), e))
    }
}
