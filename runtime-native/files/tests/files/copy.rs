use std::fs;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::os::unix::net::UnixListener;
use std::process::Command;

use creel_files::{ContentCache, CopyOptions, ErrorKind, Selection, checksum};

use crate::support::{Fixture, mode, owner, selection, set_mode};

#[test]
fn targets_are_chosen_as_by_buildkit() {
    let cases: &[(&[&str], &str, &[&str])] = &[
        (&["foo.go"], "/new", &["new=foo"]),
        (&["foo.go"], "/new/", &["new/foo.go=foo"]),
        (&["foo.go"], "/new/.", &["new/foo.go=foo"]),
        (&["foo.go"], "/a/b/new", &["a/b/new=foo"]),
        (&["f*.go"], "/new", &["new=foo"]),
        // Dockerfiles depend on this: `COPY build/libs/*.jar app.jar`.
        (&["*.go"], "/new", &["new=foo"]),
        (&["*.go"], "/all/", &["all/bar.go=bar", "all/foo.go=foo"]),
        (
            &["foo.go", "bar.go"],
            "/all",
            &["all/bar.go=bar", "all/foo.go=foo"],
        ),
        (&["sub/*"], "/out/", &["out/two/x=x"]),
        (&["sub/*/two/x"], "/out/y", &["out/y=x"]),
        (&["sub"], "/out", &["out/one/two/x=x"]),
        (&["sub/"], "/out", &["out/one/two/x=x"]),
        (&["sub/one/."], "/out/", &["out/two/x=x"]),
        (&["none*"], "/out/", &[]),
        (&["empty"], "/out", &["out/"]),
        (&["sub", "foo.go"], "/", &["foo.go=foo", "one/two/x=x"]),
    ];
    for (paths, target, expected) in cases {
        let fixture = Fixture::new(&["foo.go=foo", "bar.go=bar", "sub/one/two/x=x", "empty/"]);
        fixture.copy(paths, target).unwrap();
        assert_eq!(fixture.files(), *expected, "{paths:?} {target}");
    }
}

#[test]
fn directories_are_merged_files_are_replaced_and_type_conflicts_are_errors() {
    let fixture = Fixture::new(&["d/a=new", "d/b=new", "d/link->b", "d/sub/x", "f=file"]).with_target(&[
        "t/a=old",
        "t/c=old",
        "t/b->c",
        "t/link=old",
        "t/sub/y",
    ]);
    fixture.copy(&["d"], "/t").unwrap();
    assert_eq!(
        fixture.files(),
        ["t/a=new", "t/b=new", "t/c=old", "t/link->b", "t/sub/x", "t/sub/y"]
    );
    let fixture = Fixture::new(&["d/x/file", "e/x=file"]).with_target(&["x=file", "y/x/", "z->/", "w/x->/y"]);
    for (source, target, text) in [
        ("d", "/x", "cannot copy to non-directory: /x"),
        ("d", "/", "cannot copy to non-directory: /x"),
        ("d", "/w", "cannot copy to non-directory: /w/x"),
        ("e", "/y", "cannot replace to directory /y/x with file"),
        ("e/x", "/y", "cannot replace to directory /y/x with file"),
        ("e/x", "/x/", "cannot copy to non-directory: /x"),
    ] {
        let error = fixture.copy(&[source], target).unwrap_err();
        assert_eq!(
            (error.kind(), error.to_string().as_str()),
            (ErrorKind::InvalidArgument, text)
        );
    }
}

#[test]
fn links_in_the_target_are_followed_within_its_root() {
    let fixture = Fixture::new(&["f=x", "d/g=y"]).with_target(&[
        "real/",
        "link->/real",
        "up->../../../../real/up",
        "file->real/file",
        "loop->loop",
    ]);
    fixture.copy(&["f"], "/link/").unwrap();
    fixture.copy(&["f"], "/up/new/f").unwrap();
    fixture.copy(&["d"], "/link/../link/deep").unwrap();
    fixture.copy(&["f"], "/file").unwrap();
    assert_eq!(
        fs::read_dir(fixture.source("..")).unwrap().count(),
        2,
        "nothing is written outside"
    );
    let expected = ["real/deep/g=y", "real/f=x", "real/file=x", "real/up/new/f=x"];
    let files = fixture.files();
    assert_eq!(files[files.len() - 5..][..4], expected);
    assert!(fixture.copy(&["f"], "/loop/x").is_err());
}

