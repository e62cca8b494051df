//! Pulls: what comes, in which words, and what is left of those that fail.

use std::time::Duration;

use creel_distribution::Error;
use creel_distribution::registry::ErrorKind;
use serde_json::json;

use crate::http::Request;
use crate::node::{GZIP, INDEX, Node, PLAIN, TestImage, ZSTD, gzip, put, recorder, request, states, tar};
use crate::server::{DockerRegistry, Fault, content, proxy};

fn two_layers() -> TestImage {
    TestImage::new(vec![
        tar(&[("etc/name", b"one"), ("a", b"1")]),
        tar(&[("a", b"2")]),
    ])
}

#[tokio::test(flavor = "multi_thread")]
async fn pull_reports_dockers_progress_messages() {
    let (registry, node) = (DockerRegistry::start(), Node::new());
    let image = two_layers();
    let manifest = image.upload(&registry.repository("team/app"), "1").await;
    let name = format!("{}/team/app:1", registry.host);
    let (pulled, lines) = node.pull(&name).await;
    let pulled = pulled.unwrap();
    assert_eq!((&pulled[0].digest, pulled[0].is_new), (&manifest.digest, true));
    assert_eq!(node.read(&name, "etc/name").as_deref(), Some("one"));
    assert_eq!(node.read(&name, "a").as_deref(), Some("2"));
    let detail = node.store.inspect(&name).unwrap();
    assert_eq!(detail.repo_tags, std::slice::from_ref(&name));
    assert_eq!(
        detail.repo_digests,
        [format!("{}/team/app@{}", registry.host, manifest.digest)]
    );

    assert_eq!(
        (lines[0].id.as_str(), lines[0].status.as_str()),
        ("1", "Pulling from team/app")
    );
    for (_, blob, _) in &image.layers {
        let id = creel_storage::Digest::of(blob).short().to_owned();
        let mut expected = vec![
            "Pulling fs layer",
            "Downloading",
            "Verifying Checksum",
            "Download complete",
            "Extracting",
            "Pull complete",
        ];
        let states = states(&lines, &id);
        // A layer that is unpacked as soon as it has arrived reports no progress of unpacking.
        expected.retain(|state| *state != "Extracting" || states.iter().any(|reported| reported == state));
        assert_eq!(states, expected);
    }
    let last: Vec<_> = lines[lines.len() - 2..]
        .iter()
        .map(|line| line.status.clone())
        .collect();
    assert_eq!(
        last,
        [
            format!("Digest: {}", manifest.digest),
            format!("Status: Downloaded newer image for {name}")
        ]
    );

    let (again, lines) = node.pull(&name).await;
    assert!(!again.unwrap()[0].is_new);
    let states: Vec<_> = lines.iter().map(|line| line.status.as_str()).collect();
    assert_eq!(states[1..3], ["Already exists", "Already exists"]);
    assert_eq!(
        *states.last().unwrap(),
        format!("Status: Image is up to date for {name}")
    );
    let node = node.reopened();
    assert_eq!(node.read(&name, "a").as_deref(), Some("2"));
}

