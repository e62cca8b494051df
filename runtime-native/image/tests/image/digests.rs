//! Images by the digests of their manifests, as other nodes and registries name them.

use std::io::{Read, Write};

use crate::common::{Node, config, docker_archive, gzip, index_archive, layer, oci_archive};
use creel_image::{Descriptor, ErrorKind, NewImage, Reference, RemoveOptions, Removed};
use creel_storage::Digest;
use serde_json::{Value, json};

const GZIP: &str = "application/vnd.oci.image.layer.v1.tar+gzip";

#[test]
fn generated_manifest_is_the_same_on_every_node() {
    let layers = [layer(&[("a", "1")]), layer(&[("b", "2")])];
    let archive = docker_archive(&[(&["app:1"], &layers, "/app")]);
    let mut node = Node::new();
    let id = node.store.load(&archive[..], |_| {}).unwrap()[0].id.clone();
    let (image, manifest) = node.store.manifest("app:1").unwrap();
    assert_eq!((&image.id, image.record.manifest), (&id, None));
    let digest = manifest.descriptor.digest.clone();
    assert_eq!(Digest::of(&manifest.document), digest);
    let document: Value = serde_json::from_slice(&manifest.document).unwrap();
    assert_eq!(document["config"]["digest"], id.as_str());
    assert_eq!(document["layers"].as_array().unwrap().len(), 2);
    for _ in 0..2 {
        for name in [
            digest.to_string(),
            format!("app@{digest}"),
            format!("app:1@{digest}"),
            format!("docker.io/library/app:1@{digest}"),
        ] {
            assert_eq!(node.store.resolve(&name).unwrap().id, id, "{name}");
            assert_eq!(node.store.manifest(&name).unwrap().1, manifest, "{name}");
        }
        node.reopen();
    }
    let other = Node::with_driver("vfs");
    other.store.load(&archive[..], |_| {}).unwrap();
    assert_eq!(other.store.manifest("app:1").unwrap().1, manifest);
    let mut saved = Vec::new();
    node.store.save(&["app:1".to_owned()], &mut saved).unwrap();
    let third = Node::with_driver("vfs");
    third.store.load(&saved[..], |_| {}).unwrap();
    assert_eq!(third.store.manifest("app:1").unwrap().1, manifest);
    assert!(third.store.resolve("app:1").unwrap().record.manifest.is_some());
    let unknown = node
        .store
        .resolve(&format!("app@{}", Digest::of(b"x")))
        .unwrap_err();
    assert_eq!(unknown.kind(), ErrorKind::NotFound);
}

#[test]
fn digest_reference_stays_valid_after_a_load_with_another_manifest() {
    let node = Node::new();
    let layers = [layer(&[("a", "1")])];
    let plain = docker_archive(&[(&["app:1"], &layers, "/app")]);
    node.store.load(&plain[..], |_| {}).unwrap();
    let made = node.store.manifest("app:1").unwrap().1;
    let zipped = oci_archive(
        &[(gzip(&layers[0]), GZIP)],
        &config(&layers, "/app"),
        json!({"io.containerd.image.name": "app:1"}),
    );
    node.store.load(&zipped[..], |_| {}).unwrap();
    let came = node.store.manifest("app:1").unwrap().1;
    assert_ne!(came.descriptor, made.descriptor);
    assert_eq!(came.layers[0].media_type, GZIP);
    // Once more without a manifest: what it came with counts more.
    node.store.load(&plain[..], |_| {}).unwrap();
    assert_eq!(node.store.manifest("app:1").unwrap().1, came);
    for manifest in [&made, &came] {
        let name = format!("app@{}", manifest.descriptor.digest);
        assert_eq!(node.store.manifest(&name).unwrap().1, *manifest);
        let blobs: Vec<_> = manifest.layers.iter().map(|l| l.digest.clone()).collect();
        let sizes: Vec<_> = manifest.layers.iter().map(|l| Some(l.size)).collect();
        assert_eq!(node.store.whole_blobs(&blobs), sizes);
    }
    node.store
        .remove("app:1", RemoveOptions::default(), &|_| None)
        .unwrap();
    assert!(node.is_empty());
}

