use std::fs;
use std::os::unix::fs::{chown, symlink};
use std::time::{Duration, SystemTime};

use creel_files::{Checksum, ContentCache, Selection, checksum};

use crate::support::{Fixture, make, selection, set_mode};

fn sum(fixture: &Fixture, selection: &Selection) -> Checksum {
    let cached = ContentCache::default();
    let first = checksum(&fixture.source(""), selection, &cached).unwrap();
    assert_eq!(checksum(&fixture.source(""), selection, &cached).unwrap(), first);
    first
}

type Change = fn(&Fixture);

#[test]
fn checksum_covers_content_and_metadata_but_not_timestamps() {
    let new = || Fixture::new(&["d/f=text", "d/sub/x", "d/link->f", "other=text"]);
    let before = sum(&new(), &selection(&["d"]));
    assert_eq!(before.files, 4);
    let fixture = new();
    let time = SystemTime::UNIX_EPOCH + Duration::from_secs(1000);
    fs::File::open(fixture.source("d/f"))
        .unwrap()
        .set_modified(time)
        .unwrap();
    fs::hard_link(fixture.source("d/f"), fixture.source("hard")).unwrap();
    fs::write(fixture.source("other"), "changed").unwrap();
    set_mode(&fixture.source("d"), 0o700);
    assert_eq!(
        sum(&fixture, &selection(&["d"])),
        before,
        "times, hard links, and what is not copied"
    );
    let changes: &[(&str, Change)] = &[
        ("content", |fixture| make(&fixture.source(""), "d/f=test")),
        ("name", |fixture| {
            fs::rename(fixture.source("d/f"), fixture.source("d/g")).unwrap()
        }),
        ("place", |fixture| {
            fs::rename(fixture.source("d/sub/x"), fixture.source("d/x")).unwrap()
        }),
        ("mode", |fixture| set_mode(&fixture.source("d/f"), 0o600)),
        ("directory's mode", |fixture| {
            set_mode(&fixture.source("d/sub"), 0o700)
        }),
        ("owner", |fixture| {
            chown(fixture.source("d/f"), Some(1), None).unwrap()
        }),
        ("target", |fixture| {
            fs::remove_file(fixture.source("d/link")).unwrap();
            symlink("sub", fixture.source("d/link")).unwrap();
        }),
        ("attribute", |fixture| {
            let flags = rustix::fs::XattrFlags::empty();
            rustix::fs::setxattr(fixture.source("d/f"), "user.a", b"b", flags).unwrap();
        }),
        ("empty directory", |fixture| {
            fs::create_dir(fixture.source("d/new")).unwrap()
        }),
        ("deletion", |fixture| {
            fs::remove_file(fixture.source("d/f")).unwrap()
        }),
    ];
    for (what, change) in changes {
        let fixture = new();
        change(&fixture);
        assert_ne!(sum(&fixture, &selection(&["d"])).digest, before.digest, "{what}");
    }
}

#[test]
fn only_selected_files_count() {
    let fixture = Fixture::new(&["a=1", "b=2", "d/a=1", "d/b=2"]);
    let excluding = |pattern: &str| Selection {
        exclude: vec![pattern.to_owned()],
        ..selection(&["d"])
    };
    let without_b = sum(&fixture, &excluding("b"));
    assert_ne!(without_b, sum(&fixture, &excluding("a")));
    make(&fixture.source(""), "d/b=changed");
    assert_eq!(sum(&fixture, &excluding("b")), without_b);
    assert_eq!(sum(&fixture, &selection(&["x*"])).files, 0);
    assert_ne!(
        sum(&fixture, &selection(&["a", "b"])),
        sum(&fixture, &selection(&["b", "a"]))
    );
}

#[test]
fn a_changed_file_is_read_again_although_its_time_and_size_are_the_same() {
    let fixture = Fixture::new(&["f=one"]);
    let cache = ContentCache::default();
    let sum = || {
        checksum(&fixture.source(""), &selection(&["f"]), &cache)
            .unwrap()
            .digest
    };
    let time = SystemTime::UNIX_EPOCH + Duration::from_secs(1000);
    let mut seen = std::collections::HashSet::new();
    for text in ["one", "two", "six", "ten"] {
        fs::write(fixture.source("f"), text).unwrap();
        fs::File::open(fixture.source("f"))
            .unwrap()
            .set_modified(time)
            .unwrap();
        assert!(seen.insert(sum()), "{text}");
        std::thread::sleep(Duration::from_millis(if text == "two" { 60 } else { 0 }));
        assert!(!seen.insert(sum()), "{text}");
    }
}

#[test]
fn parallel_checksum_is_deterministic() {
    let fixture = Fixture::new(&[]);
    for directory in 0..200 {
        let path = fixture.source(&format!("d{directory}"));
        fs::create_dir(&path).unwrap();
        for file in 0..10 {
            fs::write(path.join(file.to_string()), format!("{directory} {file}")).unwrap();
        }
    }
    let cold = || checksum(&fixture.source(""), &selection(&["."]), &ContentCache::default()).unwrap();
    let first = cold();
    assert_eq!(first.files, 2200);
    assert_eq!(cold(), first);
    fs::write(fixture.source("d150/7"), "changed").unwrap();
    assert_ne!(cold(), first);
}
