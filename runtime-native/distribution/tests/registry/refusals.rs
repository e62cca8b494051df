//! Registries with other habits than docker-registry's, and their words when they refuse.

use std::sync::atomic::{AtomicUsize, Ordering};

use creel_distribution::registry::{RegistryAuth, Uploaded};

use crate::http::{HttpServer, answer, read_body};
use crate::server::{DockerRegistry, Fault, content, proxy, push, quick, repository, upload};

#[tokio::test]
async fn works_with_a_registry_that_requires_content_length_and_rejects_head() {
    let registry = DockerRegistry::start();
    let strict = proxy(&registry.host, |request, _| match request.method.as_str() {
        "HEAD" => Fault::Answer("405 Method Not Allowed", String::new(), Vec::new()),
        "POST" | "PUT" | "PATCH" if request.header("content-length").is_none() => {
            Fault::Answer("411 Length Required", String::new(), Vec::new())
        }
        _ => Fault::None,
    });
    let repository = repository(&strict.host, "app", quick(), &RegistryAuth::default());
    let layer = content(70, 1000);
    let (digest, _) = push(&repository, "1", &layer).await;
    assert_eq!(repository.head("1").await.unwrap().digest, digest);
    assert_eq!(upload(&repository, &[], &layer).await.unwrap(), Uploaded::Exists);
}

#[tokio::test]
async fn errors_include_status_url_and_server_message() {
    let expired = "WWW-Authenticate: Bearer realm=\"/\",error=\"invalid_token\",error_description=\"token has expired\"\r\n";
    for (status, headers, body, words) in [
        (
            "413 Payload Too Large",
            "",
            "<html><head><title>x</title></head><body><h1>Too\n large</h1></body>",
            ": Too large",
        ),
        (
            "412 Precondition Failed",
            "",
            "the tag is \x1bimmutable\n",
            "the tag is immutable",
        ),
        (
            "412 Precondition Failed",
            "",
            r#"{"errors":[{"code":"PROJECTPOLICYVIOLATION","message":"not signed"}]}"#,
            "not signed",
        ),
        (
            "403 Forbidden",
            "",
            r#"{"errors":[{"code":403,"message":"no","detail":"quota"}]}"#,
            "denied: no: quota",
        ),
        (
            "400 Bad Request",
            "",
            r#"{"error":"bad","error_description":"no such project"}"#,
            "no such project",
        ),
        (
            "401 Unauthorized",
            "",
            r#"{"message":"token has expired"}"#,
            "unauthorized: token has expired",
        ),
        ("403 Forbidden", expired, "", "unauthorized: token has expired"),
        ("502 Bad Gateway", "", "no upstream", "no upstream"),
        ("304 Not Modified", "", "", ""),
    ] {
        let server = HttpServer::start(move |request, stream| {
            read_body(request, stream);
            match (request.method.as_str(), request.target.as_str()) {
                (_, "/v2/") => answer(stream, "200 OK", "", b""),
                ("HEAD", _) => answer(stream, status, headers, b""),
                _ => answer(stream, status, headers, body.as_bytes()),
            }
        });
        let repository = repository(&server.host, "app", quick(), &RegistryAuth::default());
        for (method, error) in [
            ("GET", repository.head("1").await.unwrap_err()),
            (
                "PUT",
                repository
                    .put_manifest("1", "a/b", "{}".into())
                    .await
                    .unwrap_err(),
            ),
        ] {
            let (text, request) = (
                error.to_string(),
                format!("{method} http://{}/v2/app/manifests/1", server.host),
            );
            assert!(
                text.contains(&format!("{request}: {status}")) && text.contains(words),
                "{text}"
            );
        }
    }
}

#[tokio::test]
async fn a_token_server_may_redirect_and_a_token_may_expire_without_a_challenge() {
    let issued = AtomicUsize::new(0);
    let tokens = HttpServer::start(move |request, stream| {
        let body = read_body(request, stream);
        let known = request.header("authorization").is_some() || body.starts_with(b"grant_type");
        match request.target.as_str() {
            "/moved" if known => {
                let token = issued.fetch_add(1, Ordering::Relaxed) % 2;
                let body = format!(r#"{{"token":"{token}","access_token":null,"expires_in":null}}"#);
                answer(stream, "200 OK", "", body.as_bytes());
            }
            "/moved" => answer(stream, "401 Unauthorized", "", b"who are you"),
            _ => answer(stream, "307 Temporary Redirect", "Location: /moved\r\n", b""),
        }
    });
    let registry_with = |realm: String| {
        let challenge = format!("WWW-Authenticate: Bearer realm=\"{realm}\"\r\n");
        HttpServer::start(move |request, stream| match request.header("authorization") {
            None => answer(stream, "401 Unauthorized", &challenge, b""),
            Some("Bearer 0") => answer(stream, "401 Unauthorized", "", b"token has expired"),
            Some(_) => answer(stream, "200 OK", "", br#"{"tags":["1"]}"#),
        })
    };
    let registry = registry_with(format!("http://{}/token", tokens.host));
    let password = RegistryAuth {
        username: "ann".into(),
        password: "secret".into(),
        ..RegistryAuth::default()
    };
    let refresh = RegistryAuth {
        identity_token: "refresh".into(),
        ..RegistryAuth::default()
    };
    for auth in [&password, &refresh] {
        let tags = repository(&registry.host, "app", quick(), auth).tags().await;
        assert_eq!(tags.unwrap(), ["1"]);
    }

    // The same server by another name gets no password.
    let elsewhere = format!(
        "Location: http://{}/moved\r\n",
        tokens.host.replace("127.0.0.1", "localhost")
    );
    let realm = HttpServer::start(move |_, stream| answer(stream, "302 Found", &elsewhere, b""));
    let registry = registry_with(format!("http://{}/token", realm.host));
    let error = repository(&registry.host, "app", quick(), &password)
        .tags()
        .await
        .unwrap_err();
    assert!(error.to_string().contains("unauthorized: who are you"), "{error}");
}
