use std::io;
use std::path::Path;

/// Why a container could not be created or run.
#[derive(Debug, thiserror::Error)]
pub enum RuntimeError {
    /// The request is invalid.
    #[error("{0}")]
    Invalid(String),
    /// The command does not exist in the container. Docker's exit code is 127.
    #[error("unable to start container process: {0}")]
    CommandNotFound(String),
    /// The command exists but cannot be executed. Docker's exit code is 126.
    #[error("unable to start container process: {0}")]
    CommandNotExecutable(String),
    /// The container is not in a state that allows this.
    #[error("{0}")]
    State(String),
    /// A system call failed.
    #[error("{what}: {source}")]
    Io {
        /// What was being done, with the name of the object.
        what: String,
        /// The system's error.
        source: io::Error,
    },
    /// The runtime failed.
    #[error("{0}")]
    Failed(String),
}

impl RuntimeError {
    /// An I/O error, with the operation and the path.
    pub fn io(what: &str, path: &Path, source: io::Error) -> Self {
        Self::Io {
            what: format!("{what} {}", path.display()),
            source,
        }
    }

    /// Docker's exit code for a command that could not be started.
    pub fn exit_code(&self) -> Option<i32> {
        match self {
            Self::CommandNotFound(_) => Some(127),
            Self::CommandNotExecutable(_) => Some(126),
            _ => None,
        }
    }
}

/// Removes Rust's error numbers: `no such file or directory` instead of `No such file or directory (os error 2)`.
pub fn in_plain_words(text: String) -> String {
    const ERROR_MARK: &str = " (os error ";
    let mut plain = String::new();
    let mut rest = text.as_str();
    while let Some((before, after)) = rest.split_once(ERROR_MARK) {
        let answer = after.split_once(')').and_then(|(number, after)| {
            let said = io::Error::from_raw_os_error(number.parse().ok()?).to_string();
            let words = said.split(ERROR_MARK).next()?;
            Some((before.strip_suffix(words)?, words.to_owned(), after))
        });
        match answer {
            Some((before, words, after)) => {
                let (first, others) = words.split_at(1);
                plain += &format!("{before}{}{others}", first.to_lowercase());
                rest = after;
            }
            None => {
                plain += &format!("{before}{ERROR_MARK}");
                rest = after;
            }
        }
    }
    plain + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn os_errors_are_formatted_without_the_errno_suffix() {
        let missing = io::Error::from_raw_os_error(libc::ENOENT);
        let error = RuntimeError::io("open", Path::new("/a"), missing).to_string();
        assert_eq!(
            in_plain_words(format!("{error}; {}", io::Error::from_raw_os_error(libc::EIO))),
            "open /a: no such file or directory; input/output error"
        );
        for other in ["", "Nothing", "a (os error x) b", "a (os error 2)", "(os error 2"] {
            assert_eq!(in_plain_words(other.to_owned()), other);
        }
    }
}
