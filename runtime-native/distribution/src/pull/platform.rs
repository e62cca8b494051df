//! Selects the manifest of an index for a platform.

use creel_image::{host_amd64_level, host_architecture};

use crate::error::{Error, Result};
use crate::registry::{IndexEntry, Platform};

/// A platform and others that it can run, best first.
#[derive(Debug)]
pub struct Wanted {
    list: Vec<Platform>,
}

impl Wanted {
    /// What this machine can run, from the highest level of its processor down.
    pub fn host() -> Self {
        Self::machine("linux", host_architecture(), host_amd64_level())
    }

    /// Parses `os/arch[/variant]`, `os` or `arch`; empty means this machine.
    pub(crate) fn parse(text: &str) -> Result<Self> {
        Self::parse_on(text, host_architecture(), host_amd64_level())
    }

    fn parse_on(text: &str, host: &str, amd64_level: u32) -> Result<Self> {
        let bad = || {
            Error::invalid(format!(
                "\"{text}\" is an invalid platform: use os/architecture, such as linux/arm64"
            ))
        };
        let parts: Vec<&str> = match text {
            "" => Vec::new(),
            text => text.split('/').collect(),
        };
        let valid = |part: &&str| {
            !part.is_empty()
                && part
                    .bytes()
                    .all(|b| b.is_ascii_alphanumeric() || matches!(b, b'_' | b'-' | b'.'))
        };
        if !parts.iter().all(valid) {
            return Err(bad());
        }
        Ok(match parts[..] {
            [] => Self::machine("linux", host, amd64_level),
            [os @ ("linux" | "windows" | "darwin" | "freebsd")] => Self::machine(os, host, amd64_level),
            [architecture] => Self::any_level("linux", architecture, amd64_level),
            [os, architecture] => Self::any_level(os, architecture, amd64_level),
            [os, architecture, variant] => Self::new(os, architecture, variant),
            _ => return Err(bad()),
        })
    }

    fn machine(os: &str, architecture: &str, amd64_level: u32) -> Self {
        match architecture {
            "amd64" => Self::new(os, architecture, &format!("v{amd64_level}")),
            _ => Self::new(os, architecture, ""),
        }
    }

    /// For a platform without a level, as builds name it: the lowest one, which the most nodes can run, up to this
    /// machine's.
    fn any_level(os: &str, architecture: &str, amd64_level: u32) -> Self {
        let mut wanted = Self::new(os, architecture, "");
        if wanted.list[0].architecture == "amd64" {
            let higher = (2..=amd64_level).map(|level| normal(os, "amd64", &format!("v{level}")));
            wanted.list.splice(1..1, higher);
        }
        wanted
    }

    fn new(os: &str, architecture: &str, variant: &str) -> Self {
        let first = normal(os, architecture, variant);
        let level = |variant: &str| variant.strip_prefix('v').and_then(|v| v.parse::<u32>().ok());
        let mut list = vec![first.clone()];
        let mut add = |architecture: &str, variant: String| {
            let next = normal(os, architecture, &variant);
            if !list.contains(&next) {
                list.push(next);
            }
        };
        match first.architecture.as_str() {
            "amd64" => {
                for lower in (1..level(&first.variant).unwrap_or(1)).rev().take(8) {
                    add("amd64", format!("v{lower}"));
                }
                add("386", String::new());
            }
            "arm" => {
                for lower in (5..level(&first.variant).unwrap_or(7)).rev().take(8) {
                    add("arm", format!("v{lower}"));
                }
            }
            "arm64" => {
                for lower in (5..=8).rev() {
                    add("arm", format!("v{lower}"));
                }
            }
            _ => {}
        }
        Self { list }
    }

    /// How well a platform matches: 0 is best, none means not at all.
    pub(crate) fn rank(&self, platform: &Platform) -> Option<usize> {
        let platform = normal(&platform.os, &platform.architecture, &platform.variant);
        self.list.iter().position(|wanted| {
            (&wanted.os, &wanted.architecture, &wanted.variant)
                == (&platform.os, &platform.architecture, &platform.variant)
        })
    }

    /// The best match in an index, and then the other matches of its architecture. An entry without a platform is only
    /// used if it is the only one.
    pub fn choices<'a>(&self, entries: &'a [IndexEntry]) -> Vec<&'a IndexEntry> {
        let rank = |entry: &IndexEntry| match &entry.platform {
            Some(platform) => self.rank(platform),
            None => (entries.len() == 1).then_some(0),
        };
        let mut ranked: Vec<_> = entries
            .iter()
            .filter_map(|entry| Some((rank(entry)?, entry)))
            .collect();
        ranked.sort_by_key(|(rank, _)| *rank);
        ranked.dedup_by_key(|(rank, _)| *rank);
        let architecture = |rank: usize| &self.list[rank].architecture;
        ranked
            .iter()
            .filter(|(rank, _)| architecture(*rank) == architecture(ranked[0].0))
            .map(|(_, entry)| *entry)
            .collect()
    }

    /// The error for an index without a match.
    pub(crate) fn no_match(&self) -> Error {
        Error::not_found(format!(
            "no matching manifest for {self} in the manifest list entries"
        ))
    }
}

impl std::fmt::Display for Wanted {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Platform {
            os,
            architecture,
            variant,
            ..
        } = &self.list[0];
        write!(f, "{os}/{architecture}")?;
        match variant.as_str() {
            "" => Ok(()),
            variant => write!(f, "/{variant}"),
        }
    }
}