#[test]
fn links_in_the_source_are_copied_unless_they_are_selected() {
    let fixture = Fixture::new(&[
        "bar=bar",
        "foo/sub->../bar",
        "l1->l2",
        "l2->bar",
        "dir->foo",
        "foo/x",
    ]);
    fixture.copy(&["foo"], "/a").unwrap();
    fixture.copy(&["foo/sub"], "/b").unwrap();
    fixture.copy(&["l*"], "/c/").unwrap();
    fixture.copy(&["dir"], "/d").unwrap();
    assert_eq!(
        fixture.files(),
        [
            "a/sub->../bar",
            "a/x",
            "b=bar",
            "c/l1=bar",
            "c/l2=bar",
            "d/sub->../bar",
            "d/x"
        ]
    );
}

#[test]
fn attributes_are_kept() {
    let fixture = Fixture::new(&["d/f=text", "d/sub/x", "d/link->f"]);
    let source = fixture.source("d/f");
    set_mode(&source, 0o4751);
    set_mode(&fixture.source("d/sub"), 0o2710);
    for path in ["d/f", "d/sub"] {
        let path = fixture.source(path);
        rustix::fs::setxattr(&path, "user.test", b"value", rustix::fs::XattrFlags::empty()).unwrap();
        std::os::unix::fs::chown(&path, Some(5), Some(6)).unwrap();
        set_mode(&path, mode(&path) | 0o4000);
    }
    let touch = |path: &str| {
        let status = Command::new("touch")
            .args(["-h", "-d", "2001-02-03T04:05:06.789Z"])
            .arg(fixture.source(path))
            .status();
        assert!(status.unwrap().success());
    };
    for path in ["d/f", "d/sub/x", "d/sub", "d/link", "d"] {
        touch(path);
    }
    fs::hard_link(&source, fixture.source("d/sub/hard")).unwrap();
    touch("d/sub");
    let options = CopyOptions {
        keep_owners: true,
        ..CopyOptions::default()
    };
    fixture.copy_with(&selection(&["d"]), "/t", options).unwrap();
    for name in ["f", "sub", "sub/x", "link", ""] {
        let (from, to) = (fixture.source("d").join(name), fixture.target("t").join(name));
        let (from, to) = (
            fs::symlink_metadata(from).unwrap(),
            fs::symlink_metadata(to).unwrap(),
        );
        assert_eq!(
            (from.mtime(), from.mtime_nsec()),
            (to.mtime(), to.mtime_nsec()),
            "{name}"
        );
        assert_eq!(
            (from.uid(), from.gid(), from.mode()),
            (to.uid(), to.gid(), to.mode()),
            "{name}"
        );
    }
    let mut value = [0; 10];
    let size = rustix::fs::getxattr(fixture.target("t/sub"), "user.test", &mut value).unwrap();
    assert_eq!(&value[..size], b"value");
    let inode = |path| fs::metadata(fixture.target(path)).unwrap().ino();
    assert_eq!(inode("t/f"), inode("t/sub/hard"));
}

#[test]
fn owners_and_modes_are_changed() {
    let fixture = Fixture::new(&["d/f", "d/sub/x", "d/link->f"]).with_target(&[
        "etc/passwd=app:x:7:8::/:/bin/sh\n",
        "etc/group=staff:x:50:\n",
        "old/sub/",
        "old/other",
    ]);
    set_mode(&fixture.source("d/f"), 0o640);
    std::os::unix::fs::chown(fixture.source("d/f"), Some(5), Some(6)).unwrap();
    fixture.copy(&["d/f"], "/root").unwrap();
    assert_eq!(
        owner(&fixture.target("root")),
        (0, 0),
        "files of a context are root's"
    );
    let options = |owner: &str, mode: &str| CopyOptions {
        owner: Some(owner.to_owned()),
        mode: Some(mode.to_owned()),
        ..CopyOptions::default()
    };
    fixture
        .copy_with(&selection(&["d"]), "/a/b", options("app:staff", "go=u"))
        .unwrap();
    for (path, expected) in [("a", 0o755), ("a/b", 0o755), ("a/b/f", 0o666), ("a/b/sub", 0o777)] {
        assert_eq!(
            (owner(&fixture.target(path)), mode(&fixture.target(path))),
            ((7, 50), expected),
            "{path}"
        );
    }
    assert_eq!(owner(&fixture.target("a/b/link")), (7, 50));
    fixture
        .copy_with(&selection(&["d"]), "/old", options("app", "0700"))
        .unwrap();
    for (path, expected) in [
        ("old", (0, 0)),
        ("old/other", (0, 0)),
        ("old/sub", (7, 8)),
        ("old/f", (7, 8)),
    ] {
        assert_eq!(owner(&fixture.target(path)), expected, "{path}");
    }
    fixture
        .copy_with(&selection(&["d/f"]), "/new/sub/f", options("1", "770"))
        .unwrap();
    assert_eq!(
        (mode(&fixture.target("new/sub")), owner(&fixture.target("new"))),
        (0o770, (1, 1))
    );
    let error = fixture
        .copy_with(&selection(&["d"]), "/x", options("nobody", "700"))
        .unwrap_err();
    assert!(
        error.to_string().contains("unable to find user nobody"),
        "{error}"
    );
}

