//! Translates patterns for file names to regular expressions.

use std::iter::Peekable;
use std::str::Chars;

use regex::Regex;

use crate::error::{FilesError, Result};

/// Whether `**` matches any number of directories, as in .dockerignore, or is the same as `*`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DoubleStar {
    Directories,
    Names,
}

const WILDCARDS: [char; 3] = ['*', '?', '['];

/// Whether `name` contains a wildcard that is not escaped.
pub(crate) fn has_wildcards(name: &str) -> bool {
    let mut characters = name.chars();
    while let Some(character) = characters.next() {
        match character {
            '\\' => {
                characters.next();
            }
            other if WILDCARDS.contains(&other) => return true,
            _ => {}
        }
    }
    false
}

/// Whether `name` is the same as a pattern and as a file name.
pub(crate) fn is_literal(name: &str) -> bool {
    !name.contains('\\') && !name.contains(WILDCARDS)
}

/// Compiles a pattern in the syntax of Go's filepath.Match. It has to match the whole path.
pub(crate) fn compile(pattern: &str, double_star: DoubleStar) -> Result<Regex> {
    translate(pattern, double_star)
        .and_then(|expression| Regex::new(&expression).ok())
        .ok_or_else(|| FilesError::invalid(format!("syntax error in pattern \"{pattern}\"")))
}

fn translate(pattern: &str, double_star: DoubleStar) -> Option<String> {
    let mut out = String::from("(?s)^");
    let mut rest = pattern.chars().peekable();
    let mut at_start = true;
    while let Some(character) = rest.next() {
        match character {
            '*' if double_star == DoubleStar::Directories && rest.next_if_eq(&'*').is_some() => {
                let slash = rest.next_if_eq(&'/').is_some();
                // `**.txt` matches `a/b.txt`.
                let suffix = at_start && !slash && is_literal(&pattern[2..]);
                let any = suffix || rest.peek().is_none();
                out.push_str(if any { ".*" } else { "(?:.*/)?" });
            }
            '*' => out.push_str("[^/]*"),
            '?' => out.push_str("[^/]"),
            '[' => class(&mut rest, &mut out)?,
            '\\' => literal(rest.next()?, &mut out),
            other => literal(other, &mut out),
        }
        at_start = false;
    }
    out.push('$');
    Some(out)
}

fn literal(character: char, out: &mut String) {
    out.push_str(&format!("\\x{{{:x}}}", u32::from(character)));
}

/// `[a-z]` or `[^a-z]`, after the bracket. It never matches a slash.
fn class(rest: &mut Peekable<Chars<'_>>, out: &mut String) -> Option<()> {
    out.push('[');
    if rest.next_if_eq(&'^').is_some() {
        out.push_str("^/");
    }
    let mut is_empty = true;
    while is_empty || rest.next_if_eq(&']').is_none() {
        let first = class_character(rest)?;
        literal(first, out);
        if rest.next_if_eq(&'-').is_some() {
            out.push('-');
            literal(class_character(rest)?, out);
        }
        is_empty = false;
    }
    out.push(']');
    Some(())
}

fn class_character(rest: &mut Peekable<Chars<'_>>) -> Option<char> {
    match rest.next()? {
        '-' | ']' => None,
        '\\' => rest.next(),
        other => Some(other),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_match_as_in_go() {
        for (pattern, name, matches) in [
            ("*", "abc", true),
            ("*c", "abc", true),
            ("a*/b", "a/c/b", false),
            ("a?c", "aéc", true),
            ("a?c", "a/c", false),
            ("a[b-d]e", "ace", true),
            ("a[^b-d]e", "ace", false),
            ("a[^b]c", "a/c", false),
            ("arr[[]0].txt", "arr[0].txt", true),
            ("a\\*b", "a*b", true),
            ("a\\*b", "axb", false),
            ("a**b", "axyb", true),
            ("a.c", "abc", false),
            ("(a|b)+$", "a", false),
            ("a\nb*", "a\nb\n", true),
        ] {
            let regex = compile(pattern, DoubleStar::Names).unwrap();
            assert_eq!(regex.is_match(name), matches, "{pattern} {name}");
        }
        for bad in ["[", "[]a]", "[-]", "[a-]", "a[", "\\", "[z-a]", "[^]", "[\\"] {
            assert!(compile(bad, DoubleStar::Names).is_err(), "{bad}");
        }
    }

    #[test]
    fn double_stars_match_directories() {
        for (pattern, path, matches) in [
            ("**", "a/b", true),
            ("**/b", "b", true),
            ("**/b", "a/c/b", true),
            ("**/b", "ab", false),
            ("**.txt", "a/b.txt", true),
            ("a/**", "a/b/c", true),
            ("a/**", "ab", false),
            ("a/**/d", "a/d", true),
            ("a/**/d", "a/b/c/d", true),
            ("a/**/*.go", "a/b/c.go", true),
            ("**/*.go", "c.go", true),
        ] {
            let regex = compile(pattern, DoubleStar::Directories).unwrap();
            assert_eq!(regex.is_match(path), matches, "{pattern} {path}");
        }
    }

    #[test]
    fn escaped_wildcards_are_literals() {
        assert!(has_wildcards("a*") && has_wildcards("a[") && has_wildcards("\\\\?"));
        assert!(!has_wildcards("a\\*b") && !has_wildcards("abc") && !has_wildcards("a\\"));
    }
}
