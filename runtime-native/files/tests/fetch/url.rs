use std::fs;
use std::io::{Read, Write};
use std::os::unix::fs::MetadataExt;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use creel_distribution::registry::RegistryOptions;
use creel_files::{ErrorKind, FetchedFile, Result, UrlRequest, fetch_url};
use creel_storage::Digest;
use tempfile::TempDir;

use crate::server::{Server, respond};

fn options() -> RegistryOptions {
    RegistryOptions {
        retry_delay: Duration::from_millis(1),
        ..RegistryOptions::default()
    }
}

async fn fetch(request: UrlRequest) -> (TempDir, Result<FetchedFile>) {
    let directory = tempfile::tempdir().unwrap();
    let result = fetch_url(&request, directory.path(), &options(), &|_, _| {}).await;
    (directory, result)
}

fn request(url: String) -> UrlRequest {
    UrlRequest {
        url,
        ..UrlRequest::default()
    }
}

#[tokio::test]
async fn a_file_gets_the_attributes_that_buildkit_gives_it() {
    let server = Server::start(|request, stream| {
        let headers = "Last-Modified: Sat, 03 Feb 2001 04:05:06 GMT\r\nContent-Disposition: attachment; filename=x.txt\r\n";
        match request.path.as_str() {
            "/old" => respond(stream, "302 Found", "Location: /new\r\n", b""),
            "/new" => respond(stream, "200 OK", headers, b"text"),
            "/utc" => respond(
                stream,
                "200 OK",
                "Last-Modified: Saturday, 03-Feb-01 04:05:06 UTC\r\n",
                b"",
            ),
            _ => respond(stream, "200 OK", "", b"plain"),
        }
    });
    let seen = Mutex::new(Vec::new());
    let directory = tempfile::tempdir().unwrap();
    let progress = |received, total| seen.lock().unwrap().push((received, total));
    let fetched = fetch_url(
        &request(server.url("old")),
        directory.path(),
        &options(),
        &progress,
    )
    .await
    .unwrap();
    let expected = FetchedFile {
        name: Some("x.txt".to_owned()),
        digest: Digest::of(b"text"),
        size: 4,
    };
    assert_eq!(fetched, expected);
    assert_eq!(seen.lock().unwrap().last(), Some(&(4, Some(4))));
    let metadata = fs::metadata(directory.path().join("x.txt")).unwrap();
    assert_eq!((metadata.mode() & 0o7777, metadata.mtime()), (0o600, 981_173_106));
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
    let (directory, fetched) = fetch(request(server.url("a/b%20c?x=y"))).await;
    assert_eq!(fetched.unwrap().name.unwrap(), "b c");
    assert_eq!(fs::metadata(directory.path().join("b c")).unwrap().mtime(), 0);
    let (directory, _) = fetch(request(server.url("utc"))).await;
    assert_eq!(
        fs::metadata(directory.path().join("utc")).unwrap().mtime(),
        981_173_106
    );
}

#[tokio::test]
async fn checksum_mismatch_is_rejected() {
    let server = Server::start(|_, stream| respond(stream, "200 OK", "", b"text"));
    let checked = |digest| UrlRequest {
        checksum: Some(digest),
        ..request(server.url("f?signature=secret"))
    };
    fetch(checked(Digest::of(b"text"))).await.1.unwrap();
    let (directory, result) = fetch(checked(Digest::of(b"test"))).await;
    let error = result.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::ChecksumMismatch);
    let text = format!(
        "digest mismatch for {}: {} (expected: {})",
        server.url("f"),
        Digest::of(b"text"),
        Digest::of(b"test")
    );
    assert_eq!(error.to_string(), text);
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);
}

#[tokio::test]
async fn errors_name_the_status_and_the_url() {
    let server = Server::start(|request, stream| respond(stream, &request.path[1..4], "", b"no"));
    for (status, kind) in [
        (404, ErrorKind::NotFound),
        (401, ErrorKind::Unauthorized),
        (500, ErrorKind::Unavailable),
    ] {
        let error = fetch(request(server.url(&status.to_string())))
            .await
            .1
            .unwrap_err();
        assert_eq!(error.kind(), kind);
        let text = format!(
            "Get \"{}\": invalid response status {status}",
            server.url(&status.to_string())
        );
        assert_eq!(error.to_string(), text);
    }
    for url in ["ftp://127.0.0.1/x", "file:///etc/passwd", "x", "http://"] {
        let error = fetch(request(url.to_owned())).await.1.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::InvalidArgument, "{url}");
    }
}

#[tokio::test]
async fn interrupted_download_is_retried() {
    let attempts = AtomicUsize::new(0);
    let server = Server::start(move |_, stream| match attempts.fetch_add(1, Ordering::Relaxed) {
        0 => respond(stream, "503 Service Unavailable", "", b""),
        1 => drop(stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 8\r\n\r\nhalf")),
        _ => respond(stream, "200 OK", "", b"complete"),
    });
    let (directory, fetched) = fetch(request(server.url("f"))).await;
    assert_eq!(fetched.unwrap().size, 8);
    assert_eq!(fs::read(directory.path().join("f")).unwrap(), b"complete");
}

#[tokio::test]
async fn timed_out_or_cancelled_download_leaves_no_file() {
    let server = Server::start(|_, stream| {
        let _ = stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 8\r\n\r\nhalf");
        let _ = stream.read(&mut [0]);
    });
    let directory = tempfile::tempdir().unwrap();
    let request = request(server.url("f"));
    let impatient = RegistryOptions {
        silence_timeout: Duration::from_millis(500),
        ..options()
    };
    let result = fetch_url(&request, directory.path(), &impatient, &|_, _| {}).await;
    let error = result.unwrap_err();
    assert!(
        error.to_string().ends_with("no data received for 0.5 seconds"),
        "{error}"
    );
    let files = || fs::read_dir(directory.path()).unwrap().count();
    assert_eq!(files(), 0);
    let options = options();
    let cancelled = fetch_url(&request, directory.path(), &options, &|_, _| {});
    assert!(
        tokio::time::timeout(Duration::from_millis(200), cancelled)
            .await
            .is_err()
    );
    let started = Instant::now();
    while files() > 0 {
        assert!(started.elapsed() < Duration::from_secs(30));
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

#[tokio::test]
async fn an_archive_is_extracted_if_wanted() {
    let mut archive = tar::Builder::new(Vec::new());
    let mut header = tar::Header::new_gnu();
    header.set_size(4);
    header.set_mode(0o644);
    archive.append_data(&mut header, "dir/f", &b"text"[..]).unwrap();
    let archive = archive.into_inner().unwrap();
    let server = Server::start(move |request, stream| match request.path.as_str() {
        "/Dockerfile" => respond(stream, "200 OK", "", b"FROM scratch"),
        _ => respond(stream, "200 OK", "", &archive),
    });
    let unpacked = |path| UrlRequest {
        unpack: true,
        ..request(server.url(path))
    };
    let (directory, fetched) = fetch(unpacked("a.tar")).await;
    assert_eq!(fetched.unwrap().name, None);
    assert_eq!(fs::read(directory.path().join("dir/f")).unwrap(), b"text");
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
    let (_, fetched) = fetch(unpacked("Dockerfile")).await;
    assert_eq!(fetched.unwrap().name.unwrap(), "Dockerfile");
}
