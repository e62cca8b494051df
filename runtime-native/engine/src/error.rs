//! Errors as callers see them: a message and a code from shared/src/errors.

use creel_runtime::in_plain_words;
use tonic::{Code, Status};

/// Longest message that is sent, in bytes.
const MAX_TEXT: usize = 2_500;

/// A code of shared/src/errors. It is sent beside the message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorCode {
    InvalidParameter,
    InvalidName,
    InvalidReference,
    InvalidArchive,
    InvalidFilter,
    NoSuchContainer,
    NoSuchImage,
    NoSuchExec,
    NoSuchPath,
    NoSuchNetwork,
    NoSuchVolume,
    AmbiguousId,
    NameInUse,
    Conflict,
    NotModified,
    ImageInUse,
    NetworkInUse,
    PredefinedNetwork,
    NetworkNameTaken,
    VolumeInUse,
    PortTaken,
    AddressPoolExhausted,
    CommandNotFound,
    ContainerFailed,
    RegistryNotFound,
    RegistryUnauthorized,
    RegistryLoginRequired,
    RegistryForbidden,
    RegistryRateLimited,
    RegistryUnavailable,
    RegistryBadContent,
    UnsupportedImage,
    Unsupported,
    DiskFull,
    Stopped,
    Internal,
}

impl ErrorCode {
    /// The name of the code in the registry.
    pub fn name(self) -> &'static str {
        match self {
            Self::InvalidParameter => "invalid_parameter",
            Self::InvalidName => "invalid_name",
            Self::InvalidReference => "invalid_reference",
            Self::InvalidArchive => "invalid_archive",
            Self::InvalidFilter => "invalid_filter",
            Self::NoSuchContainer => "no_such_container",
            Self::NoSuchImage => "no_such_image",
            Self::NoSuchExec => "no_such_exec",
            Self::NoSuchPath => "no_such_path",
            Self::NoSuchNetwork => "no_such_network",
            Self::NoSuchVolume => "no_such_volume",
            Self::AmbiguousId => "ambiguous_id",
            Self::NameInUse => "name_in_use",
            Self::Conflict => "conflict",
            Self::NotModified => "not_modified",
            Self::ImageInUse => "image_in_use",
            Self::NetworkInUse => "network_in_use",
            Self::PredefinedNetwork => "predefined_network",
            Self::NetworkNameTaken => "network_name_taken",
            Self::VolumeInUse => "volume_in_use",
            Self::PortTaken => "port_taken",
            Self::AddressPoolExhausted => "address_pool_exhausted",
            Self::CommandNotFound => "command_not_found",
            Self::ContainerFailed => "container_failed",
            Self::RegistryNotFound => "registry_not_found",
            Self::RegistryUnauthorized => "registry_unauthorized",
            Self::RegistryLoginRequired => "registry_login_required",
            Self::RegistryForbidden => "registry_forbidden",
            Self::RegistryRateLimited => "registry_rate_limited",
            Self::RegistryUnavailable => "registry_unavailable",
            Self::RegistryBadContent => "registry_bad_content",
            Self::UnsupportedImage => "unsupported_image",
            Self::Unsupported => "unsupported",
            Self::DiskFull => "disk_full",
            Self::Stopped => "stopped",
            Self::Internal => "internal",
        }
    }

    /// The gRPC status of the code in the registry.
    pub fn grpc(self) -> Code {
        match self {
            Self::InvalidParameter
            | Self::InvalidName
            | Self::InvalidReference
            | Self::InvalidArchive
            | Self::InvalidFilter
            | Self::AmbiguousId
            | Self::CommandNotFound
            | Self::UnsupportedImage => Code::InvalidArgument,
            Self::NoSuchContainer
            | Self::NoSuchImage
            | Self::NoSuchExec
            | Self::NoSuchPath
            | Self::NoSuchNetwork
            | Self::NoSuchVolume
            | Self::RegistryNotFound => Code::NotFound,
            Self::NameInUse | Self::PortTaken | Self::NetworkNameTaken => Code::AlreadyExists,
            Self::PredefinedNetwork | Self::RegistryForbidden => Code::PermissionDenied,
            Self::RegistryUnauthorized | Self::RegistryLoginRequired => Code::Unauthenticated,
            Self::AddressPoolExhausted | Self::DiskFull | Self::RegistryRateLimited => {
                Code::ResourceExhausted
            }
            Self::Conflict | Self::ImageInUse | Self::NetworkInUse | Self::VolumeInUse => {
                Code::FailedPrecondition
            }
            Self::NotModified => Code::Aborted,
            Self::Unsupported => Code::Unimplemented,
            Self::Stopped | Self::RegistryUnavailable => Code::Unavailable,
            Self::ContainerFailed | Self::RegistryBadContent | Self::Internal => Code::Internal,
        }
    }
}

/// An error of an operation of the engine.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{text}")]
pub struct EngineError {
    pub code: ErrorCode,
    pub text: String,
}

/// The result of an operation of the engine.
pub type Result<T> = std::result::Result<T, EngineError>;

impl EngineError {
    /// An error with this code and message.
    pub fn new(code: ErrorCode, text: impl Into<String>) -> Self {
        Self {
            code,
            text: in_plain_words(text.into()),
        }
    }

    /// An invalid request.
    pub fn invalid(text: impl Into<String>) -> Self {
        Self::new(ErrorCode::InvalidParameter, text)
    }

    /// The object is not in a state that allows the request.
    pub fn conflict(text: impl Into<String>) -> Self {
        Self::new(ErrorCode::Conflict, text)
    }

    /// A failure of the engine or the system.
    pub fn internal(text: impl Into<String>) -> Self {
        Self::new(ErrorCode::Internal, text)
    }

    /// A failed system call; `what` says what was being done.
    pub fn io(what: impl std::fmt::Display, error: impl Into<std::io::Error>) -> Self {
        let error: std::io::Error = error.into();
        use std::io::ErrorKind::{QuotaExceeded, StorageFull};
        let code = match error.kind() {
            StorageFull | QuotaExceeded => ErrorCode::DiskFull,
            _ => ErrorCode::Internal,
        };
        Self::new(code, format!("{what}: {error}"))
    }

    /// The same error about a port or an address in use, with who has it.
    pub fn owned_by(self, owner: impl std::fmt::Display) -> Self {
        Self::new(self.code, format!("{}: {owner} has it", self.text))
    }

    /// The same error, with what was being done in front.
    pub fn context(self, what: impl std::fmt::Display) -> Self {
        Self {
            code: self.code,
            text: format!("{what}: {}", self.text),
        }
    }
}

/// Messages are sent in a header of limited size.
fn shortened(mut text: String) -> String {
    if text.len() > MAX_TEXT {
        text.truncate(text.floor_char_boundary(MAX_TEXT));
        text.push_str("...");
    }
    text
}

impl From<EngineError> for Status {
    fn from(error: EngineError) -> Self {
        let mut status = Status::new(error.code.grpc(), shortened(error.text));
        status.metadata_mut().insert(
            "creel-code",
            tonic::metadata::MetadataValue::from_static(error.code.name()),
        );
        status
    }
}
