//! Uploads that are cut.

use std::io::{Read, Write};
use std::sync::{Arc, Mutex};

use creel_distribution::registry::{ErrorKind, RegistryAuth, Uploaded};

use crate::http::{HttpServer, answer, read_body};
use crate::server::{
    DockerRegistry, Fault, content, describe, download, forward, proxy, quick, repository, upload,
};

const MB: usize = 1 << 20;

#[tokio::test]
async fn interrupted_upload_is_retried() {
    let registry = DockerRegistry::start();
    let proxy = proxy(&registry.host, |request, _| match request.method.as_str() {
        // Each session has a path of its own: the second is left alone.
        "PATCH" if !SEEN.swap(true, std::sync::atomic::Ordering::Relaxed) => Fault::CutUpload(MB),
        _ => Fault::None,
    });
    static SEEN: std::sync::atomic::AtomicBool = std::sync::atomic::AtomicBool::new(false);
    let repository = repository(&proxy.host, "app", quick(), &RegistryAuth::default());
    let layer = content(20, 3 * MB);
    assert_eq!(upload(&repository, &[], &layer).await.unwrap(), Uploaded::Sent);
    assert_eq!(download(&repository, &describe("", &layer)).await.unwrap(), layer);
}

/// Debian's docker-registry forgets an upload that was cut. This server before it keeps what came, as others do.
#[tokio::test]
async fn interrupted_upload_resumes_if_the_registry_supports_it() {
    let registry = DockerRegistry::start();
    let host = registry.host.clone();
    let kept: Mutex<Vec<u8>> = Mutex::default();
    let keeper = HttpServer::start(move |request, stream| {
        let mut kept = kept.lock().unwrap();
        match request.method.as_str() {
            "PATCH" if kept.is_empty() => {
                kept.resize(MB, 0);
                stream.read_exact(&mut kept).unwrap();
            }
            "PATCH" => {
                kept.extend(read_body(request, stream));
                let mut whole = request.clone();
                whole.headers = format!(
                    "Host: {}\r\nContent-Length: {}\r\n",
                    request.header("host").unwrap(),
                    kept.len()
                );
                let mut upstream = std::net::TcpStream::connect(&host).unwrap();
                let head = format!(
                    "PATCH {} HTTP/1.1\r\nConnection: close\r\n{}\r\n",
                    whole.target, whole.headers
                );
                upstream.write_all(&[head.as_bytes(), &kept].concat()).unwrap();
                std::io::copy(&mut upstream, stream.get_mut()).unwrap();
            }
            "GET" if request.target.contains("/uploads/") => {
                let headers = format!("Location: {}\r\nRange: 0-{}\r\n", request.target, kept.len() - 1);
                answer(stream, "204 No Content", &headers, b"");
            }
            _ => {
                let (head, body) = forward(&host, request, stream);
                stream
                    .get_mut()
                    .write_all(&[head.as_bytes(), &body].concat())
                    .unwrap();
            }
        }
    });
    let repository = repository(&keeper.host, "app", quick(), &RegistryAuth::default());
    let layer = content(21, 3 * MB);
    let sent = Arc::new(Mutex::new(Vec::new()));
    let reported = sent.clone();
    let progress = move |bytes| reported.lock().unwrap().push(bytes);
    let blob = describe("", &layer);
    let uploaded = repository
        .upload_blob(&blob, &[], crate::server::source(&layer), progress)
        .await;
    assert_eq!(uploaded.unwrap(), Uploaded::Sent);
    assert_eq!(sent.lock().unwrap().last(), Some(&(3 * MB as u64)));
    let patches: Vec<_> = keeper
        .seen()
        .into_iter()
        .filter(|request| request.method == "PATCH")
        .collect();
    assert_eq!(
        patches[1].header("content-range"),
        Some(format!("{MB}-{}", 3 * MB - 1).as_str())
    );
    assert_eq!(patches[1].length(), 2 * MB);
    assert_eq!(download(&registry.repository("app"), &blob).await.unwrap(), layer);
}

#[tokio::test]
async fn blob_is_not_sent_again_if_only_its_completion_fails() {
    let registry = DockerRegistry::start();
    let faults: [fn() -> Fault; 2] = [
        || Fault::Answer("502 Bad Gateway", String::new(), Vec::new()),
        || Fault::LoseAnswer(Some("502 Bad Gateway")),
    ];
    for (seed, fault) in (30..).zip(faults) {
        let proxy = proxy(&registry.host, move |request, number| {
            match (request.method.as_str(), number) {
                ("PUT", 0) => fault(),
                _ => Fault::None,
            }
        });
        let repository = repository(&proxy.host, "app", quick(), &RegistryAuth::default());
        let layer = content(seed, 1000);
        assert_eq!(upload(&repository, &[], &layer).await.unwrap(), Uploaded::Sent);
        assert_eq!(download(&repository, &describe("", &layer)).await.unwrap(), layer);
        let seen = proxy.seen();
        assert_eq!(seen.iter().filter(|request| request.method == "PATCH").count(), 1);
    }
}

#[tokio::test]
async fn short_or_mismatched_blob_is_not_pushed() {
    let registry = DockerRegistry::start();
    let repository = registry.repository("app");
    let blob = describe("", &content(22, 1000));
    let short = crate::server::source(&content(22, 10));
    let error = repository
        .upload_blob(&blob, &[], short, |_| {})
        .await
        .unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Io, "{error}");
    let other = crate::server::source(&content(23, 1000));
    let error = repository
        .upload_blob(&blob, &[], other, |_| {})
        .await
        .unwrap_err();
    assert!(error.to_string().starts_with("digest invalid: "), "{error}");
    assert_eq!(repository.has_blob(&blob.digest).await.unwrap(), None);
}
