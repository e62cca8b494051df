//! Each request of a pull and of a push fails once in turn.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use creel_image::ImportOptions;
use serde_json::json;

use crate::http::HttpServer;
use crate::node::{INDEX, Node, TestImage, put, tar};
use crate::server::{DockerRegistry, Fault, content, proxy};

type NewFault = fn() -> Fault;

const BAD_GATEWAY: &str = "502 Bad Gateway";
const FAULTS: [(&str, NewFault); 4] = [
    ("502 before", || {
        Fault::Answer(BAD_GATEWAY, String::new(), Vec::new())
    }),
    ("502 after", || Fault::LoseAnswer(Some(BAD_GATEWAY))),
    ("closed before", || Fault::CutUpload(0)),
    ("closed after", || Fault::LoseAnswer(None)),
];

/// Calls `transfer` with a new repository's name and a proxy, for each fault of each request. Returns the failures.
async fn failures(
    registry: &DockerRegistry,
    transfer: impl AsyncFn(&HttpServer, &str) -> creel_distribution::Result<()>,
) -> Vec<String> {
    let mut failures = Vec::new();
    for (kind, (name, fault)) in FAULTS.into_iter().enumerate() {
        for number in 0.. {
            let count = Arc::new(AtomicUsize::new(0));
            let counter = count.clone();
            let proxy = proxy(&registry.host, move |_, _| {
                match counter.fetch_add(1, Ordering::Relaxed) == number {
                    true => fault(),
                    false => Fault::None,
                }
            });
            if let Err(error) = transfer(&proxy, &format!("app{kind}-{number}")).await {
                failures.push(format!("{name}, request {number}: {error}"));
            }
            if count.load(Ordering::Relaxed) <= number {
                assert!(number > 4, "only {number} requests");
                break;
            }
        }
    }
    failures
}

#[tokio::test(flavor = "multi_thread")]
async fn a_push_survives_the_failure_of_any_request() {
    let (registry, node) = (DockerRegistry::start(), Node::new());
    let options = ImportOptions {
        reference: Some("made:1".to_owned()),
        ..Default::default()
    };
    let files = tar(&[("a", &content(1, 5000))]);
    node.store.import(&files[..], &options, |_| {}).unwrap();
    let failures = failures(&registry, async |proxy, path| {
        // The second push mounts the layer of the first.
        for path in [path, &format!("{path}-copy")] {
            let name = format!("{}/{path}:1", proxy.host);
            node.store.tag("made:1", &name).unwrap();
            let pushed = node.push(&name).await.0?;
            // A registry accepts a manifest only if it has all blobs.
            let stored = registry.repository(path).head("1").await.unwrap();
            assert_eq!(stored.digest, pushed[0].digest);
        }
        Ok(())
    });
    assert_eq!(failures.await, [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pull_survives_the_failure_of_any_request() {
    let registry = DockerRegistry::start();
    let repository = registry.repository("app");
    let image = TestImage::new(vec![tar(&[("a", b"1")]), tar(&[("b", b"2")])]);
    let manifest = image.upload(&repository, "").await;
    let entry = json!({"mediaType": manifest.media_type, "digest": manifest.digest, "size": manifest.size});
    let index = json!({"schemaVersion": 2, "mediaType": INDEX, "manifests": [entry]});
    put(&repository, "1", INDEX, index).await;
    let failures = failures(&registry, async |proxy, _| {
        let (node, name) = (Node::new(), format!("{}/app:1", proxy.host));
        node.pull(&name).await.0?;
        assert_eq!(node.read(&name, "b").as_deref(), Some("2"));
        Ok(())
    });
    assert_eq!(failures.await, [""; 0]);
}
