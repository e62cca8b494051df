//! What to do after a failure that is not returned: try again later, or log it.

use std::time::Duration;
use std::{fmt::Display, fs, io, path::Path};

/// Delays that double, up to a maximum.
pub struct Backoff {
    first: Duration,
    max: Duration,
    next: Duration,
}

impl Backoff {
    pub const fn new(first: Duration, max: Duration) -> Self {
        let next = first;
        Self { first, max, next }
    }

    /// The delay before the next attempt.
    pub fn next_delay(&mut self) -> Duration {
        let delay = self.next.min(self.max);
        self.next = delay.saturating_mul(2);
        delay
    }

    /// Begins with the first delay again.
    pub fn reset(&mut self) {
        self.next = self.first;
    }
}

/// For the result of a step that the caller can do without.
pub trait OrWarn {
    /// Logs an error as "cannot `action`".
    fn or_warn(self, action: impl Display);
}

impl<T, E: Display> OrWarn for Result<T, E> {
    fn or_warn(self, action: impl Display) {
        if let Err(error) = self {
            tracing::warn!(%error, "cannot {action}");
        }
    }
}

/// Removes a file that nothing needs, if it exists.
pub fn remove_leftover(path: impl AsRef<Path>) {
    match fs::remove_file(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        removed => removed.or_warn(format_args!("remove {}", path.as_ref().display())),
    }
}
