//! Docker Hub, its mirrors and its search, with servers of the test in their place.

use creel_distribution::registry::{ErrorKind, Registry, RegistryAuth, RegistryOptions};
use creel_image::Reference;

use crate::http::{HttpServer, answer};
use crate::server::{DockerRegistry, Fault, content, download, proxy, push, quick};

#[tokio::test]
async fn mirrors_are_asked_before_docker_hub() {
    let (mirrored, official) = (DockerRegistry::start(), DockerRegistry::start());
    let layer = content(50, 1000);
    push(&official.repository("library/alpine"), "1", &layer).await;
    push(&mirrored.repository("library/alpine"), "1", &layer).await;
    push(&official.repository("library/alpine"), "2", &content(51, 10)).await;
    let mirror = proxy(&mirrored.host, |request, _| {
        match request.target.contains("/blobs/") {
            true => Fault::Change(|_, body| body[0] ^= 1),
            false => Fault::None,
        }
    });
    let hub = proxy(&official.host, |_, _| Fault::None);
    let gone = std::net::TcpListener::bind("127.0.0.1:0")
        .unwrap()
        .local_addr()
        .unwrap();
    let options = RegistryOptions {
        mirrors: vec![format!("http://{gone}"), format!("http://{}/", mirror.host)],
        docker_hub: format!("http://{}", hub.host),
        ..quick()
    };
    let auth = RegistryAuth {
        username: "ann".to_owned(),
        password: "secret".to_owned(),
        ..RegistryAuth::default()
    };
    let alpine = Registry::new(options)
        .repository(&Reference::parse("alpine").unwrap(), &auth)
        .unwrap();
    alpine.manifest("1").await.unwrap();
    assert!(hub.seen().is_empty());
    let (_, blob) = push(&official.repository("library/alpine"), "3", &layer).await;
    // The mirror's blob is damaged: the next try takes Docker Hub's.
    assert_eq!(
        download(&alpine, &blob).await.unwrap_err().kind(),
        ErrorKind::Damaged
    );
    assert_eq!(download(&alpine, &blob).await.unwrap(), layer);
    alpine.manifest("2").await.unwrap();
    let error = alpine.manifest("none").await.unwrap_err();
    let words = "manifest for alpine:none not found: manifest unknown: manifest unknown (GET ";
    assert!(error.to_string().starts_with(words), "{error}");
    assert!(
        mirror
            .seen()
            .iter()
            .all(|request| request.header("authorization").is_none())
    );
}

#[tokio::test]
async fn docker_hub_searches() {
    let found = br#"{"num_results":2,"results":[
        {"name":"nginx","description":"Web server","star_count":7,"is_official":true,"is_automated":true},
        {"name":"ann/nginx"}]}"#;
    let index = HttpServer::start(
        |request, stream| match request.target.starts_with("/v1/search?") {
            true => answer(stream, "200 OK", "Content-Type: application/json\r\n", found),
            false => answer(stream, "404 Not Found", "", b""),
        },
    );
    let options = RegistryOptions {
        docker_hub_index: format!("http://{}", index.host),
        ..quick()
    };
    let registry = Registry::new(options);
    let none = RegistryAuth::default();
    let results = registry.search("nginx & co", 0, &none).await.unwrap();
    assert_eq!(
        index.seen().last().unwrap().target,
        "/v1/search?q=nginx+%26+co&n=25"
    );
    assert_eq!(
        (results[0].name.as_str(), results[0].stars, results[0].official),
        ("nginx", 7, true)
    );
    assert!(!results[0].automated && !results[1].official);
    assert_eq!(
        registry
            .search(&format!("{}/nginx", index.host), 1, &none)
            .await
            .unwrap()
            .len(),
        1
    );
    for (term, limit) in [("https://x/y", 0), ("x", 101)] {
        assert_eq!(
            registry.search(term, limit, &none).await.unwrap_err().kind(),
            ErrorKind::InvalidArgument
        );
    }
    let plain = DockerRegistry::start();
    let error = registry
        .search(&format!("{}/nginx", plain.host), 0, &none)
        .await
        .unwrap_err();
    assert!(
        error.to_string().starts_with("Unexpected status code 404"),
        "{error}"
    );
}

#[tokio::test]
async fn bad_mirrors_are_refused() {
    for bad in ["ftp://x", "http://ann:secret@x", "http://x/?a=b", "http://"] {
        let options = RegistryOptions {
            mirrors: vec![bad.to_owned()],
            ..quick()
        };
        let alpine =
            Registry::new(options).repository(&Reference::parse("alpine").unwrap(), &RegistryAuth::default());
        let error = alpine.err().unwrap();
        assert_eq!(error.kind(), ErrorKind::InvalidArgument);
        assert!(!error.to_string().contains("secret"));
    }
}
