//! Pull, push and resolve over the contract, with Debian's docker-registry in the engine's own network.

use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use creel_engine::proto::{self, EventsRequest, Progress, progress::Kind};
use tonic::Streaming;

use crate::host::join_namespaces;
use crate::image::NAME;
use crate::requests::assert_code;
use crate::test_engine::TestEngine;

const HOST: &str = "127.0.0.1:5000";

struct Registry(Child);

impl Registry {
    async fn start(engine: &TestEngine) -> Self {
        let dir = engine.dir.path().join("registry");
        std::fs::create_dir(&dir).unwrap();
        let config = dir.join("config.yml");
        let text = format!(
            "version: 0.1\nlog:\n  level: error\n  accesslog:\n    disabled: true\n\
             storage:\n  filesystem:\n    rootdirectory: {}\nhttp:\n  addr: {HOST}\n  secret: test\n",
            dir.display()
        );
        std::fs::write(&config, text).unwrap();
        let keeper = engine.keeper_pid();
        let mut command = Command::new("docker-registry");
        command
            .arg("serve")
            .arg(&config)
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        // SAFETY: only system calls, between fork and exec.
        unsafe { command.pre_exec(move || join_namespaces(keeper)) };
        Self(
            command
                .spawn()
                .expect("docker-registry is needed: apt-get install docker-registry"),
        )
    }
}

impl Drop for Registry {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// The lines, and how it ended.
async fn read(mut stream: Streaming<Progress>) -> (Vec<String>, Vec<Kind>, Option<tonic::Status>) {
    let (mut lines, mut others) = (Vec::new(), Vec::new());
    loop {
        match stream.message().await {
            Ok(Some(Progress {
                kind: Some(Kind::Line(line)),
            })) => lines.push(line.status),
            Ok(Some(message)) => others.extend(message.kind),
            Ok(None) => return (lines, others, None),
            Err(status) => return (lines, others, Some(status)),
        }
    }
}

fn pull(name: &str) -> proto::PullRequest {
    proto::PullRequest {
        r#ref: name.into(),
        ..Default::default()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn image_is_pushed_to_a_registry_and_pulled_back() {
    let engine = TestEngine::start().await;
    let _registry = Registry::start(&engine).await;
    let name = format!("{HOST}/team/helper:1");
    let mut images = engine.images();
    let tag = proto::TagRequest {
        source: NAME.into(),
        target: name.clone(),
    };
    let id = images.tag(tag).await.unwrap().into_inner().id;
    let mut events = engine
        .engine()
        .events(EventsRequest { since_seq: 1 })
        .await
        .unwrap()
        .into_inner();
    let push = || proto::PushRequest {
        r#ref: name.clone(),
        ..Default::default()
    };
    let (lines, others) = loop {
        // The registry takes a moment to start.
        let (lines, others, failed) = read(images.push(push()).await.unwrap().into_inner()).await;
        match failed {
            None => break (lines, others),
            Some(status) => assert_code(&status, "registry_unavailable"),
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    };
    assert_eq!(
        lines[0],
        format!("The push refers to repository [{HOST}/team/helper]")
    );
    let [Kind::Pushed(pushed), Kind::Done(_)] = &others[..] else {
        panic!("{others:?}")
    };
    assert_eq!(
        (pushed.tag.as_str(), lines.last().unwrap()),
        (
            "1",
            &format!("1: digest: {} size: {}", pushed.digest, pushed.size)
        )
    );

    let resolve = proto::ResolveRequest {
        r#ref: name.clone(),
        ..Default::default()
    };
    let resolved = images.resolve(resolve).await.unwrap().into_inner();
    assert_eq!((&resolved.digest, resolved.size), (&pushed.digest, pushed.size));
    assert_eq!(resolved.platforms[0].os, "linux");
    assert_eq!(resolved.image_ids, [id.as_str()]);

    for name in [&name, &NAME.to_owned()] {
        let remove = proto::RemoveImageRequest {
            r#ref: name.clone(),
            force: true,
            ..Default::default()
        };
        images.remove(remove).await.unwrap();
    }
    let (lines, others, failed) = read(images.pull(pull(&name)).await.unwrap().into_inner()).await;
    assert!(failed.is_none(), "{failed:?}");
    assert_eq!(
        lines.last().unwrap(),
        &format!("Status: Downloaded newer image for {name}")
    );
    let [Kind::Done(done)] = &others[..] else {
        panic!("{others:?}")
    };
    assert_eq!((&done.ids, &done.refs), (&vec![id], &vec![name.clone()]));

    let mut seen = Vec::new();
    while seen.len() < 2 {
        let event = events.message().await.unwrap().unwrap();
        if ["pull", "push"].contains(&event.action.as_str()) {
            assert_eq!(event.attributes["name"], format!("{HOST}/team/helper"));
            seen.push((event.action, event.id));
        }
    }
    assert_eq!(
        seen,
        [("push".to_owned(), name.clone()), ("pull".to_owned(), name)]
    );

    let missing = images
        .pull(pull(&format!("{HOST}/none")))
        .await
        .unwrap()
        .into_inner();
    assert_code(&read(missing).await.2.unwrap(), "registry_not_found");
    let closed = images.pull(pull("127.0.0.1:1/none")).await.unwrap().into_inner();
    assert_code(&read(closed).await.2.unwrap(), "registry_unavailable");
}