/// The normalized form of a platform.
fn normal(os: &str, architecture: &str, variant: &str) -> Platform {
    let lower = |text: &str| text.to_ascii_lowercase();
    let (mut architecture, mut variant) = (lower(architecture), lower(variant));
    let (name, implied) = match architecture.as_str() {
        "x86_64" | "x86-64" => ("amd64", ""),
        "aarch64" => ("arm64", ""),
        "i386" | "i686" | "x86" => ("386", ""),
        "armhf" => ("arm", "v7"),
        "armel" => ("arm", "v6"),
        other => (other, ""),
    };
    if variant.is_empty() {
        implied.clone_into(&mut variant);
    }
    architecture = name.to_owned();
    if variant.bytes().all(|b| b.is_ascii_digit()) && !variant.is_empty() {
        variant.insert(0, 'v');
    }
    match (architecture.as_str(), variant.as_str()) {
        ("amd64", "v1") | ("arm64", "v8") | ("386", _) => variant.clear(),
        ("arm", "") => "v7".clone_into(&mut variant),
        _ => {}
    }
    Platform {
        os: lower(os),
        architecture,
        variant,
        os_version: String::new(),
    }
}

#[cfg(test)]
mod tests {
    use creel_image::Descriptor;
    use creel_storage::Digest;

    use super::*;

    fn index(platforms: &[&str]) -> Vec<IndexEntry> {
        let entry = |text: &&str| {
            let mut parts = text.split('/').map(str::to_owned);
            let mut next = || parts.next().unwrap_or_default();
            IndexEntry {
                descriptor: Descriptor {
                    media_type: String::new(),
                    digest: Digest::of(text.as_bytes()),
                    size: 1,
                },
                platform: Some(Platform {
                    os: next(),
                    architecture: next(),
                    variant: next(),
                    os_version: String::new(),
                }),
            }
        };
        platforms.iter().map(entry).collect()
    }

    #[test]
    fn the_best_platform_is_chosen() {
        for (wanted, there, chosen) in [
            ("linux/amd64", &["linux/386", "linux/amd64"][..], "linux/amd64"),
            ("linux/amd64", &["linux/arm64/v8", "linux/386"], "linux/386"),
            (
                "linux/amd64/v3",
                &["linux/amd64", "linux/amd64/v2", "linux/amd64/v4"],
                "linux/amd64/v2",
            ),
            (
                "linux/arm64",
                &["linux/arm/v7", "linux/arm64/v8"],
                "linux/arm64/v8",
            ),
            ("aarch64", &["linux/amd64", "linux/arm64"], "linux/arm64"),
            ("linux/arm/v6", &["linux/arm/v7", "linux/arm/v5"], "linux/arm/v5"),
            ("linux/arm", &["linux/arm/v5", "linux/arm/v7"], "linux/arm/v7"),
            ("linux/s390x", &["linux/amd64", "linux/s390x"], "linux/s390x"),
        ] {
            let entries = index(there);
            let found = Wanted::parse(wanted).unwrap().choices(&entries)[0];
            assert_eq!(
                found.descriptor.digest,
                Digest::of(chosen.as_bytes()),
                "{wanted} of {there:?}"
            );
        }
    }

    #[test]
    fn levels_follow_the_processor() {
        let all = [
            "linux/386",
            "linux/amd64/v4",
            "linux/amd64",
            "linux/amd64/v3",
            "linux/amd64/v2",
        ];
        let [old, v4, v1, v3, v2] = all;
        for (wanted, level, there, chosen) in [
            ("", 3, &all[..], &[v3, v2, v1][..]),
            ("linux", 2, &all, &[v2, v1]),
            ("", 1, &all, &[v1]),
            ("", 1, &[v2], &[]),
            ("", 3, &[v4, old], &[old]),
            ("linux/amd64", 3, &all, &[v1, v2, v3]),
            ("linux/amd64", 3, &[old, v2], &[v2]),
            ("linux/amd64", 1, &[v2], &[]),
            ("linux/amd64/v1", 3, &[v2], &[]),
            ("linux/amd64/v4", 1, &[v4], &[v4]),
        ] {
            let entries = index(there);
            let found = Wanted::parse_on(wanted, "amd64", level)
                .unwrap()
                .choices(&entries);
            let found: Vec<_> = found
                .iter()
                .map(|entry| entry.descriptor.digest.clone())
                .collect();
            let chosen: Vec<_> = chosen.iter().map(|name| Digest::of(name.as_bytes())).collect();
            assert_eq!(found, chosen, "{wanted:?} on level {level}, of {there:?}");
        }
    }

    #[test]
    fn unmatched_and_malformed_platforms_are_rejected() {
        let wanted = Wanted::parse("linux/amd64").unwrap();
        assert!(
            wanted
                .choices(&index(&["windows/amd64", "linux/arm64"]))
                .is_empty()
        );
        let error = wanted.no_match();
        assert_eq!(
            error.to_string(),
            "no matching manifest for linux/amd64 in the manifest list entries"
        );
        for bad in ["linux/", "/", "linux/a/b/c", "linux/a b", "\u{e9}"] {
            assert!(Wanted::parse(bad).is_err(), "{bad}");
        }
    }
}
