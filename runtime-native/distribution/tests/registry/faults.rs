//! A registry on a bad day: cuts, silence, damage, lies, redirects and refusals.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use creel_distribution::registry::{ErrorKind, RegistryAuth, RegistryOptions};
use creel_storage::Digest;

use crate::http::HttpServer;
use crate::server::{DockerRegistry, Fault, content, describe, download, proxy, push, quick, repository};

const MB: usize = 1 << 20;

fn is_blob(request: &crate::http::Request) -> bool {
    request.method == "GET" && request.target.contains("/blobs/")
}

#[tokio::test]
async fn interrupted_download_resumes_with_a_range_request() {
    let registry = DockerRegistry::start();
    let layer = content(10, 3 * MB);
    let (_, blob) = push(&registry.repository("app"), "1", &layer).await;
    let proxy = proxy(&registry.host, |request, number| match number {
        _ if !is_blob(request) => Fault::None,
        0 | 1 => Fault::Change(|_, body| body.truncate(body.len() / 2)),
        2 => Fault::Silence(1000, Duration::from_secs(20)),
        _ => Fault::None,
    });
    let waits = Arc::new(Mutex::new(Vec::new()));
    let reported = waits.clone();
    let options = RegistryOptions {
        silence_timeout: Duration::from_secs(4),
        ..quick()
    };
    let repository = repository(&proxy.host, "app", options, &RegistryAuth::default());
    let repository = repository.on_wait(move |wait| reported.lock().unwrap().push(wait.reason.clone()));
    assert_eq!(download(&repository, &blob).await.unwrap(), layer);
    assert_eq!(waits.lock().unwrap().len(), 3, "{waits:?}");
    let ranges: Vec<_> = proxy
        .seen()
        .iter()
        .filter(|r| is_blob(r))
        .map(|r| r.header("range").map(str::to_owned))
        .collect();
    assert_eq!(ranges[0], None);
    assert_eq!(
        ranges[1].as_deref(),
        Some(format!("bytes={}-", 3 * MB / 2).as_str())
    );
    assert_eq!(ranges.len(), 4);
}

#[tokio::test]
async fn download_restarts_if_the_server_ignores_the_range() {
    let layer = content(11, 2 * MB);
    let (blob, bytes) = (describe("", &layer), layer.clone());
    let server = HttpServer::start(move |request, stream| {
        let end = if request.header("range").is_some() {
            bytes.len()
        } else {
            MB
        };
        let head = format!(
            "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {}\r\n\r\n",
            bytes.len()
        );
        let _ = std::io::Write::write_all(stream.get_mut(), &[head.as_bytes(), &bytes[..end]].concat());
    });
    let repository = repository(&server.host, "app", quick(), &RegistryAuth::default());
    assert_eq!(download(&repository, &blob).await.unwrap(), layer);
}

#[tokio::test]
async fn corrupt_or_mismatched_responses_are_errors() {
    let registry = DockerRegistry::start();
    let (digest, blob) = push(&registry.repository("app"), "1", &content(12, 5000)).await;
    type Change = fn(&mut String, &mut Vec<u8>);
    let changes: [(Change, &str); 3] = [
        (|_, body| body[0] ^= 1, "verification failed"),
        (
            |head, body| {
                *head = head.replace(&format!("Content-Length: {}", body.len()), "Content-Length: 3");
                body.truncate(3);
            },
            "",
        ),
        (
            |head, body| {
                *head = head.replace(
                    &format!("Content-Length: {}", body.len()),
                    "Content-Length: 900000000",
                );
            },
            "",
        ),
    ];
    for (change, words) in changes {
        let proxy = proxy(&registry.host, move |request, _| match request.target.as_str() {
            "/v2/" => Fault::None,
            _ => Fault::Change(change),
        });
        let repository = repository(&proxy.host, "app", quick(), &RegistryAuth::default());
        for error in [
            repository.manifest("1").await.unwrap_err(),
            repository.manifest(digest.as_str()).await.unwrap_err(),
            download(&repository, &blob).await.unwrap_err(),
        ] {
            assert_eq!(error.kind(), ErrorKind::Damaged, "{error}");
            assert!(error.to_string().contains(words), "{error}");
        }
    }
    // Another manifest than the one that was asked for, whole and with a digest of its own.
    let other = push(&registry.repository("app"), "2", &content(13, 10)).await.0;
    let (wanted, given) = (digest.to_string(), other.to_string());
    let host = registry.host.clone();
    let liar = HttpServer::start(move |request, stream| {
        let mut request = request.clone();
        request.target = request.target.replace(&wanted, &given);
        let (head, body) = crate::server::forward(&host, &request, stream);
        let _ = std::io::Write::write_all(stream.get_mut(), &[head.as_bytes(), &body].concat());
    });
    let repository = repository(&liar.host, "app", quick(), &RegistryAuth::default());
    assert_eq!(
        repository.manifest(digest.as_str()).await.unwrap_err().kind(),
        ErrorKind::Damaged
    );
}

