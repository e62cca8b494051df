use std::fs;
use std::os::unix::fs::MetadataExt;

use creel_files::{InlineFile, clamp_times, make_directory, write_inline_file};

use crate::support::{Fixture, mode, owner};

#[test]
fn directories_are_created_with_their_parents() {
    let fixture =
        Fixture::new(&[]).with_target(&["etc/passwd=app:x:7:8::/:\n", "old/", "link->/old", "file"]);
    let target = fixture.target("");
    make_directory(&target, "/old/a/b", Some("app"), 0o750).unwrap();
    make_directory(&target, "/link/c", Some("unknown"), 0o755).unwrap();
    make_directory(&target, "/old", Some("app"), 0o700).unwrap();
    make_directory(&target, "/", None, 0o700).unwrap();
    for (path, expected) in [
        ("old", (0, 0)),
        ("old/a", (7, 8)),
        ("old/a/b", (7, 8)),
        ("old/c", (0, 0)),
    ] {
        assert_eq!(owner(&fixture.target(path)), expected, "{path}");
    }
    assert_eq!(
        (mode(&fixture.target("old/a")), mode(&fixture.target("old"))),
        (0o750, 0o755)
    );
    assert!(make_directory(&target, "/file/x", None, 0o755).is_err());
    let error = make_directory(&target, &"/d".repeat(2000), None, 0o755).unwrap_err();
    assert!(error.to_string().contains("nested more than 512 deep"), "{error}");
}

#[test]
fn inline_files_go_to_a_path_or_a_directory() {
    let fixture = Fixture::new(&[]).with_target(&["dir/", "out->../../escaped", "old=old", "dir/EOF->/old"]);
    let write = |path: &str| {
        let file = InlineFile {
            path: path.to_owned(),
            name: "EOF".to_owned(),
            data: b"text".to_vec(),
            ..InlineFile::default()
        };
        write_inline_file(&fixture.target(""), &file)
    };
    for path in ["/a", "/b/", "/dir", "/old", "/out"] {
        write(path).unwrap();
    }
    let expected = [
        "a=text",
        "b/EOF=text",
        "dir/EOF=text",
        "escaped=text",
        "old=text",
        "out->../../escaped",
    ];
    assert_eq!(fixture.files(), expected);
    assert_eq!(
        (mode(&fixture.target("a")), mode(&fixture.target("b"))),
        (0o644, 0o755)
    );
    let file = InlineFile {
        path: "/script".to_owned(),
        name: "x".to_owned(),
        owner: Some("3:4".to_owned()),
        mode: Some("+x".to_owned()),
        ..InlineFile::default()
    };
    write_inline_file(&fixture.target(""), &file).unwrap();
    assert_eq!(
        (mode(&fixture.target("script")), owner(&fixture.target("script"))),
        (0o755, (3, 4))
    );
    for name in ["..", "", "a/b"] {
        let file = InlineFile {
            name: name.to_owned(),
            ..file.clone()
        };
        assert!(write_inline_file(&fixture.target(""), &file).is_err(), "{name}");
    }
}

#[test]
fn later_times_are_clamped() {
    let fixture = Fixture::new(&[]).with_target(&["d/new", "d/old", "d/link->/missing", "d/sub/"]);
    let old = std::time::SystemTime::UNIX_EPOCH + std::time::Duration::from_secs(5);
    fs::File::open(fixture.target("d/old"))
        .unwrap()
        .set_modified(old)
        .unwrap();
    clamp_times(&fixture.target(""), 1000).unwrap();
    for (path, expected) in [
        ("", 1000),
        ("d", 1000),
        ("d/new", 1000),
        ("d/old", 5),
        ("d/link", 1000),
        ("d/sub", 1000),
    ] {
        let metadata = fs::symlink_metadata(fixture.target(path)).unwrap();
        assert_eq!((metadata.mtime(), metadata.mtime_nsec()), (expected, 0), "{path}");
    }
}
