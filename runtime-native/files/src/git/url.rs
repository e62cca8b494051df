use std::sync::LazyLock;

use percent_encoding::percent_decode_str;
use regex::Regex;

use crate::error::{FilesError, Result};
use crate::paths;

/// The address of a repository, in the forms of BuildKit: `https://host/repository.git#reference:directory`,
/// `git://host/repository`, `ssh://user@host/repository`, `user@host:repository`, each with queries such as
/// `?ref=v1&subdir=docs`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct GitUrl {
    /// Without fragment and query.
    pub remote: String,
    /// Branch, tag or commit; empty: the default branch.
    pub reference: String,
    /// Relative to the repository; empty: all.
    pub subdirectory: String,
    /// The commit, or its beginning; empty: any.
    pub checksum: String,
    pub keep_git_dir: Option<bool>,
    pub submodules: Option<bool>,
    /// Files get the time of the commit.
    pub commit_time: bool,
    /// The commit in `checksum` is fetched, whatever the reference points to.
    pub fetch_by_commit: bool,
    /// `github.com/user/repository`, which could also be a local path. Only build contexts have this form.
    pub is_short: bool,
}

static SCP: LazyLock<Option<Regex>> =
    LazyLock::new(|| Regex::new(r"^[a-zA-Z0-9_-]+@[a-zA-Z0-9.-]+:[^?#]").ok());

/// Whether `ADD` treats a source as a git repository.
pub fn is_git_url(text: &str) -> bool {
    // An invalid query is an error of a git URL.
    GitUrl::parse(text).map_or(true, |url| url.is_some_and(|url| !url.is_short))
}

impl GitUrl {
    /// Parses an address. Returns None if it is no git URL, and an error if its query is invalid.
    pub fn parse(text: &str) -> Result<Option<Self>> {
        let (address, fragment) = text.split_once('#').unwrap_or((text, ""));
        let (address, query) = address.split_once('?').unwrap_or((address, ""));
        let is_short = address.starts_with("github.com/");
        let is_git = match address.split_once("://") {
            Some((scheme, rest)) => match scheme.to_ascii_lowercase().as_str() {
                "http" | "https" => address.ends_with(".git") && !rest.starts_with('/'),
                "ssh" | "git" => !rest.is_empty() && !rest.starts_with('/'),
                _ => false,
            },
            None => is_short || SCP.as_ref().is_some_and(|regex| regex.is_match(address)),
        };
        if !is_git || address.contains(char::is_control) {
            return Ok(None);
        }
        let fragment = percent_decode_str(fragment).decode_utf8_lossy();
        let (reference, subdirectory) = fragment.split_once(':').unwrap_or((&fragment, ""));
        let mut url = Self {
            remote: match is_short {
                true => format!("https://{address}"),
                false => address.to_owned(),
            },
            reference: reference.to_owned(),
            subdirectory: paths::clean(subdirectory),
            is_short,
            ..Self::default()
        };
        url.apply_query(query)?;
        Ok(Some(url))
    }

    fn apply_query(&mut self, query: &str) -> Result<()> {
        let mut names = Vec::new();
        let (mut has_tag, mut has_branch) = (false, false);
        for part in query.split('&').filter(|part| !part.is_empty()) {
            let (name, value) = part.split_once('=').unwrap_or((part, ""));
            let value = percent_decode_str(&value.replace('+', " "))
                .decode_utf8_lossy()
                .into_owned();
            if names.contains(&name) {
                return Err(FilesError::invalid(format!(
                    "query \"{name}\" has multiple values"
                )));
            }
            names.push(name);
            let is_flag = matches!(name, "submodules" | "keep-git-dir" | "fetch-by-commit");
            if value.is_empty() && !is_flag {
                return Err(FilesError::invalid(format!("query \"{name}\" has no value")));
            }
            match name {
                "ref" => self.set_reference(value)?,
                "tag" => {
                    has_tag = true;
                    self.set_reference(with_prefix("refs/tags/", value))?;
                }
                "branch" => {
                    has_branch = true;
                    self.set_reference(with_prefix("refs/heads/", value))?;
                }
                "subdir" => {
                    let value = paths::clean(&value);
                    if !self.subdirectory.is_empty() && self.subdirectory != value {
                        let text = format!("subdir conflicts: \"{}\" vs \"{value}\"", self.subdirectory);
                        return Err(FilesError::invalid(text));
                    }
                    self.subdirectory = value;
                }
                "checksum" | "commit" => self.checksum = value,
                "keep-git-dir" => self.keep_git_dir = Some(flag(name, &value)?),
                "submodules" => self.submodules = Some(flag(name, &value)?),
                "fetch-by-commit" => self.fetch_by_commit = flag(name, &value)?,
                "mtime" => match value.as_str() {
                    "commit" => self.commit_time = true,
                    "checkout" => self.commit_time = false,
                    _ => {
                        let text =
                            format!("invalid mtime value: \"{value}\" (must be \"checkout\" or \"commit\")");
                        return Err(FilesError::invalid(text));
                    }
                },
                _ => return Err(FilesError::invalid(format!("unexpected query \"{name}\""))),
            }
        }
        if has_tag && has_branch {
            return Err(FilesError::invalid("branch conflicts with tag"));
        }
        Ok(())
    }

