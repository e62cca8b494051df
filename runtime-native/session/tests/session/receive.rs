use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown, symlink};
use std::path::Path;
use std::time::{Duration, SystemTime};

use creel_session::{ErrorKind, ReceiveOptions};
use rustix::fs::{CWD, FileType, Mode, XattrFlags, makedev, mknodat};

use super::support::{Client, assert_same};

fn write(root: &Path, path: &str, content: impl AsRef<[u8]>) {
    let path = root.join(path);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, content).unwrap();
}

fn set_mode(root: &Path, path: &str, mode: u32) {
    fs::set_permissions(root.join(path), fs::Permissions::from_mode(mode)).unwrap();
}

fn set_time(root: &Path, path: &str, time: SystemTime) {
    fs::File::open(root.join(path))
        .unwrap()
        .set_modified(time)
        .unwrap();
}

/// One of each kind of file, and names whose order is easy to get wrong.
fn example(root: &Path) {
    for name in [
        "a",
        "a.txt",
        "a-b/c",
        "a+/c",
        "A",
        "d/a/b/c",
        "d/a-/x",
        "d/a.b",
        "\u{e4}/\u{1f600}",
    ] {
        if name != "a" {
            write(root, name, name);
        }
    }
    write(root, "a/inside", "");
    write(root, "large", vec![7; (5 << 20) + 3]);
    fs::write(root.join(OsStr::from_bytes(b"not-utf8-\xff")), "x").unwrap();
    fs::create_dir(root.join("empty")).unwrap();
    write(root, "program", "x");
    set_mode(root, "program", 0o4755);
    set_mode(root, "empty", 0o1777);
    set_mode(root, "d/a", 0o2700);
    write(root, "unreadable", "x");
    set_mode(root, "unreadable", 0);
    chown(root.join("program"), Some(0), Some(0)).unwrap();
    fs::hard_link(root.join("large"), root.join("d/hard")).unwrap();
    fs::hard_link(root.join("large"), root.join("z")).unwrap();
    symlink("../nowhere", root.join("dangling")).unwrap();
    symlink("/etc", root.join("etc")).unwrap();
    let mode = Mode::from_raw_mode(0o620);
    mknodat(CWD, root.join("pipe"), FileType::Fifo, mode, 0).unwrap();
    mknodat(
        CWD,
        root.join("null"),
        FileType::CharacterDevice,
        mode,
        makedev(1, 3),
    )
    .unwrap();
    rustix::fs::setxattr(root.join("A"), "user.note", b"text", XattrFlags::empty()).unwrap();
    set_time(root, "A", SystemTime::UNIX_EPOCH - Duration::from_millis(1500));
    set_time(
        root,
        "empty",
        SystemTime::UNIX_EPOCH + Duration::from_nanos(1_234_567_890_123_456_789),
    );
}

#[tokio::test]
#[ignore = "compiles BuildKit's client, which takes minutes: npm run test:long"]
async fn received_directory_matches_the_source() {
    let (source, target) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    example(source.path());
    let client = Client::with_context(source.path()).await;
    let received = client.receive(target.path()).await.unwrap();
    assert_same(source.path(), target.path());
    assert_eq!(received.incomplete, [""; 0]);
    assert_eq!(received.entries, super::support::tree(source.path()).len() as u64);
    assert!(received.transferred > 5 << 20, "{received:?}");

    let again = client.receive(target.path()).await.unwrap();
    assert_same(source.path(), target.path());
    assert_eq!((again.files, again.size), (0, received.size));
}

#[tokio::test]
#[ignore = "compiles BuildKit's client, which takes minutes: npm run test:long"]
async fn only_what_changed_is_sent_again() {
    let (source, target) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    example(source.path());
    let client = Client::with_context(source.path()).await;
    client.receive(target.path()).await.unwrap();
    let inode = |path: &str| target.path().join(path).symlink_metadata().unwrap().ino();
    let before = ["large", "A", "d/a/b/c", "program"].map(inode);

    write(source.path(), "a.txt", "changed");
    set_mode(source.path(), "program", 0o600);
    rustix::fs::removexattr(source.path().join("A"), "user.note").unwrap();
    fs::remove_dir_all(source.path().join("a-b")).unwrap();
    fs::remove_file(source.path().join("etc")).unwrap();
    write(source.path(), "etc/passwd", "not the real one");
    fs::remove_dir_all(source.path().join("d/a-")).unwrap();
    write(source.path(), "d/a-", "a file in place of a directory");
    write(target.path(), "d/leftover/x", "not listed");
    let received = client.receive(target.path()).await.unwrap();
    assert_same(source.path(), target.path());
    assert_eq!(received.files, 3);
    assert_eq!(["large", "A", "d/a/b/c", "program"].map(inode), before);
}

