//! Manifests by chance are read or refused, and never with a panic.

use creel_distribution::registry::{Document, ErrorKind, Manifest};
use serde_json::json;

use crate::server::{IMAGE, LAYER, describe};

const KEPT: [u64; 4] = [1, 2, 3, 4];
const INDEX: &str = "application/vnd.oci.image.index.v1+json";

fn read(media_type: &str, document: &[u8]) -> creel_distribution::registry::Result<Document> {
    let manifest = Manifest {
        descriptor: describe(media_type, document),
        document: document.to_vec().into(),
    };
    manifest.read()
}

fn entry(media_type: &str) -> serde_json::Value {
    json!({"mediaType": media_type, "digest": describe("", b"").digest, "size": 5})
}

fn image() -> serde_json::Value {
    let config = entry("application/vnd.oci.image.config.v1+json");
    json!({"schemaVersion": 2, "mediaType": IMAGE, "config": config, "layers": [entry(LAYER), entry(LAYER)]})
}

#[test]
fn random_manifests_are_parsed_or_rejected() {
    let platform = json!({"os": "linux", "architecture": "arm64", "variant": "v8", "os.version": "1"});
    let mut one = entry(IMAGE);
    one["platform"] = platform;
    let index = json!({"schemaVersion": 2, "manifests": [one, entry(IMAGE)]});
    assert!(matches!(
        read(IMAGE, image().to_string().as_bytes()),
        Ok(Document::Image(_))
    ));
    let Ok(Document::Index(entries)) = read(INDEX, index.to_string().as_bytes()) else {
        panic!("no index");
    };
    assert_eq!(entries[0].platform.as_ref().unwrap().os_version, "1");
    creel_fuzz::run(&KEPT, |rng| {
        let (media_type, mut value) = if rng.once_in(2) {
            (IMAGE, image())
        } else {
            (INDEX, index.clone())
        };
        if rng.once_in(2) {
            creel_fuzz::json(rng, &mut value);
        }
        let mut document = value.to_string().into_bytes();
        if rng.once_in(2) {
            creel_fuzz::bytes(rng, &mut document);
        }
        if let Err(error) = read(media_type, &document) {
            assert!(
                matches!(error.kind(), ErrorKind::Damaged | ErrorKind::Unsupported),
                "{error}"
            );
        }
    });
}

#[test]
fn non_image_manifests_are_rejected_with_a_reason() {
    let mut cases = vec![(json!({"schemaVersion": 1, "fsLayers": []}), "schema 1")];
    let mut changed = |change: fn(&mut serde_json::Value), words| {
        let mut value = image();
        change(&mut value);
        cases.push((value, words));
    };
    changed(
        |v| v["config"]["mediaType"] = "application/vnd.cncf.helm.config.v1+json".into(),
        "unsupported media type",
    );
    changed(
        |v| v["layers"][0]["mediaType"] = "text/plain".into(),
        "unsupported media type text/plain",
    );
    changed(|v| v["layers"][0]["urls"] = json!(["https://x"]), "foreign layer");
    changed(|v| v["layers"][0]["size"] = (-1).into(), "size -1");
    changed(
        |v| v["layers"][0]["digest"] = "sha512:00".into(),
        "is not a sha256 digest",
    );
    changed(
        |v| v["layers"] = vec![entry(LAYER); 10_000].into(),
        "10000 layers",
    );
    changed(|v| v["manifests"] = json!([]), "neither an image nor an index");
    changed(|v| v["mediaType"] = INDEX.into(), "but the manifest states");
    for (value, words) in cases {
        let error = read(IMAGE, value.to_string().as_bytes()).unwrap_err();
        assert!(error.to_string().contains(words), "{error}");
    }
    let deep = "[".repeat(1 << 20);
    assert_eq!(
        read(IMAGE, deep.as_bytes()).unwrap_err().kind(),
        ErrorKind::Damaged
    );
}
