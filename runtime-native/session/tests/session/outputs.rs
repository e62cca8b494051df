use std::fs;
use std::io;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::{Duration, SystemTime};

use creel_session::{ErrorKind, SendOptions};
use tokio::io::{AsyncRead, AsyncReadExt, ReadBuf};

use super::support::{Client, assert_same};

/// Fails when it is read.
struct Broken;

impl AsyncRead for Broken {
    fn poll_read(self: Pin<&mut Self>, _: &mut Context<'_>, _: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Err(io::Error::other("the disk is broken")))
    }
}

#[tokio::test]
#[ignore = "compiles BuildKit's client, which takes minutes: npm run test:long"]
async fn a_client_gets_the_files_of_a_directory() {
    let (source, target) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let mirror = tempfile::tempdir().unwrap();
    let root = source.path();
    for number in 0..300 {
        fs::create_dir_all(root.join(format!("d{}", number % 7))).unwrap();
        fs::write(root.join(format!("d{}/{number}", number % 7)), number.to_string()).unwrap();
    }
    fs::write(root.join("large"), vec![1; (9 << 20) + 1]).unwrap();
    fs::write(root.join("empty"), "").unwrap();
    fs::set_permissions(root.join("empty"), fs::Permissions::from_mode(0o4711)).unwrap();
    fs::hard_link(root.join("large"), root.join("d3/hard")).unwrap();
    symlink("/nowhere", root.join("link")).unwrap();
    fs::write(mirror.path().join("leftover"), "x").unwrap();
    fs::write(target.path().join("leftover"), "x").unwrap();

    let args = [
        format!("-output=0={}", target.path().display()),
        format!("-mirror=3={}", mirror.path().display()),
    ];
    let client = Client::start(&args).await;
    let options = SendOptions::default();
    let mut all = Vec::new();
    for exporter in ["", "3"] {
        let sent = client
            .session
            .send_directory(exporter, root, &options, |_, _| {})
            .await
            .unwrap();
        assert!(sent.bytes > 9 << 20, "{sent:?}");
        all.push(sent.files);
    }
    assert_eq!(all, [302, 302]);
    assert!(target.path().join("leftover").exists());
    fs::remove_file(target.path().join("leftover")).unwrap();
    assert!(!mirror.path().join("leftover").exists());
    // The client does not set the times of directories that exist, and of those whose content arrives later.
    for directory in (0..7).map(|n| format!("d{n}")) {
        let time = fs::metadata(root.join(&directory)).unwrap().modified().unwrap();
        for copy in [&target, &mirror] {
            let copy = fs::File::open(copy.path().join(&directory)).unwrap();
            copy.set_modified(time).unwrap();
        }
    }
    assert_same(root, target.path());
    assert_same(root, mirror.path());
}

#[tokio::test]
#[ignore = "compiles BuildKit's client, which takes minutes: npm run test:long"]
async fn times_after_the_limit_become_the_limit() {
    let (source, target) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let at = |seconds| SystemTime::UNIX_EPOCH + Duration::from_secs(seconds);
    for (name, time) in [("old", 500), ("new", 5000)] {
        let file = fs::File::create(source.path().join(name)).unwrap();
        file.set_modified(at(time)).unwrap();
    }
    let client = Client::start(&[format!("-output=0={}", target.path().display())]).await;
    let options = SendOptions { max_time: Some(1000) };
    let sent = client
        .session
        .send_directory("0", source.path(), &options, |_, _| {});
    sent.await.unwrap();
    for (name, time) in [("old", 500), ("new", 1000)] {
        let found = fs::metadata(target.path().join(name))
            .unwrap()
            .modified()
            .unwrap();
        assert_eq!(found, at(time), "{name}");
    }
}

#[tokio::test]
#[ignore = "compiles BuildKit's client, which takes minutes: npm run test:long"]
async fn a_client_gets_a_file() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("out.tar");
    let client = Client::start(&[format!("-file=2={}", path.display())]).await;
    let content: Vec<u8> = (0..5_000_000u32).map(|n| (n % 251) as u8).collect();
    let size = client.session.send_file("2", &content[..]).await.unwrap();
    assert_eq!(size, content.len() as u64);
    assert!(fs::read(&path).unwrap() == content);

    let error = client.session.send_file("7", &content[..]).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Client);
    assert!(error.to_string().contains("exporter 7 not found"), "{error}");
    // The end of a broken file must not look like the end of a good one.
    let broken = content[..1000].chain(Broken);
    let error = client.session.send_file("2", broken).await.unwrap_err();
    assert!(error.to_string().contains("the disk is broken"), "{error}");
    assert_eq!(client.session.send_file("2", &b"again"[..]).await.unwrap(), 5);
}

#[tokio::test]
#[ignore = "compiles BuildKit's client, which takes minutes: npm run test:long"]
async fn client_write_error_is_returned() {
    let source = tempfile::tempdir().unwrap();
    fs::write(source.path().join("file"), "x").unwrap();
    let client = Client::start(&["-output=0=/dev/null/out".to_owned()]).await;
    let options = SendOptions::default();
    let sent = client
        .session
        .send_directory("0", source.path(), &options, |_, _| {});
    let error = sent.await.unwrap_err();
    assert!(error.to_string().contains("not a directory"), "{error}");
}
