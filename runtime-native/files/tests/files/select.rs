use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;

use creel_files::{ErrorKind, Selection, select};

use crate::support::{Fixture, selection};

fn names(fixture: &Fixture, paths: &[&str]) -> Vec<String> {
    let selected = select(&fixture.source(""), &selection(paths)).unwrap();
    selected
        .iter()
        .map(|file| file.path.display().to_string())
        .collect()
}

#[test]
fn wildcards_match_within_one_directory() {
    let fixture = Fixture::new(&[
        "a.c",
        "b.c",
        "sub/c.c",
        "sub/deep/d.c",
        "x/y/z",
        "x/yy/z",
        "link->sub",
    ]);
    assert_eq!(names(&fixture, &["*.c"]), ["a.c", "b.c"]);
    assert_eq!(names(&fixture, &["/b.c", "./a.c"]), ["b.c", "a.c"]);
    assert_eq!(names(&fixture, &["*/*.c"]), ["sub/c.c"]);
    assert_eq!(names(&fixture, &["link/*.c"]), ["link/c.c"]);
    assert_eq!(names(&fixture, &["x/*/z"]), ["x/y/z", "x/yy/z"]);
    assert_eq!(names(&fixture, &["x/?/z", "x/[!a-x]*"]), ["x/y/z"]);
    assert_eq!(names(&fixture, &["x/[^a-x]*"]), ["x/y", "x/yy"]);
    assert_eq!(names(&fixture, &["none*"]), [""; 0]);
    assert_eq!(names(&fixture, &["."]), [""]);
}

#[test]
fn a_missing_path_is_an_error_with_buildkits_text() {
    let fixture = Fixture::new(&["a", "dangling->none", "file", "dir/link->missing"]);
    for (path, text) in [
        ("x", "\"/x\": not found"),
        ("./a/../b/c/", "\"/b/c\": not found"),
        ("dangling", "\"/dangling\": not found"),
        ("dang*", "\"/dangling\": not found"),
        ("file/x", "\"/file/x\": not found"),
        ("none/*.c", "\"/none\": not found"),
    ] {
        let error = select(&fixture.source(""), &selection(&[path])).err().unwrap();
        assert_eq!(
            (error.kind(), error.to_string().as_str()),
            (ErrorKind::NotFound, text)
        );
    }
    let error = select(&fixture.source(""), &selection(&["a["])).err().unwrap();
    assert_eq!(error.to_string(), "syntax error in pattern \"a[\"");
}

#[test]
fn symlinks_do_not_escape_the_root() {
    let fixture = Fixture::new(&["up->../target", "abs->/etc", "host->/etc/passwd"]).with_target(&["secret"]);
    for path in [
        "up/secret",
        "abs/passwd",
        "host",
        "../target/secret",
        "up/*",
        "abs/*",
    ] {
        let error = select(&fixture.source(""), &selection(&[path])).err().unwrap();
        assert_eq!(error.kind(), ErrorKind::NotFound, "{path}");
    }
}

#[test]
fn names_need_not_be_utf8() {
    let fixture = Fixture::new(&[]);
    let name = OsStr::from_bytes(b"a\xff.txt");
    std::fs::write(fixture.source("").join(name), "x").unwrap();
    let selected = select(&fixture.source(""), &selection(&["a?.txt"])).unwrap();
    assert_eq!(selected[0].path.as_os_str(), name);
    fixture.copy(&["*"], "/dir/").unwrap();
    assert!(fixture.target("dir").join(name).exists());
    fixture.copy(&["."], "/").unwrap();
    assert!(fixture.target("").join(name).exists());
}

#[test]
fn parents_follow_no_links_and_must_exist() {
    let fixture = Fixture::new(&["a/b/c", "link->a"]);
    let with_parents = |path: &str| {
        let selection = Selection {
            parents: true,
            ..selection(&[path])
        };
        select(&fixture.source(""), &selection).map(|found| found.len())
    };
    assert_eq!(with_parents("a/b/c").unwrap(), 1);
    assert_eq!(with_parents("link/./b").unwrap(), 1);
    let error = with_parents("a/x/c").unwrap_err();
    assert_eq!(error.to_string(), "\"/a/x/c\": not found");
    assert!(
        with_parents("link/b/c")
            .unwrap_err()
            .to_string()
            .contains("symbolic link")
    );
}

#[test]
fn random_patterns_do_not_panic() {
    let fixture = Fixture::new(&["a/b/c.txt", "[x]", "a-b", "ä"]);
    creel_fuzz::run(&[1, 2, 3], |rng| {
        let mut pattern = b"a/[^b-c]*/?\\*/**/./!x.txt".to_vec();
        creel_fuzz::bytes(rng, &mut pattern);
        let pattern = String::from_utf8_lossy(&pattern).into_owned();
        let selection = Selection {
            paths: vec![pattern.clone()],
            exclude: vec![pattern],
            parents: rng.once_in(2),
        };
        let _ = select(&fixture.source(""), &selection);
    });
}
