use regex::Regex;

use crate::error::{FilesError, Result};
use crate::glob::{self, DoubleStar};
use crate::paths;

/// A list of patterns with the meaning that they have in .dockerignore: a pattern that matches a directory matches
/// everything in it, `**` matches any number of directories, `!` makes an exception, and the last match counts.
#[derive(Debug)]
pub struct Patterns {
    list: Vec<Pattern>,
    has_exceptions: bool,
}

#[derive(Debug)]
struct Pattern {
    regex: Regex,
    is_exception: bool,
    /// The leading directories without wildcards.
    literal: Vec<String>,
}

/// Which patterns match a directory, and therefore everything in it.
#[derive(Debug, Clone)]
pub(crate) struct Matched(Vec<bool>);

impl Patterns {
    /// Compiles patterns. Empty ones are ignored.
    pub fn new<T: AsRef<str>>(patterns: &[T]) -> Result<Self> {
        let mut list = Vec::new();
        for text in patterns.iter().map(|pattern| pattern.as_ref().trim()) {
            if text.is_empty() {
                continue;
            }
            let (is_exception, text) = match text.strip_prefix('!') {
                Some("") => return Err(FilesError::invalid("illegal exclusion pattern: \"!\"")),
                Some(text) => (true, text.trim()),
                None => (false, text),
            };
            let text = paths::clean(text);
            let directories = text.split('/').take_while(|part| glob::is_literal(part));
            list.push(Pattern {
                regex: glob::compile(&text, DoubleStar::Directories)?,
                is_exception,
                literal: directories.map(str::to_owned).collect(),
            });
        }
        Ok(Self {
            has_exceptions: list.iter().any(|pattern| pattern.is_exception),
            list,
        })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    pub(crate) fn has_exceptions(&self) -> bool {
        self.has_exceptions
    }

    /// The result for the directory that all paths are relative to.
    pub(crate) fn top(&self) -> Matched {
        Matched(vec![false; self.list.len()])
    }

    /// Whether the patterns match `path`, given the result for its directory.
    pub(crate) fn matches(&self, path: &str, directory: &Matched) -> (bool, Matched) {
        let mut is_matched = false;
        let mut results = self.top();
        for (index, pattern) in self.list.iter().enumerate() {
            // A pattern that could not change the result is not evaluated.
            let matches =
                directory.0[index] || (pattern.is_exception == is_matched && pattern.regex.is_match(path));
            if matches {
                is_matched = !pattern.is_exception;
                results.0[index] = true;
            }
        }
        (is_matched, results)
    }

    /// Whether the patterns may match something in the directory `path`, which they do not match themselves.
    pub(crate) fn may_match_in(&self, path: &str) -> bool {
        self.list.iter().any(|pattern| {
            let mut literal = pattern.literal.iter();
            path.split('/')
                .all(|part| literal.next().is_none_or(|expected| expected == part))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Matches a path as a walk does: from the top, directory by directory.
    fn matches(patterns: &[&str], path: &str) -> bool {
        let patterns = Patterns::new(patterns).unwrap();
        let mut result = (false, patterns.top());
        let ends = path.match_indices('/').map(|(end, _)| end).chain([path.len()]);
        for end in ends {
            result = patterns.matches(&path[..end], &result.1);
        }
        result.0
    }

    #[test]
    fn the_last_match_counts() {
        for (patterns, path, expected) in [
            (&["*.md", "!README.md"][..], "README.md", false),
            (&["*.md", "!README.md"], "a.md", true),
            (&["*.md", "!README.md", "README*"], "README.md", true),
            (&["!README.md", "*.md"], "README.md", true),
            (&["docs", "!docs/a"], "docs/a", false),
            (&["docs", "!docs/a"], "docs/a/b", false),
            (&["docs", "!docs/a"], "docs/b", true),
            (&["docs/"], "docs/a/b/c", true),
            (&["/docs"], "docs/a", true),
            (&["./docs//x/.."], "docs/a", true),
            (&["*/temp*"], "a/temporary", true),
            (&["*/temp*"], "a/b/temporary", false),
            (&["**", "!**/*.go"], "a/b.go", false),
            (&["**", "!**/*.go"], "a/b.c", true),
            (&[" a ", "", "! a"], "a", false),
            (&["a"], "ab", false),
        ] {
            assert_eq!(matches(patterns, path), expected, "{patterns:?} {path}");
        }
        assert!(Patterns::new(&["!"]).is_err());
        assert!(Patterns::new(&["a["]).is_err());
    }

    #[test]
    fn directories_that_cannot_contain_a_match_are_detected() {
        let patterns = Patterns::new(&["usr/lib/*.so"]).unwrap();
        for (path, expected) in [
            ("usr", true),
            ("usr/lib", true),
            ("usr/lib/x", true),
            ("usr/bin", false),
            ("etc", false),
        ] {
            assert_eq!(patterns.may_match_in(path), expected, "{path}");
        }
    }
}
