//! Shorthands for builds, and tests of what a build as a whole does.

use creel_engine::proto::build_reply::Kind;
use creel_engine::proto::{self, ContainerSpec, FileSource, RunStepRequest, StepRecord, file_source};
use tokio::io::AsyncWriteExt;
use tokio::net::UnixStream;
use tonic::{Status, Streaming};

use crate::image;
use crate::requests::{assert_code, until};
use crate::test_engine::{LIMIT, TestEngine};

/// A build; it ends when this is dropped.
pub struct Build<'a> {
    pub engine: &'a TestEngine,
    pub id: String,
    _call: Streaming<proto::BuildRef>,
}

/// What an operation replied.
#[derive(Debug, Default)]
pub struct Replied {
    pub output: String,
    pub files: Option<proto::FilesRef>,
    pub result: Option<proto::StepResult>,
    pub exit_code: i32,
}

/// Reads an operation's replies to their end.
pub async fn replied(mut stream: Streaming<proto::BuildReply>, archive: &[u8]) -> Result<Replied, Status> {
    let mut replied = Replied::default();
    loop {
        let next = tokio::time::timeout(LIMIT, stream.message());
        let Some(reply) = next.await.expect("the operation ends")? else {
            return Ok(replied);
        };
        match reply.kind.unwrap() {
            Kind::Socket(path) => {
                let mut socket = UnixStream::connect(path).await.unwrap();
                socket.write_all(archive).await.unwrap();
                socket.shutdown().await.unwrap();
            }
            Kind::Output(output) => replied.output += &String::from_utf8(output.data).unwrap(),
            Kind::Transfer(_) | Kind::Container(_) => {}
            Kind::Files(files) => replied.files = Some(files),
            Kind::Result(result) => replied.result = Some(result),
            Kind::ExitCode(code) | Kind::OomExitCode(code) => replied.exit_code = code,
        }
    }
}

/// A step's record with a key made of one digit.
pub fn record(key: char) -> Option<StepRecord> {
    Some(StepRecord {
        key: key.to_string().repeat(64),
        description: format!("RUN {key}"),
        kind: String::new(),
    })
}

/// The files of an image as a source.
pub fn of_image(id: &str) -> Option<FileSource> {
    Some(FileSource {
        kind: Some(file_source::Kind::Image(id.into())),
    })
}

/// Received files as a source.
pub fn of_files(files: &proto::FilesRef) -> Option<FileSource> {
    Some(FileSource {
        kind: Some(file_source::Kind::Files(files.id.clone())),
    })
}

impl TestEngine {
    pub async fn build(&self) -> Build<'_> {
        let mut call = self
            .builds()
            .begin(proto::BeginBuildRequest {})
            .await
            .unwrap()
            .into_inner();
        let id = call.message().await.unwrap().unwrap().id;
        Build {
            engine: self,
            id,
            _call: call,
        }
    }

    /// The id of the tests' image.
    pub async fn base(&self) -> String {
        let request = proto::ImageRef {
            r#ref: image::NAME.into(),
        };
        self.images().inspect(request).await.unwrap().into_inner().id
    }

    /// The build cache's records.
    pub async fn cached(&self) -> Vec<proto::BuildCacheRecord> {
        let request = proto::BuildDiskUsageRequest::default();
        self.builds()
            .disk_usage(request)
            .await
            .unwrap()
            .into_inner()
            .records
    }
}