#[test]
fn index_of_an_image_is_kept_and_resolvable_by_digest() {
    let node = Node::new();
    let layers = [layer(&[("a", "1")])];
    let (archive, index) = index_archive(&layers, "/app", "app:1");
    let id = node.store.load(&archive[..], |_| {}).unwrap()[0].id.clone();
    let (image, document) = node.store.manifest(&format!("app@{index}")).unwrap();
    assert_eq!((image.id, &document.descriptor.digest), (id, &index));
    assert!(document.layers.is_empty());
    let manifest = node.store.manifest("app:1").unwrap().1;
    assert!(
        String::from_utf8(document.document)
            .unwrap()
            .contains(manifest.descriptor.digest.as_str())
    );
    node.store
        .remove("app:1", RemoveOptions::default(), &|_| None)
        .unwrap();
    assert!(node.is_empty());
}

#[test]
fn removal_by_digest_in_another_repository_is_not_found() {
    let node = Node::new();
    let archive = docker_archive(&[(&["app:1"], &[layer(&[("a", "1")])], "/app")]);
    let id = node.store.load(&archive[..], |_| {}).unwrap()[0].id.clone();
    let digest = node.store.manifest("app:1").unwrap().1.descriptor.digest;
    let remove = |name: &str| node.store.remove(name, RemoveOptions::default(), &|_| None);
    let error = remove(&format!("other/app@{digest}")).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::NotFound);
    assert_eq!(node.store.inspect("app:1").unwrap().repo_tags, ["app:1"]);
    assert!(remove(digest.as_str()).unwrap().contains(&Removed::Deleted(id)));
    assert!(node.is_empty());
}

/// What a pull does: blobs, held before they are written, then the image with its names.
#[test]
fn interrupted_pull_keeps_its_blobs_and_resumes() {
    let mut node = Node::new();
    let layers = [layer(&[("a", "1")]), layer(&[("b", "2")])];
    let config = config(&layers, "/app");
    let links: Vec<Descriptor> = layers
        .iter()
        .map(|l| link("application/vnd.oci.image.layer.v1.tar", l))
        .collect();
    let write = |node: &Node, bytes: &[u8], lease: &mut creel_image::Lease<'_>| {
        let digest = Digest::of(bytes);
        lease.protect_blob(&digest);
        if node.store.content().size(&digest) == Some(bytes.len() as u64) {
            return false;
        }
        let mut writer = node.store.content().writer(Some(&digest)).unwrap();
        let offset = writer.offset() as usize;
        writer.write_all(&bytes[offset..]).unwrap();
        writer.finish().unwrap().publish().unwrap();
        true
    };
    let mut lease = node.store.lease();
    assert!(write(&node, &layers[0], &mut lease));
    let second = Digest::of(&layers[1]);
    lease.protect_blob(&second);
    let mut writer = node.store.content().writer(Some(&second)).unwrap();
    writer.write_all(&layers[1][..100]).unwrap();
    writer.suspend();
    lease.leave();
    assert_eq!(node.blob_count(), 1);
    assert_eq!(node.store.content().writer(Some(&second)).unwrap().offset(), 100);

    let mut lease = node.store.lease();
    assert!(
        !write(&node, &layers[0], &mut lease),
        "a whole layer is not fetched again"
    );
    assert!(write(&node, &layers[1], &mut lease));
    assert!(write(&node, &config, &mut lease));
    let manifest = json!({"schemaVersion": 2, "layers": links})
        .to_string()
        .into_bytes();
    assert!(write(&node, &manifest, &mut lease));
    let manifest = link("application/vnd.oci.image.manifest.v1+json", &manifest);
    let by_digest = format!("reg.example/app@{}", manifest.digest);
    let image = NewImage {
        config: Digest::of(&config),
        layers: links,
        manifest: Some(manifest.clone()),
        indexes: Vec::new(),
        references: ["reg.example/app:1", &by_digest]
            .map(|name| Reference::parse(name).unwrap())
            .to_vec(),
        parent: None,
    };
    node.store.add(vec![image], &mut lease, |_| {}).unwrap();
    drop(lease);
    let detail = node.store.inspect("reg.example/app:1").unwrap();
    assert_eq!(
        (detail.repo_tags.len(), &detail.repo_digests),
        (1, &vec![by_digest.clone()])
    );
    node.reopen();
    assert_eq!(node.store.manifest(&by_digest).unwrap().1.descriptor, manifest);
    let mut bytes = Vec::new();
    node.store
        .content()
        .reader(&second)
        .unwrap()
        .read_to_end(&mut bytes)
        .unwrap();
    assert_eq!(bytes, layers[1]);
}

fn link(media_type: &str, bytes: &[u8]) -> Descriptor {
    Descriptor {
        media_type: media_type.to_owned(),
        digest: Digest::of(bytes),
        size: bytes.len() as u64,
    }
}