#[tokio::test(flavor = "multi_thread")]
async fn plain_gzip_and_zstd_layers_of_an_index_by_platform_and_digest() {
    let (registry, node) = (DockerRegistry::start(), Node::new());
    let repository = registry.repository("app");
    let mut image = two_layers();
    let (plain, zstd) = (tar(&[("b", b"plain")]), tar(&[("c", b"zstd")]));
    image.layers.push((PLAIN, plain.clone().into(), plain));
    image
        .layers
        .push((ZSTD, zstd::encode_all(&zstd[..], 1).unwrap().into(), zstd));
    let mut other = TestImage::new(vec![tar(&[("a", b"arm")])]);
    other.architecture = "arm64";
    let (first, second) = (
        image.upload(&repository, "").await,
        other.upload(&repository, "").await,
    );
    let entry = |link: &creel_image::Descriptor, architecture: &str| {
        json!({"mediaType": link.media_type, "digest": link.digest, "size": link.size,
               "platform": {"os": "linux", "architecture": architecture}})
    };
    let index = json!({"schemaVersion": 2, "mediaType": INDEX, "manifests": [entry(&second, "arm64"), entry(&first, "amd64")]});
    let index = put(&repository, "latest", INDEX, index).await;

    let name = format!("{}/app", registry.host);
    let mut asked = request(&name);
    asked.platform = "linux/amd64".into();
    let (pulled, _) = node.pull_as(asked.clone()).await;
    assert_eq!(pulled.unwrap()[0].digest, index.digest);
    assert_eq!(node.read(&name, "b").as_deref(), Some("plain"));
    assert_eq!(node.read(&name, "c").as_deref(), Some("zstd"));
    asked.platform = "linux/arm64".into();
    node.pull_as(asked.clone()).await.0.unwrap();
    assert_eq!(node.read(&name, "a").as_deref(), Some("arm"));
    asked.platform = "linux/s390x".into();
    let error = node.pull_as(asked).await.0.unwrap_err();
    assert_eq!(
        error.to_string(),
        "no matching manifest for linux/s390x in the manifest list entries"
    );

    // The digest decides, whatever tag is beside it.
    let pinned = format!("{name}:other@{}", first.digest);
    let (pulled, lines) = node.pull(&pinned).await;
    assert_eq!(pulled.unwrap()[0].digest, first.digest);
    assert_eq!(
        lines.last().unwrap().status,
        format!("Status: Downloaded newer image for {name}@{}", first.digest)
    );
    assert_eq!(
        node.read(&format!("{name}@{}", first.digest), "b").as_deref(),
        Some("plain")
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_images_are_rejected_and_cleaned_up() {
    let (registry, node) = (DockerRegistry::start(), Node::new());
    let repository = registry.repository("bad");
    let image = two_layers();
    let config = image.config();
    let mut cases = Vec::new();
    let mut swapped = config.clone();
    swapped["rootfs"]["diff_ids"].as_array_mut().unwrap().reverse();
    cases.push((swapped, image.layers.clone(), "digest mismatch"));
    let mut fewer = config.clone();
    fewer["rootfs"]["diff_ids"].as_array_mut().unwrap().pop();
    cases.push((
        fewer,
        image.layers.clone(),
        "1 layers in its configuration and 2 in its manifest",
    ));
    let mut windows = config.clone();
    windows["os"] = "windows".into();
    cases.push((
        windows,
        image.layers.clone(),
        "image operating system \"windows\" cannot be used on this platform",
    ));
    let escaping = escaping_tar();
    let mut out = config.clone();
    out["rootfs"]["diff_ids"][1] = json!(creel_storage::Digest::of(&escaping));
    cases.push((
        out,
        vec![image.layers[0].clone(), (GZIP, gzip(&escaping), escaping)],
        "leads outside of the layer",
    ));
    for (config, layers, text) in cases {
        let image = TestImage {
            layers,
            architecture: "amd64",
            os: "linux",
        };
        let config = bytes::Bytes::from(config.to_string());
        let manifest = image.manifest(&config);
        image.upload_as(&repository, "1", config, manifest).await;
        let error = node
            .pull(&format!("{}/bad:1", registry.host))
            .await
            .0
            .unwrap_err();
        assert!(error.to_string().contains(text), "{error} has not {text:?}");
        assert!(node.is_empty(), "{text}");
    }
    let missing = node
        .pull(&format!("{}/bad:none", registry.host))
        .await
        .0
        .unwrap_err();
    let Error::Registry(missing) = missing else {
        panic!("{missing}")
    };
    assert_eq!(missing.kind(), ErrorKind::NotFound);
}

fn escaping_tar() -> Vec<u8> {
    let mut bytes = tar(&[("xx/escaped", b"out")]);
    bytes[..2].copy_from_slice(b"..");
    let sum: u32 = bytes[..512]
        .iter()
        .enumerate()
        .map(|(at, b)| {
            if (148..156).contains(&at) {
                32
            } else {
                u32::from(*b)
            }
        })
        .sum();
    bytes[148..156].copy_from_slice(format!("{sum:06o}\0 ").as_bytes());
    bytes
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_pulls_download_each_layer_once() {
    let (registry, node) = (DockerRegistry::start(), Node::new());
    let big = content(1, 8 << 20);
    let image = TestImage::new(vec![tar(&[("big", &big)]), tar(&[("a", b"2")])]);
    image.upload(&registry.repository("app"), "1").await;
    image.upload(&registry.repository("app"), "2").await;
    let gets = std::sync::Arc::new(std::sync::atomic::AtomicUsize::new(0));
    let seen = gets.clone();
    let proxy = proxy(&registry.host, move |request: &Request, _| {
        if request.method == "GET" && request.target.contains("/blobs/") {
            seen.fetch_add(1, std::sync::atomic::Ordering::SeqCst);
        }
        Fault::None
    });
    let names: Vec<_> = ["1", "2", "1"]
        .map(|tag| format!("{}/app:{tag}", proxy.host))
        .into();
    let (a, b, c) = tokio::join!(node.pull(&names[0]), node.pull(&names[1]), node.pull(&names[2]));
    for pulled in [a, b, c] {
        pulled.0.unwrap();
    }
    // Two layers once each; the small configuration may come for each pull.
    assert!(gets.load(std::sync::atomic::Ordering::SeqCst) <= 5);
    assert_eq!(node.read(&names[1], "a").as_deref(), Some("2"));
}

#[tokio::test(flavor = "multi_thread")]
async fn cancelled_pull_is_resumed_by_the_next_one() {
    let (registry, node) = (DockerRegistry::start(), Node::new());
    let (small, big) = (tar(&[("a", b"1")]), tar(&[("big", &content(2, 4 << 20))]));
    let big_digest = creel_storage::Digest::of(&gzip(&big));
    let image = TestImage::new(vec![small, big]);
    image.upload(&registry.repository("app"), "1").await;
    let offsets = std::sync::Arc::new(std::sync::Mutex::new(Vec::new()));
    let seen = offsets.clone();
    let proxy = proxy(&registry.host, move |request: &Request, number| {
        if request.method != "GET" || !request.target.contains("/blobs/") {
            return Fault::None;
        }
        let range = request
            .headers
            .lines()
            .find(|line| line.to_ascii_lowercase().starts_with("range:"));
        seen.lock().unwrap().push(range.map(str::to_owned));
        let is_big = request.target.contains(big_digest.hex());
        match is_big && number == 0 {
            true => Fault::Silence(1 << 20, Duration::from_secs(120)),
            false => Fault::None,
        }
    });
    let name = format!("{}/app:1", proxy.host);
    let (progress, _lines) = recorder();
    let (puller, asked) = (node.puller.clone(), request(&name));
    let pulling = tokio::spawn(async move { puller.pull(asked, progress).await.map(drop) });
    // The small layer is there, and of the big one what came before the silence.
    let partial = || {
        let entries = std::fs::read_dir(node.path().join("content/ingest"))
            .unwrap()
            .flatten();
        entries
            .filter_map(|entry| Some(entry.metadata().ok()?.len()))
            .sum::<u64>()
    };
    while node.store.driver().layers().is_empty() || partial() < 1 << 20 {
        assert!(!pulling.is_finished());
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    pulling.abort();
    assert!(pulling.await.unwrap_err().is_cancelled());
    assert!(node.store.resolve(&name).is_err());
    node.pull(&name).await.0.unwrap();
    let ranges: Vec<_> = offsets.lock().unwrap().iter().flatten().cloned().collect();
    assert_eq!(ranges.len(), 1, "{ranges:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn pull_on_a_full_disk_is_rolled_back() {
    let (registry, node) = (DockerRegistry::start(), Node::with_space("24m"));
    let small = TestImage::new(vec![tar(&[("a", b"1")])]);
    small.upload(&registry.repository("app"), "small").await;
    // The blob fits, its files do not.
    let zeros = (0..640)
        .map(|n: u32| vec![n as u8; 65_536])
        .collect::<Vec<_>>()
        .concat();
    let layers = vec![
        tar(&[("a", b"1")]),
        tar(&[("b", &content(4, 4 << 20))]),
        tar(&[("big", &zeros)]),
    ];
    TestImage::new(layers)
        .upload(&registry.repository("app"), "big")
        .await;
    let error = node
        .pull(&format!("{}/app:big", registry.host))
        .await
        .0
        .unwrap_err();
    let Error::Image(error) = error else {
        panic!("{error}")
    };
    assert_eq!(error.kind(), creel_image::ErrorKind::NoSpace, "{error}");
    assert!(node.is_empty());
    node.pull(&format!("{}/app:small", registry.host))
        .await
        .0
        .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_layer_that_is_unpacked_already_is_complete_only_after_its_download() {
    let (registry, node) = (DockerRegistry::start(), Node::new());
    let image = two_layers();
    image.upload(&registry.repository("app"), "1").await;
    let name = format!("{}/app:1", registry.host);
    node.pull(&name).await.0.unwrap();
    let blob = creel_storage::Digest::of(&image.layers[0].1);
    node.store.content().remove(&blob).unwrap();
    let (pulled, lines) = node.pull(&name).await;
    pulled.unwrap();
    let states = states(&lines, blob.short());
    assert_eq!(states[states.len() - 2..], ["Download complete", "Pull complete"]);
}

/// Needs a processor from 2009 or later.
#[cfg(target_arch = "x86_64")]
#[tokio::test(flavor = "multi_thread")]
async fn the_highest_available_level_of_the_processor_is_pulled() {
    let registry = DockerRegistry::start();
    let repository = registry.repository("app");
    let mut entries = Vec::new();
    for level in ["v1", "v2", "v9"] {
        let image = TestImage::new(vec![tar(&[("level", level.as_bytes())])]);
        let link = image.upload(&repository, "").await;
        entries.push(
            json!({"mediaType": link.media_type, "digest": link.digest, "size": link.size,
                            "platform": {"os": "linux", "architecture": "amd64", "variant": level}}),
        );
    }
    for (tag, entries) in [("all", &entries[..]), ("new", &entries[1..])] {
        let index = json!({"schemaVersion": 2, "mediaType": INDEX, "manifests": entries});
        put(&repository, tag, INDEX, index).await;
    }
    // Like a node with an older processor, it has only the first level.
    let second = entries[1]["digest"].as_str().unwrap().to_owned();
    let partial = proxy(&registry.host, move |request, _| {
        match request.target.ends_with(&second) {
            true => Fault::Answer("404 Not Found", String::new(), Vec::new()),
            false => Fault::None,
        }
    });
    for (host, tag, platform, level) in [
        (&registry.host, "all", "", "v2"),
        (&registry.host, "new", "", "v2"),
        (&registry.host, "all", "linux/amd64", "v1"),
        (&registry.host, "new", "linux/amd64", "v2"),
        (&partial.host, "all", "", "v1"),
    ] {
        let (node, name) = (Node::new(), format!("{host}/app:{tag}"));
        let mut asked = request(&name);
        asked.platform = platform.into();
        node.pull_as(asked).await.0.unwrap();
        assert_eq!(
            node.read(&name, "level").as_deref(),
            Some(level),
            "{name} {platform}"
        );
    }
}
