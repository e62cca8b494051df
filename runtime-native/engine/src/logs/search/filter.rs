//! Which lines a search wants, apart from their time.

use regex::bytes::{Regex, RegexBuilder};

use crate::error::{EngineError, Result};
use crate::logs::lines::Line;
use crate::proto::SearchLogsRequest;

const MAX_PATTERN: usize = 1000;

/// The streams and the pattern of a search.
pub struct Filter {
    stdout: bool,
    stderr: bool,
    pattern: Option<Regex>,
    /// Whether a match in a line is one in a text of many lines too.
    fits_blocks: bool,
}

impl Filter {
    /// Refuses a pattern that cannot be compiled.
    pub fn new(request: &SearchLogsRequest) -> Result<Self> {
        let text = &request.pattern;
        // These can mean the beginning or the end of the whole text.
        let anchors = ["\\A", "\\z", "(?"];
        let rest = text.replace("(?i)", "").replace("(?:", "");
        Ok(Self {
            stdout: request.stdout,
            stderr: request.stderr,
            pattern: (!text.is_empty()).then(|| compile(text)).transpose()?,
            fits_blocks: !anchors.iter().any(|anchor| rest.contains(anchor)),
        })
    }

    /// Whether every line is wanted.
    pub fn matches_all(&self) -> bool {
        self.stdout && self.stderr && self.pattern.is_none()
    }

    /// False if no line of this text is wanted. One search of all is faster than one of each line.
    pub fn may_match(&self, lines: &[u8]) -> bool {
        !self.fits_blocks
            || self
                .pattern
                .as_ref()
                .is_none_or(|pattern| pattern.is_match(lines))
    }

    /// Whether the line is wanted.
    pub fn takes(&self, line: &Line) -> bool {
        let text = line.text.strip_suffix(b"\n").unwrap_or(line.text);
        let text = text.strip_suffix(b"\r").unwrap_or(text);
        (if line.stderr { self.stderr } else { self.stdout })
            && self.pattern.as_ref().is_none_or(|pattern| pattern.is_match(text))
    }
}

fn compile(text: &str) -> Result<Regex> {
    if text.chars().count() > MAX_PATTERN {
        let text = format!("invalid pattern: it is longer than {MAX_PATTERN} characters");
        return Err(EngineError::invalid(text));
    }
    let compiled = RegexBuilder::new(text).multi_line(true).crlf(true).build();
    compiled.map_err(|error| {
        let cause = match &error {
            // The lines before the last one show the pattern.
            regex::Error::Syntax(lines) => lines.lines().last().unwrap_or_default(),
            _ => "it is too complex",
        };
        let cause = cause.trim_start_matches("error: ");
        EngineError::invalid(format!("invalid pattern '{text}': {cause}"))
    })
}