#[tokio::test]
async fn retries_after_429_and_503_honor_retry_after() {
    let registry = DockerRegistry::start();
    push(&registry.repository("app"), "1", &content(14, 10)).await;
    for (status, header, least) in [
        ("429 Too Many Requests", "Retry-After: 1\r\n", 1000),
        ("503 Service Unavailable", "Retry-After: 1\r\n", 1000),
        ("503 Service Unavailable", "", 5),
        ("429 Too Many Requests", "", 5),
    ] {
        let proxy = proxy(&registry.host, move |request, number| match number {
            0 if request.target != "/v2/" => Fault::Answer(status, header.to_owned(), Vec::new()),
            _ => Fault::None,
        });
        let waits = Arc::new(Mutex::new(Vec::new()));
        let reported = waits.clone();
        let repository = repository(&proxy.host, "app", quick(), &RegistryAuth::default());
        let repository = repository.on_wait(move |wait| reported.lock().unwrap().push(wait.left));
        let begun = Instant::now();
        repository.manifest("1").await.unwrap();
        assert!(
            begun.elapsed() >= Duration::from_millis(least),
            "{status} {header}"
        );
        assert_eq!(waits.lock().unwrap().len(), 1);
        assert!(waits.lock().unwrap()[0] >= Duration::from_millis(least));
    }
}

#[tokio::test]
async fn persistent_429_is_a_rate_limit_error() {
    let limit =
        br#"{"errors":[{"code":"TOOMANYREQUESTS","message":"You have reached your pull rate limit."}]}"#;
    for (header, tries) in [("", 5), ("Retry-After: 86400\r\n", 1)] {
        let server = HttpServer::start(move |request, stream| match request.target.as_str() {
            "/v2/" => crate::http::answer(stream, "200 OK", "", b""),
            _ => crate::http::answer(
                stream,
                "429 Too Many Requests",
                &format!("Content-Type: application/json\r\n{header}"),
                limit,
            ),
        });
        let error = repository(&server.host, "app", quick(), &RegistryAuth::default())
            .manifest("1")
            .await
            .unwrap_err();
        assert_eq!(error.kind(), ErrorKind::RateLimited);
        assert!(
            error
                .to_string()
                .starts_with("toomanyrequests: You have reached your pull rate limit."),
            "{error}"
        );
        assert_eq!(
            server
                .seen()
                .iter()
                .filter(|request| request.target != "/v2/")
                .count(),
            tries
        );
    }
}

#[tokio::test]
async fn redirect_to_another_host_drops_credentials() {
    let layer = content(15, 1000);
    let (blob, bytes) = (describe("", &layer), layer.clone());
    let store = HttpServer::start(move |_, stream| crate::http::answer(stream, "200 OK", "", &bytes));
    let location = format!("Location: http://{}/store?signature=1\r\n", store.host);
    let registry = HttpServer::start(move |request, stream| match request.header("authorization") {
        None => crate::http::answer(
            stream,
            "401 Unauthorized",
            "WWW-Authenticate: Basic realm=\"x\"\r\n",
            b"",
        ),
        Some(_) => crate::http::answer(stream, "307 Temporary Redirect", &location, b""),
    });
    let auth = RegistryAuth {
        username: "ann".to_owned(),
        password: "secret".to_owned(),
        ..RegistryAuth::default()
    };
    let repository = repository(&registry.host, "app", quick(), &auth);
    assert_eq!(download(&repository, &blob).await.unwrap(), layer);
    assert_eq!(store.seen().len(), 1);
    assert_eq!(store.seen()[0].header("authorization"), None);
    assert_eq!(
        registry.seen().last().unwrap().header("authorization"),
        Some("Basic YW5uOnNlY3JldA==")
    );
}

#[tokio::test]
async fn endless_responses_and_redirect_loops_are_errors() {
    let server = HttpServer::start(|request, stream| match request.target.as_str() {
        "/v2/" => crate::http::answer(stream, "200 OK", "", b""),
        "/v2/app/tags/list?n=1000" => {
            let head = b"HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n";
            let _ = std::io::Write::write_all(stream.get_mut(), head);
            while std::io::Write::write_all(stream.get_mut(), &[b' '; 65536]).is_ok() {}
        }
        other => crate::http::answer(stream, "302 Found", &format!("Location: {other}\r\n"), b""),
    });
    let repository = repository(&server.host, "app", quick(), &RegistryAuth::default());
    let error = repository.tags().await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Damaged, "{error}");
    let error = repository.has_blob(&Digest::of(b"")).await.unwrap_err();
    assert!(error.to_string().contains("too many redirects"), "{error}");
}
