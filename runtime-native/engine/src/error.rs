//! Errors as callers see them: a message and a code from shared/src/errors.

use creel_runtime::in_plain_words;
use tonic::{Code, Status};

/// Longest message that is sent, in bytes.
const MAX_TEXT: usize = 2_500;

macro_rules! error_codes {
    ($($variant:ident = $name:literal, $grpc:ident;)*) => {
        /// A code of shared/src/errors. It is sent beside the message.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum ErrorCode {
            $($variant,)*
        }

        impl ErrorCode {
            /// The name of the code.
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }

            /// The gRPC status of the code.
            pub fn grpc(self) -> Code {
                match self {
                    $(Self::$variant => Code::$grpc,)*
                }
            }
        }
    };
}

// shared/test/engine-errors.test.ts compares these lines with shared/src/errors.
error_codes! {
    InvalidParameter = "invalid_parameter", InvalidArgument;
    InvalidName = "invalid_name", InvalidArgument;
    InvalidReference = "invalid_reference", InvalidArgument;
    InvalidArchive = "invalid_archive", InvalidArgument;
    InvalidFilter = "invalid_filter", InvalidArgument;
    NoSuchContainer = "no_such_container", NotFound;
    NoSuchImage = "no_such_image", NotFound;
    NoSuchExec = "no_such_exec", NotFound;
    NoSuchPath = "no_such_path", NotFound;
    NoSuchNetwork = "no_such_network", NotFound;
    NoSuchVolume = "no_such_volume", NotFound;
    NoSuchPlugin = "no_such_plugin", NotFound;
    AmbiguousId = "ambiguous_id", InvalidArgument;
    NameInUse = "name_in_use", AlreadyExists;
    Conflict = "conflict", FailedPrecondition;
    NotModified = "not_modified", Aborted;
    ImageInUse = "image_in_use", FailedPrecondition;
    NetworkInUse = "network_in_use", FailedPrecondition;
    PredefinedNetwork = "predefined_network", PermissionDenied;
    NetworkNameTaken = "network_name_taken", AlreadyExists;
    VolumeInUse = "volume_in_use", FailedPrecondition;
    PortTaken = "port_taken", AlreadyExists;
    AddressPoolExhausted = "address_pool_exhausted", ResourceExhausted;
    CommandNotFound = "command_not_found", InvalidArgument;
    ContainerFailed = "container_failed", Internal;
    PluginFailed = "plugin_failed", Internal;
    RegistryNotFound = "registry_not_found", NotFound;
    RegistryUnauthorized = "registry_unauthorized", Unauthenticated;
    RegistryLoginRequired = "registry_login_required", Unauthenticated;
    RegistryForbidden = "registry_forbidden", PermissionDenied;
    RegistryRateLimited = "registry_rate_limited", ResourceExhausted;
    RegistryUnavailable = "registry_unavailable", Unavailable;
    RegistryBadContent = "registry_bad_content", Internal;
    UnsupportedImage = "unsupported_image", InvalidArgument;
    Unsupported = "unsupported", Unimplemented;
    TooManyTransfers = "too_many_transfers", ResourceExhausted;
    DiskFull = "disk_full", ResourceExhausted;
    Stopped = "stopped", Unavailable;
    Internal = "internal", Internal;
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

/// Converts an error of the crate creel-storage.
pub fn storage_error(error: creel_storage::StorageError) -> EngineError {
    use creel_storage::ErrorKind as K;
    let code = match error.kind() {
        K::InvalidArgument => ErrorCode::InvalidParameter,
        K::InvalidArchive => ErrorCode::InvalidArchive,
        K::Unsupported => ErrorCode::Unsupported,
        K::NoSpace => ErrorCode::DiskFull,
        K::InUse => ErrorCode::Conflict,
        K::NotFound | K::AlreadyExists | K::Io => ErrorCode::Internal,
    };
    EngineError::new(code, error.to_string())
}

/// Messages are sent in a header of limited size.
fn shortened(mut text: String) -> String {
    if text.len() > MAX_TEXT {
        text.truncate(creel_text::prefix(&text, MAX_TEXT).len());
        text.push_str("...");
    }
    text
}

impl From<EngineError> for crate::proto::StepError {
    fn from(error: EngineError) -> Self {
        Self {
            code: error.code.name().into(),
            message: shortened(error.text),
        }
    }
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
