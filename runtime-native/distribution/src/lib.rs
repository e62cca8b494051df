//! Pulls and pushes images.
//!
//! [`Puller`] and [`Pusher`] transfer whole images between registries and the image store. [`registry`] is a client
//! of the OCI distribution specification: it transfers manifests and blobs and does not depend on the store.

mod blob_locations;
mod error;
mod progress;
mod pull;
mod push;
pub mod registry;
mod thread;

pub use blob_locations::BlobLocations;
pub use error::{Error, Result};
pub use progress::{Line, Progress};
pub use pull::{PullRequest, Pulled, Puller, Wanted};
pub use push::{PushRequest, Pushed, Pusher};