#[tokio::test]
#[ignore = "compiles BuildKit's client, which takes minutes: npm run test:long"]
async fn splitting_and_relinking_hard_links_is_synced() {
    let (source, target) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (a, b) = (source.path().join("a"), source.path().join("b"));
    let time = SystemTime::UNIX_EPOCH + Duration::from_secs(1_000_000);
    let client = Client::with_context(source.path()).await;
    for (one, other) in [
        ("same", None),
        ("same", Some("diff")),
        ("diff", None),
        ("same", None),
    ] {
        let _ = fs::remove_file(&b);
        write(source.path(), "a", one);
        match other {
            Some(text) => fs::write(&b, text).unwrap(),
            None => fs::hard_link(&a, &b).unwrap(),
        }
        set_time(source.path(), "a", time);
        set_time(source.path(), "b", time);
        // Without this, two files with the same size and time count as equal.
        if one == "diff" {
            set_time(source.path(), "a", time + Duration::from_secs(1));
        }
        client.receive(target.path()).await.unwrap();
        assert_same(source.path(), target.path());
    }
}

#[tokio::test]
#[ignore = "compiles BuildKit's client, which takes minutes: npm run test:long"]
async fn patterns_select_files() {
    let (source, target) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    for path in [
        "src/main.c",
        "src/main.o",
        "docs/\u{e4} +%.md",
        "docs/b.md",
        "real/file",
        "other",
    ] {
        write(source.path(), path, path);
    }
    symlink("real", source.path().join("link")).unwrap();
    let client = Client::with_context(source.path()).await;
    let strings = |list: &[&str]| list.iter().map(|s| (*s).to_owned()).collect::<Vec<_>>();
    let options = ReceiveOptions {
        include: strings(&["src", "docs/\u{e4} +%.md"]),
        exclude: strings(&["**/*.o"]),
        follow: strings(&["link/file"]),
        ..ReceiveOptions::default()
    };
    client.receive_with(options, target.path()).await.unwrap();
    let tree = super::support::tree(target.path());
    let found: Vec<_> = tree.keys().map(|path| path.to_str().unwrap()).collect();
    let wanted = [
        "docs",
        "docs/\u{e4} +%.md",
        "link",
        "real",
        "real/file",
        "src",
        "src/main.c",
    ];
    assert_eq!(found, wanted);
}

#[tokio::test]
#[ignore = "compiles BuildKit's client, which takes minutes: npm run test:long"]
async fn a_directory_that_the_client_does_not_share_is_not_found() {
    let (source, target) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let client = Client::with_context(source.path()).await;
    let options = ReceiveOptions {
        name: "other".into(),
        ..ReceiveOptions::default()
    };
    let error = client.session.receive(&options, target.path(), |_, _| {}).await;
    let error = error.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::NotFound, "{error}");
    assert!(
        error.to_string().contains("no access allowed to dir \"other\""),
        "{error}"
    );
}

#[tokio::test]
#[ignore = "compiles BuildKit's client, which takes minutes: npm run test:long"]
async fn a_client_that_is_killed_midway_ends_the_transfer() {
    let (source, target) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    for name in 0..8 {
        let file = fs::File::create(source.path().join(name.to_string())).unwrap();
        file.set_len(1 << 30).unwrap();
    }
    let mut client = Client::with_context(source.path()).await;
    let session = client.session.clone();
    let path = target.path().to_owned();
    let (started, begun) = tokio::sync::oneshot::channel();
    let started = std::sync::Mutex::new(Some(started));
    let transfer = tokio::spawn(async move {
        let options = ReceiveOptions {
            name: "context".into(),
            ..ReceiveOptions::default()
        };
        let progress = |bytes, _| {
            if bytes > 1 << 20
                && let Some(started) = started.lock().unwrap().take()
            {
                let _ = started.send(());
            }
        };
        session.receive(&options, &path, progress).await
    });
    begun.await.unwrap();
    client.kill();
    let error = transfer.await.unwrap().unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Closed, "{error}");
    assert!(client.session.secret("x").await.is_err());
}
