//! The files of image builds: selects, checksums, copies and fetches them, as `COPY` and `ADD` need it.
//!
//! Calls on files block, and callers on an async runtime use a blocking thread. Only [`fetch_url`] and [`fetch_git`] are async.

mod checksum;
mod content_cache;
mod contents;
mod context;
mod copy;
mod error;
mod extract;
mod git;
mod glob;
mod mode;
mod owner;
mod parallel;
mod paths;
mod patterns;
#[cfg(test)]
mod reference_tests;
mod root;
mod selection;
mod target;
mod thread;
mod times;
mod url;
mod walk;
mod write;

pub use checksum::{Checksum, checksum};
pub use content_cache::ContentCache;
pub use context::unpack_context;
pub use copy::{CopyOptions, copy};
pub use error::{ErrorKind, FilesError, Result};
pub use git::{GitAuth, GitCheckout, GitOutput, GitRequest, GitUrl, fetch_git, is_git_url};
pub use patterns::Patterns;
pub use selection::{Selected, Selection, select};
pub use times::clamp_times;
pub use url::{FetchedFile, UrlRequest, fetch_url};
pub use write::{InlineFile, make_directory, write_inline_file};