impl Build<'_> {
    /// A request to run the tests' helper with these words.
    pub fn run_request(&self, image: &str, words: &[&str]) -> RunStepRequest {
        RunStepRequest {
            build: self.id.clone(),
            image: image.into(),
            spec: Some(ContainerSpec {
                cmd: ["/bin/helper"]
                    .iter()
                    .chain(words)
                    .map(|w| (*w).to_owned())
                    .collect(),
                ..ContainerSpec::default()
            }),
            ..RunStepRequest::default()
        }
    }

    pub async fn send(&self, request: RunStepRequest) -> Result<Replied, Status> {
        let stream = self.engine.builds().run(request).await?.into_inner();
        replied(stream, &[]).await
    }

    /// Runs the helper with these words on an image; gives the result's id.
    pub async fn run(&self, image: &str, words: &[&str]) -> String {
        let done = self.send(self.run_request(image, words)).await.unwrap();
        done.result
            .unwrap_or_else(|| panic!("{words:?}: {}", done.output))
            .image
    }

    pub async fn receive(&self, archive: &[u8]) -> Result<proto::FilesRef, Status> {
        let request = proto::ReceiveArchiveRequest {
            build: self.id.clone(),
            ..Default::default()
        };
        let stream = self.engine.builds().receive_archive(request).await?.into_inner();
        Ok(replied(stream, archive).await?.files.unwrap())
    }

    /// A file of a source; none if it does not exist.
    pub async fn read(&self, source: Option<FileSource>, path: &str) -> Result<Option<String>, Status> {
        let request = proto::ReadFileRequest {
            build: self.id.clone(),
            source,
            path: path.into(),
            max_size: 1000,
        };
        let read = self.engine.builds().read_file(request).await?.into_inner();
        Ok(read.exists.then(|| String::from_utf8(read.data).unwrap()))
    }

    pub async fn find(&self, key: char) -> proto::StepResult {
        let request = proto::FindStepRequest {
            build: self.id.clone(),
            key: key.to_string().repeat(64),
        };
        self.engine
            .builds()
            .find_step(request)
            .await
            .unwrap()
            .into_inner()
    }

    /// Makes an image of a result.
    pub async fn create_image(&self, result: &proto::StepResult, name: &str) -> Result<String, Status> {
        let config = serde_json::json!({
            "architecture": "amd64",
            "os": "linux",
            "config": {"Entrypoint": ["/bin/helper"]},
            "rootfs": {"type": "layers", "diff_ids": result.diff_ids},
        });
        let request = proto::CreateImageRequest {
            build: self.id.clone(),
            layers: result.image.clone(),
            config: config.to_string().into_bytes(),
            names: vec![name.into()],
        };
        Ok(self
            .engine
            .builds()
            .create_image(request)
            .await?
            .into_inner()
            .r#ref)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn steps_are_cached_and_become_an_image() {
    let engine = TestEngine::start().await;
    let base = engine.base().await;
    let first = engine.build().await;
    let request = proto::RunStepRequest {
        record: record('a'),
        ..first.run_request(&base, &["write", "/made", "by the build"])
    };
    let made = first.send(request).await.unwrap().result.unwrap();
    assert_eq!((made.diff_ids.len(), made.size), (2, 12));
    let top = first.run(&made.image, &["write", "/more", "x"]).await;
    assert_eq!(
        first.read(of_image(&top), "made").await.unwrap().unwrap(),
        "by the build"
    );
    drop(first);

    let second = engine.build().await;
    assert_eq!(second.find('a').await, made);
    assert_eq!(second.find('b').await.image, "");
    assert_code(
        &second.read(of_image(&top), "made").await.unwrap_err(),
        "no_such_image",
    );
    let id = second.create_image(&made, "built:1").await.unwrap();
    let mut other = made.clone();
    other.diff_ids.pop();
    assert_code(
        &second.create_image(&other, "wrong").await.unwrap_err(),
        "invalid_parameter",
    );
    drop(second);

    let all = proto::ListImagesRequest {
        all: true,
        ..Default::default()
    };
    let listed = engine.images().list(all).await.unwrap().into_inner().images;
    let ids: Vec<_> = listed.iter().map(|image| &image.id).collect();
    assert!(
        ids.len() == 2 && ids.contains(&&id) && ids.contains(&&base),
        "{ids:?}"
    );
    let step = proto::ImageRef {
        r#ref: made.image["sha256:".len()..][..12].into(),
    };
    assert_code(&engine.images().inspect(step).await.unwrap_err(), "no_such_image");
    let spec = ContainerSpec {
        image: "built:1".into(),
        cmd: vec!["cat".into(), "/made".into()],
        ..ContainerSpec::default()
    };
    assert_eq!(engine.run(spec).await, (0, "by the build".into()));

    let cached = engine.cached().await;
    assert_eq!(cached.len(), 1);
    assert!(
        cached[0].shared && cached[0].uses == 1 && cached[0].description == "RUN a",
        "{cached:?}"
    );
    let prune = |all| proto::PruneBuildsRequest {
        all,
        ..Default::default()
    };
    let kept = engine.builds().prune(prune(false)).await.unwrap().into_inner();
    assert_eq!(kept.records, [], "an image shares its layer");
    let gone = engine.builds().prune(prune(true)).await.unwrap().into_inner();
    assert_eq!(gone.records.len(), 1);
    assert_eq!(engine.cached().await, []);
    let spec = ContainerSpec {
        image: id,
        cmd: vec!["exists".into(), "/made".into()],
        ..ContainerSpec::default()
    };
    assert_eq!(engine.run(spec).await.0, 0, "the image needs no steps");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ended_build_is_cleaned_up_except_for_its_cache() {
    let mut engine = TestEngine::start().await;
    let base = engine.base().await;
    let build = engine.build().await;
    let request = proto::RunStepRequest {
        record: record('a'),
        ..build.run_request(&base, &["write", "/kept", "x"])
    };
    let kept = build.send(request).await.unwrap().result.unwrap();
    let sleeping = build.run_request(&kept.image, &["sleep", "600"]);
    let mut output = engine.builds().run(sleeping).await.unwrap().into_inner();
    let mut next = async || output.message().await.unwrap().unwrap().kind.unwrap();
    assert!(matches!(next().await, Kind::Container(_)));
    assert!(matches!(next().await, Kind::Output(output) if output.data == b"sleeping\n"));
    let none = proto::ListContainersRequest {
        all: true,
        ..Default::default()
    };
    let containers = engine.containers().list(none).await.unwrap().into_inner();
    assert_eq!(containers.containers, [], "no list shows a step's container");
    let id = build.id.clone();
    drop(build);
    assert_code(&output.message().await.unwrap_err(), "stopped");
    engine.settled().await;
    assert_eq!(engine.leftovers(), Vec::<String>::new());
    let running = engine.dir.path().join("data/tmp");
    let files = || std::fs::read_dir(&running).unwrap().count();
    until("the build's directory is deleted", async || files() == 0).await;
    let late = proto::FindStepRequest {
        build: id,
        key: "a".repeat(64),
    };
    assert_code(&engine.builds().find_step(late).await.unwrap_err(), "conflict");

    // Killed while a step runs: the next engine removes it, and the cache stays.
    let build = engine.build().await;
    let sleeping = build.run_request(&base, &["sleep", "600"]);
    let mut output = engine.builds().run(sleeping).await.unwrap().into_inner();
    output.message().await.unwrap();
    drop((output, build));
    engine.kill();
    engine.spawn().await;
    engine.settled().await;
    assert_eq!(engine.leftovers(), Vec::<String>::new());
    assert_eq!(files(), 0);
    assert_eq!(engine.build().await.find('a').await, kept);
}