#[test]
fn excluded_files_are_left_out() {
    let fixture = || {
        Fixture::new(&[
            "a.txt",
            "b.go",
            "d/c.txt",
            "d/d.go",
            "d/keep/e.txt",
            "d/skip/f.go",
            "d/empty/",
        ])
    };
    let copy = |paths: &[&str], exclude: &[&str]| {
        let fixture = fixture();
        let selection = Selection {
            exclude: exclude.iter().map(|pattern| pattern.to_string()).collect(),
            ..selection(paths)
        };
        fixture
            .copy_with(&selection, "/t/", CopyOptions::default())
            .unwrap();
        fixture.files()
    };
    assert_eq!(
        copy(&["d"], &["*.txt", "skip"]),
        ["t/d.go", "t/empty/", "t/keep/e.txt"]
    );
    assert_eq!(copy(&["d"], &["**", "!keep/*.txt"]), ["t/keep/e.txt"]);
    assert_eq!(
        copy(&["."], &["**/*.txt", "d/empty"]),
        ["t/b.go", "t/d/d.go", "t/d/keep/", "t/d/skip/f.go"]
    );
    assert_eq!(copy(&["d"], &["*"]), ["t/"]);
    assert_eq!(
        copy(&["*"], &["*.txt", "empty"]),
        ["t/b.go", "t/d.go", "t/keep/e.txt", "t/skip/f.go"]
    );
    assert_eq!(
        copy(&["a.txt"], &["*.txt"]),
        ["t/a.txt"],
        "a file without wildcards is always copied"
    );
}

#[test]
fn parents_are_kept_from_the_pivot_on() {
    let files = [
        "test/a/b/c/d/e/bay",
        "test/a/b/c/d/foo",
        "test/a/b/c2/d/e/baz",
        "test/a/b/c2/d/e2/baz",
        "test/a/b2/c/d/e/bar",
    ];
    let copy = |paths: &[&str]| {
        let fixture = Fixture::new(&files);
        set_mode(&fixture.source("test/a"), 0o700);
        let selection = Selection {
            parents: true,
            ..selection(paths)
        };
        fixture
            .copy_with(&selection, "/out/", CopyOptions::default())
            .unwrap();
        if fixture.target("out/test/a").exists() {
            assert_eq!(mode(&fixture.target("out/test/a")), 0o700);
        }
        fixture.files()
    };
    assert_eq!(copy(&["/test/a/b/./c/d"]), ["out/c/d/e/bay", "out/c/d/foo"]);
    assert_eq!(
        copy(&["/test/a/b/c/d/."]),
        ["out/test/a/b/c/d/e/bay", "out/test/a/b/c/d/foo"]
    );
    assert_eq!(copy(&["./test/a/b2"]), ["out/test/a/b2/c/d/e/bar"]);
    assert_eq!(copy(&["/test/a/./b/./c/d/foo"]), ["out/b/c/d/foo"]);
    assert_eq!(
        copy(&["/test/a/./*/c/**/e"]),
        ["out/b/c/d/e/bay", "out/b2/c/d/e/bar"]
    );
    assert_eq!(copy(&["/test/a/b*/./c/**/e"]), ["out/c/d/e/bar", "out/c/d/e/bay"]);
    assert_eq!(
        copy(&["/test/a/b/c*/./d/**/baz", "/test/a/b*/./c/**/bar"]),
        ["out/c/d/e/bar", "out/d/e/baz", "out/d/e2/baz"]
    );
    assert_eq!(copy(&["/test/none*/c"]), ["out/"]);
    assert_eq!(copy(&["test/a/b2/./"]), ["out/c/d/e/bar"]);
}

