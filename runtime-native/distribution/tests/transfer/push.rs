//! Pushes: what is sent, and what is not.

use crate::node::{Node, TestImage, states, tar};
use crate::server::{DockerRegistry, content};

#[tokio::test(flavor = "multi_thread")]
async fn pushing_a_pulled_image_preserves_its_digest() {
    let (registry, node) = (DockerRegistry::start(), Node::new());
    let image = TestImage::new(vec![tar(&[("a", b"1")]), tar(&[("b", b"2")])]);
    let manifest = image.upload(&registry.repository("app"), "1").await;
    let name = format!("{}/app:1", registry.host);
    node.pull(&name).await.0.unwrap();

    let copy = format!("{}/copy:2", registry.host);
    node.store.tag(&name, &copy).unwrap();
    let (pushed, lines) = node.push(&copy).await;
    let pushed = pushed.unwrap();
    assert_eq!(
        (&pushed[0].digest, pushed[0].size),
        (&manifest.digest, manifest.size)
    );
    assert_eq!(
        lines[0].status,
        format!("The push refers to repository [{}/copy]", registry.host)
    );
    for (_, _, plain) in &image.layers {
        let id = creel_storage::Digest::of(plain).short().to_owned();
        assert_eq!(states(&lines, &id), ["Preparing", "Mounted from app"]);
    }
    let last = format!("2: digest: {} size: {}", manifest.digest, manifest.size);
    assert_eq!(lines.last().unwrap().status, last);
    let digests = node.store.inspect(&copy).unwrap().repo_digests;
    assert!(
        digests.contains(&format!("{}/copy@{}", registry.host, manifest.digest)),
        "{digests:?}"
    );

    let other = DockerRegistry::start();
    let away = format!("{}/app:1", other.host);
    node.store.tag(&name, &away).unwrap();
    let (pushed, lines) = node.push(&away).await;
    assert_eq!(pushed.unwrap()[0].digest, manifest.digest);
    let id = creel_storage::Digest::of(&image.layers[0].2).short().to_owned();
    assert_eq!(states(&lines, &id), ["Preparing", "Pushing", "Pushed"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plain_layer_is_compressed_once() {
    let (registry, node) = (DockerRegistry::start(), Node::new());
    let files = tar(&[
        ("text", &b"all work and no play ".repeat(100_000)),
        ("any", &content(3, 3 << 20)),
    ]);
    let options = creel_image::ImportOptions {
        reference: Some(format!("{}/made:1", registry.host)),
        ..Default::default()
    };
    node.store.import(&files[..], &options, |_| {}).unwrap();
    let name = options.reference.unwrap();
    let (first, _) = node.push(&name).await;
    let first = first.unwrap();
    let (again, lines) = node.push(&name).await;
    assert_eq!(again.unwrap(), first);
    let id = creel_storage::Digest::of(&files).short().to_owned();
    assert_eq!(states(&lines, &id), ["Preparing", "Layer already exists"]);

    let other = Node::new();
    other.pull(&name).await.0.unwrap();
    let (ours, theirs) = (
        node.store.resolve(&name).unwrap(),
        other.store.resolve(&name).unwrap(),
    );
    assert_eq!(ours.id, theirs.id);
    assert!(theirs.record.layers[0].size < files.len() as u64 - 1_000_000);
    let error = node
        .push(&format!("{}/made:2", registry.host))
        .await
        .0
        .unwrap_err();
    assert_eq!(
        error.to_string(),
        format!("tag does not exist: {}/made:2", registry.host)
    );
}
