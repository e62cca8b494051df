//! A store of its own for a test, and images made on the spot.

use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use creel_distribution::registry::{Registry, RegistryAuth, Repository};
use creel_distribution::{
    BlobLocations, Line, Progress, PullRequest, Pulled, Puller, PushRequest, Pushed, Pusher, Result,
};
use creel_image::{Descriptor, ImageStore, Reference};
use creel_storage::Digest;
use serde_json::{Value, json};

use crate::server::{describe, quick, source};

pub const GZIP: &str = "application/vnd.oci.image.layer.v1.tar+gzip";
pub const ZSTD: &str = "application/vnd.oci.image.layer.v1.tar+zstd";
pub const PLAIN: &str = "application/vnd.oci.image.layer.v1.tar";
pub const CONFIG: &str = "application/vnd.oci.image.config.v1+json";
pub const MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";
pub const INDEX: &str = "application/vnd.oci.image.index.v1+json";

/// One node's images.
pub struct Node {
    pub store: Arc<ImageStore>,
    pub puller: Arc<Puller>,
    pub pusher: Pusher,
    dir: Option<tempfile::TempDir>,
}

impl Node {
    pub fn new() -> Self {
        Self::below(
            tempfile::Builder::new()
                .prefix("creel-transfer-")
                .tempdir()
                .unwrap(),
        )
    }

    /// One on a file system of its own that holds no more than `size`, as mount takes it.
    pub fn with_space(size: &str) -> Self {
        let dir = tempfile::Builder::new()
            .prefix("creel-transfer-")
            .tempdir()
            .unwrap();
        let options = format!("size={size}");
        let mount = Command::new("mount")
            .args(["-t", "tmpfs", "-o", &options, "tmpfs"])
            .arg(dir.path())
            .status();
        assert!(mount.unwrap().success());
        Self::below(dir)
    }

    fn below(dir: tempfile::TempDir) -> Self {
        let driver = creel_storage::open(Some("overlay2"), dir.path()).unwrap();
        let store = Arc::new(ImageStore::open(dir.path(), Arc::from(driver)).unwrap());
        let locations = Arc::new(BlobLocations::open(dir.path()));
        Self {
            puller: Arc::new(Puller::new(store.clone(), locations.clone())),
            pusher: Pusher::new(store.clone(), locations),
            store,
            dir: Some(dir),
        }
    }

    /// As after a restart of the program.
    pub fn reopened(mut self) -> Self {
        Self::below(self.dir.take().unwrap())
    }

    pub fn path(&self) -> &Path {
        self.dir.as_ref().unwrap().path()
    }

    /// Pulls a name. Returns the lines of progress, too.
    pub async fn pull(&self, name: &str) -> (Result<Vec<Pulled>>, Vec<Line>) {
        self.pull_as(request(name)).await
    }

    pub async fn pull_as(&self, request: PullRequest) -> (Result<Vec<Pulled>>, Vec<Line>) {
        let (progress, lines) = recorder();
        let pulled = self.puller.pull(request, progress).await;
        let lines = std::mem::take(&mut *lines.lock().unwrap());
        (pulled, lines)
    }

    pub async fn push(&self, name: &str) -> (Result<Vec<Pushed>>, Vec<Line>) {
        let (progress, lines) = recorder();
        let request = PushRequest {
            reference: Reference::parse(name).unwrap(),
            all_tags: false,
            registry: Registry::new(quick()),
            auth: RegistryAuth::default(),
            parallel: 0,
        };
        let mut all = Vec::new();
        let pushed = self
            .pusher
            .push(request, progress, |pushed| all.push(pushed.clone()))
            .await;
        let lines = std::mem::take(&mut *lines.lock().unwrap());
        (pushed.map(|()| all), lines)
    }

    /// Nothing is stored, not even a part.
    pub fn is_empty(&self) -> bool {
        let entries = |path: &str| std::fs::read_dir(self.path().join(path)).unwrap().count();
        self.store.content().list().unwrap().is_empty()
            && self.store.driver().layers().is_empty()
            && entries("content/ingest") == 0
            && entries("overlay2/staging") == 0
            && entries("overlay2/layers") == 0
    }

