//! Images as other nodes read them, verified, and collected.

use creel_engine::proto::{self, ImageRef};
use tokio::io::AsyncReadExt;
use tokio::net::UnixStream;
use tonic::Code;

use crate::image;
use crate::requests::spec;
use crate::test_engine::{LIMIT, TestEngine};

impl TestEngine {
    async fn manifest(&self, name: &str) -> Result<proto::ImageManifest, tonic::Status> {
        let request = ImageRef { r#ref: name.into() };
        Ok(self.images().get_manifest(request).await?.into_inner())
    }

    async fn blob(&self, digest: &str, offset: u64) -> Result<Vec<u8>, tonic::Status> {
        let request = proto::ReadBlobRequest {
            digest: digest.into(),
            offset,
        };
        let reply = self.images().read_blob(request).await?.into_inner();
        let mut socket = UnixStream::connect(reply.socket).await.unwrap();
        let mut bytes = Vec::new();
        let read = tokio::time::timeout(LIMIT, socket.read_to_end(&mut bytes));
        read.await.expect("the blob ends").unwrap();
        Ok(bytes)
    }

    pub async fn verify(&self, repair: bool) -> proto::VerifyImagesReply {
        let request = proto::VerifyImagesRequest {
            refs: Vec::new(),
            repair,
        };
        self.images().verify(request).await.unwrap().into_inner()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn manifests_and_blobs_are_served_by_digest() {
    let engine = TestEngine::start().await;
    let manifest = engine.manifest(image::NAME).await.unwrap();
    let by_digest = engine
        .manifest(&format!("{}@{}", image::NAME, manifest.digest))
        .await;
    assert_eq!(by_digest.unwrap(), manifest);
    assert_eq!(engine.manifest(&manifest.digest).await.unwrap(), manifest);
    let document: serde_json::Value = serde_json::from_slice(&manifest.document).unwrap();
    let layer = document["layers"][0]["digest"].as_str().unwrap();
    let archive = image::archive();
    let unknown = format!("sha256:{}", "0".repeat(64));
    let request = proto::StatBlobsRequest {
        digests: vec![layer.into(), unknown.clone(), manifest.image_id.clone()],
    };
    let sizes = engine
        .images()
        .stat_blobs(request)
        .await
        .unwrap()
        .into_inner()
        .sizes;
    assert_eq!(sizes[..2], [archive.len() as i64, -1]);
    assert_eq!(sizes[2], document["config"]["size"].as_i64().unwrap());
    assert!(engine.blob(layer, 0).await.unwrap() == archive);
    assert!(engine.blob(layer, 5000).await.unwrap() == archive[5000..]);
    assert_eq!(engine.blob(layer, archive.len() as u64).await.unwrap(), b"");
    for (digest, offset, code) in [
        (layer, archive.len() as u64 + 1, Code::InvalidArgument),
        (&*unknown, 0, Code::NotFound),
        ("sha256:../../images.json", 0, Code::InvalidArgument),
    ] {
        assert_eq!(
            engine.blob(digest, offset).await.unwrap_err().code(),
            code,
            "{digest}"
        );
    }
    assert_eq!(engine.manifest("nope").await.unwrap_err().code(), Code::NotFound);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn blob_stays_readable_while_its_image_is_removed() {
    let engine = TestEngine::start().await;
    let manifest = engine.manifest(image::NAME).await.unwrap();
    let document: serde_json::Value = serde_json::from_slice(&manifest.document).unwrap();
    let layer = document["layers"][0]["digest"].as_str().unwrap().to_owned();
    let request = proto::ReadBlobRequest {
        digest: layer.clone(),
        offset: 0,
    };
    let reply = engine.images().read_blob(request).await.unwrap().into_inner();
    let mut socket = UnixStream::connect(reply.socket).await.unwrap();
    let mut first = [0; 1];
    socket.read_exact(&mut first).await.unwrap();
    let remove = proto::RemoveImageRequest {
        r#ref: image::NAME.into(),
        ..Default::default()
    };
    engine.images().remove(remove).await.unwrap();
    let path = engine
        .dir
        .path()
        .join("data/content/sha256")
        .join(&layer["sha256:".len()..]);
    assert!(path.exists(), "who reads it holds it");
    let mut rest = Vec::new();
    socket.read_to_end(&mut rest).await.unwrap();
    assert!([&first[..], &rest].concat() == image::archive());
    crate::requests::until("it goes when nobody reads it", async || !path.exists()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn gc_keeps_images_in_use_and_verify_reports_corruption() {
    let engine = TestEngine::start().await;
    assert_eq!(engine.verify(false).await.faults, []);
    let id = engine.create("user", spec(&["exit", "0"])).await.unwrap();
    let unused = engine.import(r#"{"Labels": {"unused": "yes"}}"#).await;
    let tag = proto::TagRequest {
        source: unused.clone(),
        target: "unused:1".into(),
    };
    engine.images().tag(tag).await.unwrap();
    let used = engine.inspect("user").await.unwrap().image_id;
    let tag = proto::TagRequest {
        source: used.clone(),
        target: image::NAME.into(),
    };
    engine.images().tag(tag).await.unwrap();
    tokio::time::sleep(std::time::Duration::from_millis(2100)).await;
    let policy = proto::CollectImagesRequest {
        max_age_seconds: 1,
        ..Default::default()
    };
    let collected = engine.images().collect(policy).await.unwrap().into_inner();
    assert_eq!(collected.untagged, ["unused:1"]);
    assert!(collected.deleted.contains(&unused) && !collected.deleted.contains(&used));
    let manifest = engine.manifest(image::NAME).await.unwrap();
    let blob = engine
        .dir
        .path()
        .join("data/content/sha256")
        .join(&manifest.image_id["sha256:".len()..]);
    std::fs::write(blob, b"{}").unwrap();
    let faults = engine.verify(true).await.faults;
    assert_eq!((faults.len(), &*faults[0].image), (1, image::NAME));
    assert_eq!(faults[0].digest, manifest.image_id);
    engine.start_container(&id).await.unwrap();
    assert_eq!(engine.wait_for(&id).await, 0, "what is unpacked can be used");
}