#[test]
fn special_files_and_holes_are_kept() {
    let fixture = Fixture::new(&["d/sparse"]);
    let _socket = UnixListener::bind(fixture.source("d/socket")).unwrap();
    let status = Command::new("mkfifo")
        .arg(fixture.source("d/pipe"))
        .status()
        .unwrap();
    assert!(status.success());
    let device = Command::new("mknod")
        .arg(fixture.source("d/device"))
        .args(["c", "1", "3"])
        .status()
        .unwrap();
    assert!(device.success());
    let file = fs::File::options()
        .write(true)
        .open(fixture.source("d/sparse"))
        .unwrap();
    file.set_len(100 << 20).unwrap();
    file.write_all_at(b"middle", 50 << 20).unwrap();
    fixture.copy(&["d"], "/").unwrap();
    let target = |name: &str| fs::symlink_metadata(fixture.target(name)).unwrap();
    assert!(target("socket").is_file());
    assert_eq!(target("pipe").mode() & 0o170000, 0o010000);
    assert_eq!(
        (target("device").mode() & 0o170000, target("device").rdev()),
        (0o020000, 0x103)
    );
    assert_eq!(target("sparse").len(), 100 << 20);
    assert!(target("sparse").blocks() * 512 < 1 << 20);
    let mut text = [0; 6];
    fs::File::open(fixture.target("sparse"))
        .unwrap()
        .read_exact_at(&mut text, 50 << 20)
        .unwrap();
    assert_eq!(&text, b"middle");
}

#[test]
fn deep_directories_are_copied_and_too_deep_ones_refused() {
    for (depth, is_possible) in [(300, true), (600, false)] {
        let fixture = Fixture::new(&[&format!("{}f=text", "d/".repeat(depth))]);
        let copied = fixture.copy(&["."], "/");
        let sum = checksum(&fixture.source(""), &selection(&["."]), &ContentCache::default());
        if is_possible {
            copied.unwrap();
            assert_eq!(sum.unwrap().files, depth as u64 + 1);
            assert!(fixture.target(&format!("{}f", "d/".repeat(depth))).exists());
            continue;
        }
        for error in [copied.unwrap_err(), sum.unwrap_err()] {
            assert!(error.to_string().contains("nested more than 512 deep"), "{error}");
        }
    }
}

#[test]
fn a_copy_needs_space_on_the_disk() {
    let fixture = Fixture::new(&[]);
    fs::write(fixture.source("large"), vec![1; 20 << 20]).unwrap();
    let run = |words: &[&str]| {
        let status = Command::new(words[0])
            .args(&words[1..])
            .arg(fixture.target(""))
            .status();
        assert!(status.unwrap().success(), "{words:?}");
    };
    run(&["mount", "-t", "tmpfs", "-o", "size=16m", "creel-test"]);
    let copied = fixture.copy(&["large"], "/");
    run(&["umount"]);
    let error = copied.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::NoSpace);
    assert!(
        error
            .to_string()
            .contains("copy to /large: no space left on device"),
        "{error}"
    );
}

#[test]
fn many_small_files_keep_their_content_and_the_times_of_their_directories() {
    let mut files: Vec<_> = (0..900)
        .map(|i| format!("{}/{}/f{i}={i}", i % 7, i % 30))
        .collect();
    let fixture = Fixture::new(&files.iter().map(String::as_str).collect::<Vec<_>>());
    fixture.copy(&["."], "/").unwrap();
    let mut copied = fixture.files();
    copied.sort();
    files.sort();
    assert_eq!(copied, files);
    let time = |path| fs::metadata(path).unwrap().modified().unwrap();
    for (directory, _) in files.iter().filter_map(|file| file.rsplit_once('/')) {
        assert_eq!(time(fixture.target(directory)), time(fixture.source(directory)));
    }
}