    fn set_reference(&mut self, reference: String) -> Result<()> {
        if !self.reference.is_empty() && self.reference != reference {
            let text = format!("ref conflicts: \"{}\" vs \"{reference}\"", self.reference);
            return Err(FilesError::invalid(text));
        }
        self.reference = reference;
        Ok(())
    }
}

fn with_prefix(prefix: &str, name: String) -> String {
    match name.starts_with(prefix) {
        true => name,
        false => format!("{prefix}{name}"),
    }
}

/// Go's strconv.ParseBool; no value means true.
fn flag(name: &str, value: &str) -> Result<bool> {
    match value {
        "" | "1" | "t" | "T" | "true" | "TRUE" | "True" => Ok(true),
        "0" | "f" | "F" | "false" | "FALSE" | "False" => Ok(false),
        _ => Err(FilesError::invalid(format!("invalid {name} value: \"{value}\""))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn url_forms_are_parsed_like_in_buildkit() {
        let cases = [
            (
                "https://example.com/foo.git",
                "https://example.com/foo.git",
                "",
                "",
            ),
            (
                "https://example.com/foo.git#deadbeef",
                "https://example.com/foo.git",
                "deadbeef",
                "",
            ),
            (
                "https://example.com/foo.git#release/1.2",
                "https://example.com/foo.git",
                "release/1.2",
                "",
            ),
            (
                "https://h/bar.git#baz/qux:quux/quuz",
                "https://h/bar.git",
                "baz/qux",
                "quux/quuz",
            ),
            ("https://h/x.git#:/my/../dir/", "https://h/x.git", "", "dir"),
            ("https://a:b@h/x.git", "https://a:b@h/x.git", "", ""),
            ("HTTP://h/x.git", "HTTP://h/x.git", "", ""),
            ("git://example.com/foo", "git://example.com/foo", "", ""),
            ("ssh://git@h:22/x#v1", "ssh://git@h:22/x", "v1", ""),
            (
                "git@github.com:moby/buildkit",
                "git@github.com:moby/buildkit",
                "",
                "",
            ),
            ("git@h:x.git?subdir=/sub#v1.0.0", "git@h:x.git", "v1.0.0", "sub"),
            (
                "github.com/moby/buildkit#master",
                "https://github.com/moby/buildkit",
                "master",
                "",
            ),
            (
                "https://h/x.git?ref=v1.0.0&subdir=/sub",
                "https://h/x.git",
                "v1.0.0",
                "sub",
            ),
            (
                "https://h/x.git?tag=v1.0.0",
                "https://h/x.git",
                "refs/tags/v1.0.0",
                "",
            ),
            (
                "https://h/x.git?branch=v1%2e0",
                "https://h/x.git",
                "refs/heads/v1.0",
                "",
            ),
        ];
        for (text, remote, reference, subdirectory) in cases {
            let url = GitUrl::parse(text).unwrap().unwrap();
            let found = (
                url.remote.as_str(),
                url.reference.as_str(),
                url.subdirectory.as_str(),
            );
            assert_eq!(found, (remote, reference, subdirectory), "{text}");
            assert_eq!(is_git_url(text), !text.starts_with("github.com/"), "{text}");
        }
        let url = GitUrl::parse(
            "https://h/x.git?keep-git-dir&submodules=false&commit=ab&mtime=commit&fetch-by-commit=1",
        );
        let url = url.unwrap().unwrap();
        assert_eq!(
            (url.keep_git_dir, url.submodules, url.checksum.as_str()),
            (Some(true), Some(false), "ab")
        );
        assert!(url.commit_time && url.fetch_by_commit);
    }

    #[test]
    fn other_sources_are_not_git_urls() {
        for text in [
            "https://example.com/",
            "https://example.com/foo",
            "https://example.com/foo.git/",
            "https://example.com/foo.git.bar",
            "http://github.com/docker/docker.git:#branch",
            "custom.xyz/moby/buildkit.git",
            "./.git",
            ".git",
            "",
            "a.txt",
            "file:///srv/repository.git",
            "ext::sh -c id",
            "http:///x.git",
            "git@host",
            "git@host/foo.git",
            "bad:user@host:foo.git",
        ] {
            assert_eq!(GitUrl::parse(text).unwrap(), None, "{text}");
            assert!(!is_git_url(text), "{text}");
        }
    }

    #[test]
    fn invalid_queries_are_errors() {
        for (query, text) in [
            ("ref=v1#v2", "ref conflicts: \"v2\" vs \"v1\""),
            ("ref=v1&tag=v2", "ref conflicts"),
            ("tag=v1&branch=v1", "ref conflicts"),
            ("subdir=a#:b", "subdir conflicts"),
            ("mtime=now", "invalid mtime value"),
            ("submodules=x", "invalid submodules value"),
            ("ref=", "query \"ref\" has no value"),
            ("commit=a&commit=b", "has multiple values"),
            ("invalid=123", "unexpected query \"invalid\""),
        ] {
            let error = GitUrl::parse(&format!("https://h/x.git?{query}")).unwrap_err();
            assert!(error.to_string().contains(text), "{query}: {error}");
        }
    }
}
