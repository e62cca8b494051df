//! Image archives by chance: loaded whole or refused whole, and never with a panic.

use crate::common::{Node, bzip2, docker_archive, gzip, index_archive, layer, oci_archive, xz, zstd};
use creel_fuzz::Rng;
use creel_image::{ErrorKind, ImportOptions};
use serde_json::{Value, json};

const KEPT: [u64; 4] = [1, 2, 3, 4];

fn archive(rng: &mut Rng) -> Vec<u8> {
    let layers = [layer(&[("a", "1"), ("b/c", "2")]), layer(&[("b/.wh.c", "")])];
    let mut config: Value = serde_json::from_slice(&crate::common::config(&layers, "/app")).unwrap();
    if rng.once_in(2) {
        creel_fuzz::json(rng, &mut config);
    }
    let mut bytes = match rng.below(4) {
        0 => docker_archive(&[(&["app:1", "app:2"], &layers, "/app")]),
        1 => {
            let media = "application/vnd.oci.image.layer.v1.tar+gzip";
            let blobs = [(gzip(&layers[0]), media), (gzip(&layers[1]), media)];
            let mut annotations = json!({"org.opencontainers.image.ref.name": "latest"});
            creel_fuzz::json(rng, &mut annotations);
            oci_archive(&blobs, config.to_string().as_bytes(), annotations)
        }
        2 => index_archive(&layers, "/app", "app:3").0,
        _ => {
            let media = "application/vnd.oci.image.layer.v1.tar+zstd";
            let blobs = [(zstd(&layers[0]), media), (layers[1].clone(), "")];
            oci_archive(&blobs, config.to_string().as_bytes(), json!({}))
        }
    };
    if rng.once_in(2) {
        creel_fuzz::bytes(rng, &mut bytes);
    }
    let mut bytes = match rng.below(8) {
        0 => gzip(&bytes),
        1 => zstd(&bytes),
        2 => bzip2(&bytes),
        3 => xz(&bytes, &[]),
        _ => bytes,
    };
    if rng.once_in(4) {
        creel_fuzz::bytes(rng, &mut bytes);
    }
    bytes
}

#[test]
fn random_images_are_loaded_atomically() {
    let node = Node::with_driver("vfs");
    creel_fuzz::run(&KEPT, |rng| {
        let bytes = archive(rng);
        let loaded = node.store.load(&bytes[..], |_| {});
        match loaded {
            Ok(images) => {
                for image in images {
                    let id = image.id.to_string();
                    node.store.inspect(&id).unwrap();
                    node.store.history(&id).unwrap();
                    let manifest = node.store.manifest(&id).unwrap().1;
                    let by_digest = manifest.descriptor.digest.as_str();
                    assert_eq!(node.store.resolve(by_digest).unwrap().id, image.id);
                    let force = creel_image::RemoveOptions {
                        force: true,
                        ..Default::default()
                    };
                    let _ = node.store.remove(&id, force, &|_| None);
                }
            }
            Err(error) => {
                let known = [
                    ErrorKind::InvalidArchive,
                    ErrorKind::InvalidArgument,
                    ErrorKind::Unsupported,
                ];
                assert!(known.contains(&error.kind()), "{:?}: {error}", error.kind());
            }
        }
        assert!(node.is_empty());
    });
}

#[test]
fn random_file_systems_are_imported_atomically() {
    let node = Node::with_driver("vfs");
    creel_fuzz::run(&KEPT, |rng| {
        let mut bytes = layer(&[("a", "1"), ("b/c", "2")]);
        bytes = match rng.below(6) {
            0 | 1 => gzip(&bytes),
            2 => bzip2(&bytes),
            3 => xz(&bytes, &[]),
            _ => bytes,
        };
        creel_fuzz::bytes(rng, &mut bytes);
        let options = ImportOptions::default();
        if let Ok(id) = node.store.import(&bytes[..], &options, |_| {}) {
            let _ = node.store.remove(&id.to_string(), Default::default(), &|_| None);
        }
        assert!(node.is_empty());
    });
}