    /// A file of an image as a container would see it, in the topmost layer that has it.
    pub fn read(&self, name: &str, file: &str) -> Option<String> {
        let image = self.store.resolve(name).unwrap();
        image.layers.iter().rev().find_map(|chain| {
            let path = self
                .path()
                .join("overlay2/layers")
                .join(chain.hex())
                .join("diff")
                .join(file);
            std::fs::read_to_string(path).ok()
        })
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        if self.dir.is_none() {
            return;
        }
        // Only where it has a file system of its own.
        let umount = Command::new("umount")
            .args(["-q", "-l"])
            .arg(self.path())
            .stderr(Stdio::null())
            .status();
        drop(umount);
    }
}

pub fn request(name: &str) -> PullRequest {
    PullRequest {
        reference: Reference::parse(name).unwrap(),
        platform: String::new(),
        all_tags: false,
        registry: Registry::new(quick()),
        auth: RegistryAuth::default(),
        peers: None,
        only_peers: false,
        parallel: 0,
    }
}

pub fn recorder() -> (Progress, Arc<Mutex<Vec<Line>>>) {
    let lines = Arc::new(Mutex::new(Vec::new()));
    let reported = lines.clone();
    (
        Progress::new(move |line| reported.lock().unwrap().push(line)),
        lines,
    )
}

/// The statuses that one layer went through, each once.
pub fn states(lines: &[Line], id: &str) -> Vec<String> {
    let mut states: Vec<String> = lines
        .iter()
        .filter(|l| l.id == id)
        .map(|l| l.status.clone())
        .collect();
    states.dedup();
    states
}

/// A layer with these files.
pub fn tar(files: &[(&str, &[u8])]) -> Vec<u8> {
    let mut tar = tar::Builder::new(Vec::new());
    for (name, content) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        header.set_mode(0o644);
        header.set_mtime(1_700_000_000);
        tar.append_data(&mut header, name, *content).unwrap();
    }
    tar.into_inner().unwrap()
}

pub fn gzip(bytes: &[u8]) -> Bytes {
    let mut out = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    out.write_all(bytes).unwrap();
    out.finish().unwrap().into()
}

/// An image on its way into a registry.
pub struct TestImage {
    /// Media type, blob, and the plain archive.
    pub layers: Vec<(&'static str, Bytes, Vec<u8>)>,
    pub architecture: &'static str,
    pub os: &'static str,
}

impl TestImage {
    /// One with a layer for each of these archives, compressed by gzip.
    pub fn new(archives: Vec<Vec<u8>>) -> Self {
        let layers = archives.into_iter().map(|tar| (GZIP, gzip(&tar), tar));
        Self {
            layers: layers.collect(),
            architecture: "amd64",
            os: "linux",
        }
    }

    pub fn config(&self) -> Value {
        let diff_ids: Vec<_> = self
            .layers
            .iter()
            .map(|(_, _, plain)| Digest::of(plain))
            .collect();
        json!({
            "architecture": self.architecture, "os": self.os, "config": {"Cmd": ["sh"], "Labels": {"kind": "test"}},
            "rootfs": {"type": "layers", "diff_ids": diff_ids},
        })
    }

    pub fn manifest(&self, config: &[u8]) -> Value {
        let link = |media_type: &str, bytes: &[u8]| json!({"mediaType": media_type, "digest": Digest::of(bytes), "size": bytes.len()});
        let layers: Vec<_> = self
            .layers
            .iter()
            .map(|(kind, blob, _)| link(kind, blob))
            .collect();
        json!({"schemaVersion": 2, "mediaType": MANIFEST, "config": link(CONFIG, config), "layers": layers})
    }

    /// Uploads all of it under a tag or, without one, under its digest. Returns the manifest's descriptor.
    pub async fn upload(&self, repository: &Repository, tag: &str) -> Descriptor {
        let config = Bytes::from(self.config().to_string());
        let manifest = self.manifest(&config);
        self.upload_as(repository, tag, config, manifest).await
    }

    pub async fn upload_as(
        &self,
        repository: &Repository,
        tag: &str,
        config: Bytes,
        manifest: Value,
    ) -> Descriptor {
        for blob in self.layers.iter().map(|(_, blob, _)| blob).chain([&config]) {
            let described = describe("", blob);
            repository
                .upload_blob(&described, &[], source(blob), |_| {})
                .await
                .unwrap();
        }
        put(repository, tag, MANIFEST, manifest).await
    }
}

pub async fn put(repository: &Repository, tag: &str, media_type: &str, document: Value) -> Descriptor {
    let document = Bytes::from(document.to_string());
    let described = describe(media_type, &document);
    let tag = if tag.is_empty() {
        described.digest.as_str()
    } else {
        tag
    };
    repository.put_manifest(tag, media_type, document).await.unwrap();
    described
}
