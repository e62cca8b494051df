//! Counts the requests with which a tag is checked.

use creel_distribution::registry::{Document, DocumentCache, ErrorKind, RegistryAuth, Repository};
use creel_storage::Digest;

use crate::http::HttpServer;
use crate::server::{DockerRegistry, Fault, content, proxy, push, quick, repository};

fn anonymous(server: &HttpServer, name: &str) -> Repository {
    repository(&server.host, name, quick(), &RegistryAuth::default())
}

/// Reads the tag `1` with its configuration. Returns its digest, and the methods of the requests for that.
async fn check(cache: &DocumentCache, server: &HttpServer, name: &str) -> (Digest, String) {
    let (repository, before) = (anonymous(server, name), server.seen().len());
    let manifest = cache.resolve(&repository, "1").await.unwrap();
    let listed = cache.manifest(&repository, &manifest.descriptor).await.unwrap();
    let Document::Image(image) = listed.read().unwrap() else {
        panic!("an image was pushed");
    };
    let config = cache.blob(&repository, &image.config, 1000).await.unwrap();
    assert_eq!(Digest::of(&config), image.config.digest);
    let requests = server.seen().into_iter().skip(before);
    let methods: Vec<_> = requests
        .filter(|r| r.target.contains(name))
        .map(|r| r.method)
        .collect();
    (manifest.descriptor.digest, methods.join(" "))
}

#[tokio::test]
async fn a_tag_is_downloaded_only_when_it_has_moved() {
    let (registry, cache) = (DockerRegistry::start(), DocumentCache::default());
    let server = proxy(&registry.host, |_, _| Fault::None);
    let (first, _) = push(&registry.repository("app"), "1", &content(1, 10)).await;
    assert_eq!(
        check(&cache, &server, "app").await,
        (first.clone(), "HEAD GET GET".into())
    );
    assert_eq!(check(&cache, &server, "app").await, (first, "HEAD".into()));

    let (second, _) = push(&registry.repository("app"), "1", &content(2, 10)).await;
    assert_eq!(
        check(&cache, &server, "app").await,
        (second.clone(), "HEAD GET".into())
    );

    push(&registry.repository("other"), "1", &content(2, 10)).await;
    assert_eq!(
        check(&cache, &server, "other").await,
        (second, "HEAD GET GET".into())
    );
}

#[tokio::test]
async fn a_registry_without_head_or_the_digest_header_gets_one_get() {
    let (registry, cache) = (DockerRegistry::start(), DocumentCache::default());
    let (digest, _) = push(&registry.repository("app"), "1", &content(1, 10)).await;
    let without_head = proxy(&registry.host, |request, _| match request.method.as_str() {
        "HEAD" => Fault::Answer("405 Method Not Allowed", String::new(), Vec::new()),
        _ => Fault::None,
    });
    let without_digest = proxy(&registry.host, |_, _| {
        Fault::Change(|head, _| *head = head.replace("Docker-Content-Digest", "X-Other"))
    });
    for server in [without_head, without_digest] {
        assert_eq!(check(&cache, &server, "app").await.0, digest);
        assert_eq!(
            check(&cache, &server, "app").await,
            (digest.clone(), "HEAD GET".into())
        );
    }
}

#[tokio::test]
async fn a_cached_manifest_still_needs_credentials() {
    let (registry, cache) = (DockerRegistry::start(), DocumentCache::default());
    let (digest, _) = push(&registry.repository("app"), "1", &content(1, 10)).await;
    let challenge = "WWW-Authenticate: Basic realm=\"test\"\r\n";
    let server = proxy(&registry.host, |request, _| {
        match request.header("authorization") {
            Some(_) => Fault::None,
            None => Fault::Answer("401 Unauthorized", challenge.to_owned(), Vec::new()),
        }
    });
    let auth = RegistryAuth {
        username: "ann".to_owned(),
        password: "secret".to_owned(),
        ..RegistryAuth::default()
    };
    let allowed = repository(&server.host, "app", quick(), &auth);
    for name in ["1", digest.as_str()] {
        cache.resolve(&allowed, name).await.unwrap();
        let error = cache.resolve(&anonymous(&server, "app"), name).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Unauthorized, "{error}");
    }
}
