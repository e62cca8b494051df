//! Calls what a BuildKit client serves on its session: directories, secrets, registry credentials, ssh agents, and the
//! places for a build's output.
//!
//! The entry point is [`Session::connect`]. On the session's connection the client is the gRPC server.

mod auth;
mod connection;
mod error;
mod file_mode;
mod metadata;
mod policy;
mod receive;
mod secrets;
mod send;
mod session;
mod ssh;
mod upload;
mod xattrs;

pub use auth::Credentials;
pub use error::{ErrorKind, Result, SessionError};
pub use receive::{ReceiveOptions, Received};
pub use send::{SendOptions, Sent};
pub use session::Session;
pub use ssh::{SocketOwner, SshAgent, SshSocket};
pub use upload::Upload;

/// The messages of proto/.
pub(crate) mod proto {
    pub(crate) mod filesync {
        include!(concat!(env!("OUT_DIR"), "/moby.filesync.v1.rs"));
    }
    pub(crate) mod health {
        include!(concat!(env!("OUT_DIR"), "/grpc.health.v1.rs"));
    }
    pub(crate) mod policy {
        include!(concat!(
            env!("OUT_DIR"),
            "/moby.buildkit.v1.sourcepolicy.policysession.rs"
        ));
    }
    pub(crate) mod secrets {
        include!(concat!(env!("OUT_DIR"), "/moby.buildkit.secrets.v1.rs"));
    }
    pub(crate) mod ssh {
        include!(concat!(env!("OUT_DIR"), "/moby.sshforward.v1.rs"));
    }
    pub(crate) mod upload {
        include!(concat!(env!("OUT_DIR"), "/moby.upload.v1.rs"));
    }
}
