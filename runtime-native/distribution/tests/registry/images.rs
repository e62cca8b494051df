//! What a registry is for: images there and back.

use creel_distribution::registry::{Document, ErrorKind, Registry, Uploaded};
use creel_image::Reference;
use creel_storage::Digest;

use crate::server::{DockerRegistry, content, describe, download, push, quick, upload};

#[tokio::test]
async fn pushed_image_can_be_read_back() {
    let registry = DockerRegistry::start();
    let repository = registry.repository("team/app");
    let layer = content(1, 3 << 20);
    let (digest, blob) = push(&repository, "1", &layer).await;
    push(&repository, "2", &layer).await;

    let manifest = repository.manifest("1").await.unwrap();
    assert_eq!(manifest.descriptor.digest, digest);
    assert_eq!(repository.head("1").await.unwrap(), manifest.descriptor);
    assert_eq!(
        repository.manifest(digest.as_str()).await.unwrap().document,
        manifest.document
    );
    let Document::Image(image) = manifest.read().unwrap() else {
        panic!("no image");
    };
    assert_eq!(image.layers, std::slice::from_ref(&blob));
    assert_eq!(download(&repository, &image.layers[0]).await.unwrap(), layer);
    let config = repository.read_blob(&image.config, 1000).await.unwrap();
    assert!(config.starts_with(b"{\"architecture\""));
    assert_eq!(
        repository.read_blob(&blob, 1000).await.unwrap_err().kind(),
        ErrorKind::Damaged
    );

    let mut tags = repository.tags().await.unwrap();
    tags.sort();
    assert_eq!(tags, ["1", "2"]);
    assert_eq!(repository.has_blob(&blob.digest).await.unwrap(), Some(blob.size));
    assert_eq!(repository.has_blob(&Digest::of(b"other")).await.unwrap(), None);

    let mut rest = repository.blob(&blob, blob.size - 5).await.unwrap();
    assert_eq!(rest.next().await.unwrap().unwrap(), layer[layer.len() - 5..]);
    assert!(rest.next().await.unwrap().is_none());
    assert!(
        repository
            .blob(&blob, blob.size)
            .await
            .unwrap()
            .next()
            .await
            .unwrap()
            .is_none()
    );
}

#[tokio::test]
async fn existing_blobs_are_skipped_or_mounted() {
    let registry = DockerRegistry::start();
    let layer = content(2, 1000);
    let (first, second) = (registry.repository("first"), registry.repository("second"));
    assert_eq!(upload(&first, &[], &layer).await.unwrap(), Uploaded::Sent);
    assert_eq!(upload(&first, &[], &layer).await.unwrap(), Uploaded::Exists);
    let mounts = ["missing".to_owned(), "first".to_owned()];
    assert_eq!(
        upload(&second, &mounts, &layer).await.unwrap(),
        Uploaded::MountedFrom("first".to_owned())
    );
    assert_eq!(
        upload(&second, &["missing".to_owned()], &content(3, 10))
            .await
            .unwrap(),
        Uploaded::Sent
    );
    assert_eq!(
        upload(&second, &[], &content(4, 0)).await.unwrap(),
        Uploaded::Sent
    );
    assert_eq!(download(&second, &describe("", &layer)).await.unwrap(), layer);
    assert_eq!(download(&second, &describe("", b"")).await.unwrap(), b"");
}

#[tokio::test]
async fn error_messages_match_docker() {
    let registry = DockerRegistry::start();
    let host = &registry.host;
    let error = registry.repository("none").manifest("1").await.unwrap_err();
    assert_eq!(
        error.to_string(),
        format!(
            "manifest for {host}/none:1 not found: manifest unknown: manifest unknown (GET http://{host}/v2/none/manifests/1: 404 Not Found)"
        )
    );
    assert_eq!((error.kind(), error.http_status()), (ErrorKind::NotFound, 404));
    assert_eq!(
        registry
            .repository("none")
            .head("1")
            .await
            .unwrap_err()
            .to_string(),
        error.to_string()
    );
    let error = registry.repository("none").tags().await.unwrap_err();
    assert!(
        error
            .to_string()
            .starts_with(&format!("repository {host}/none not found: name unknown: ")),
        "{error}"
    );
    for bad in ["", "a/b", "../x", "a?b", "a b", "sha256:12"] {
        assert_eq!(
            registry
                .repository("none")
                .manifest(bad)
                .await
                .unwrap_err()
                .kind(),
            ErrorKind::InvalidArgument
        );
    }
    drop(registry);

    let gone = std::net::TcpListener::bind("127.0.0.1:0")
        .unwrap()
        .local_addr()
        .unwrap()
        .to_string();
    let gone = crate::server::repository(&gone, "app", quick(), &Default::default());
    let error = gone.manifest("1").await.unwrap_err();
    assert_eq!((error.kind(), error.http_status()), (ErrorKind::Unavailable, 500));
    assert!(
        error.to_string().starts_with("Get \"http://127.0.0.1:"),
        "{error}"
    );
    assert!(
        error.to_string().contains("/v2/\": dial tcp 127.0.0.1:"),
        "{error}"
    );
    assert!(
        error.to_string().contains("connect: connection refused"),
        "{error}"
    );
}

#[tokio::test]
async fn peer_socket_works_as_a_registry() {
    let dir = tempfile::tempdir().unwrap();
    let socket = dir.path().join("peers.sock");
    let _registry = DockerRegistry::on_socket(&socket);
    let reference = Reference::parse("registry.invalid/app").unwrap();
    let peers = Registry::new(quick()).peers(&reference, &socket).unwrap();
    let layer = content(5, 100_000);
    let (digest, blob) = push(&peers, "1", &layer).await;
    assert_eq!(
        peers.manifest(digest.as_str()).await.unwrap().descriptor.digest,
        digest
    );
    assert_eq!(download(&peers, &blob).await.unwrap(), layer);
    assert_eq!(
        peers.blob(&describe("", b"none"), 0).await.err().unwrap().kind(),
        ErrorKind::NotFound
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn calls_can_be_spawned_as_tokio_tasks() {
    let registry = DockerRegistry::start();
    let repository = registry.repository("app");
    let task = tokio::spawn(async move {
        let layer = content(6, 10);
        let (_, blob) = push(&repository, "1", &layer).await;
        download(&repository, &blob).await.unwrap() == layer
    });
    assert!(task.await.unwrap());
}
