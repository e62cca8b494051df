//! Compares parsers with the Go libraries that BuildKit uses, on seeded random input.

use creel_distribution::registry::is_direct;
use creel_fuzz::Rng;
use creel_fuzz::reference::{compare, joined, json};
use creel_image::Reference;

use crate::GitUrl;
use crate::mode::ModeChange;
use crate::patterns::Patterns;

#[test]
#[ignore = "needs Go"]
fn patterns_match_like_patternmatcher() {
    let names = ["a", "b", "ab", "a.c", ".a"];
    let parts = [
        "a", "b", "a.c", "*", "**", "?", "a*", "*.c", "[ab]", "[^a]", "[a-c]b", "a\\.c",
    ];
    let generate = |rng: &mut Rng| {
        let mut text = joined(rng, &names, "/", 4);
        for _ in 0..3 {
            text += *rng.pick(&["\n", "\n./", "\n!"]);
            text += &joined(rng, &parts, "/", 3);
        }
        text
    };
    compare("dockerignore", generate, |text| {
        let lines: Vec<_> = text.lines().collect();
        let patterns = Patterns::new(&lines[1..]).ok()?;
        let mut result = (false, patterns.top());
        for (end, _) in format!("{}/", lines[0]).match_indices('/') {
            result = patterns.matches(&lines[0][..end], &result.1);
        }
        Some(result.0.into())
    });
}

#[test]
#[ignore = "needs Go"]
fn symbolic_modes_apply_like_in_buildkit() {
    let clause = |rng: &mut Rng| {
        let who = joined(rng, &["u", "g", "o", "a"], "", 2);
        who + *rng.pick(&["+", "-", "="]) + *rng.pick(&["r", "w", "x", "rw", "rX", "rwx", "u", "g", ""])
    };
    let generate = |rng: &mut Rng| format!("{:o} {},{}", rng.below(0o1000), clause(rng), clause(rng));
    compare("chmod", generate, |text| {
        let (old, change) = text.split_once(' ')?;
        let old = u32::from_str_radix(old, 8).ok()?;
        Some(ModeChange::parse(change).ok()?.apply(old, false).into())
    });
}

#[test]
#[ignore = "needs Go"]
fn image_names_are_read_like_in_docker() {
    let parts = [
        "a",
        "b1",
        "B",
        "/",
        "/",
        ".",
        "-",
        "/a_",
        ":",
        ":5000",
        "docker.io/",
        "library/",
        "localhost",
    ];
    compare(
        "image",
        |rng| joined(rng, &parts, "", 6),
        |text| Some(Reference::parse(text).ok()?.with_default_tag().to_string().into()),
    );
}

#[test]
#[ignore = "needs Go"]
fn git_urls_are_read_like_in_buildkit() {
    let parts: [&[&str]; 4] = [
        &[
            "https://a.test/",
            "http://u@a.test:81/",
            "git://a.test/",
            "ssh://u@a.test/",
            "git@a.test:",
        ],
        &["r.git", "o/r.git", "r"],
        &[
            "",
            "",
            "?ref=v1",
            "?tag=v1&subdir=d",
            "?branch=b/c",
            "?checksum=abc",
        ],
        &["", "#", "#v1", "#b/c:d/e", "#:d"],
    ];
    compare(
        "git-url",
        |rng| parts.map(|choices| *rng.pick(choices)).concat(),
        |text| {
            let url = GitUrl::parse(text).ok()??;
            Some(json!([url.remote, url.reference, url.subdirectory, url.checksum]))
        },
    );
}

#[test]
#[ignore = "needs Go"]
fn no_proxy_is_read_like_in_go() {
    let hosts = [
        "a.test",
        "b.a.test",
        "ba.test",
        "a.test:5000",
        "192.0.2.1",
        "192.0.2.1:5000",
        "[2001:db8::1]:443",
    ];
    let patterns = [
        "",
        "*",
        ".a.test",
        "*.a.test",
        " A.TEST ",
        "a.test:443",
        "192.0.2.0/24",
        "2001:db8::/32",
        "2001:db8::1",
    ];
    let entries = [&hosts[..], &patterns].concat();
    let generate = |rng: &mut Rng| format!("{} {}", rng.pick(&hosts), joined(rng, &entries, ",", 3));
    compare("no-proxy", generate, |text| {
        let (host, exceptions) = text.split_once(' ')?;
        Some(is_direct(&format!("https://{host}/").parse().ok()?, exceptions).into())
    });
}
