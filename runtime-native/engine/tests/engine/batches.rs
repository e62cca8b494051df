//! Batches of steps: each has its own results, and a killed engine or caller leaves nothing behind.

use creel_engine::proto::batch_result::Kind as Outcome;
use creel_engine::proto::{self, BatchReply, BatchRequest, BatchStep, Launch, batch_step};
use tonic::Streaming;

use crate::requests::{spec, until};
use crate::test_engine::TestEngine;

const SLEEP: &[&str] = &["sleep", "600"];

/// Creates and starts a container for each command.
pub async fn launch(engine: &TestEngine, commands: &[&[&str]]) -> Streaming<BatchReply> {
    let step = |command: &&[&str]| BatchStep {
        kind: Some(batch_step::Kind::Launch(Launch {
            create: Some(proto::CreateContainerRequest {
                spec: Some(spec(command)).filter(|_| !command.is_empty()),
                ..Default::default()
            }),
            start: true,
            ..Default::default()
        })),
    };
    let steps = commands.iter().map(step).collect();
    let replies = engine.containers().batch(BatchRequest { steps }).await;
    replies.unwrap().into_inner()
}

pub async fn all_ids(engine: &TestEngine) -> Vec<String> {
    let request = proto::ListContainersRequest {
        all: true,
        ..Default::default()
    };
    let listed = engine.containers().list(request).await.unwrap().into_inner();
    listed.containers.into_iter().map(|each| each.id).collect()
}

pub async fn remove_all(engine: &TestEngine) {
    for id in all_ids(engine).await {
        engine.remove(&id).await.unwrap();
    }
    engine.settled().await;
    assert_eq!(engine.leftovers(), Vec::<String>::new());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn steps_end_and_fail_while_another_goes_on() {
    let engine = TestEngine::start().await;
    let mut replies = launch(&engine, &[SLEEP, &[], &["exit", "3"]]).await;
    let mut seen = [Vec::new(), Vec::new(), Vec::new()];
    while seen.iter().flatten().count() < 6 {
        for result in replies.message().await.unwrap().unwrap().results {
            seen[result.step as usize].push(match result.kind.unwrap() {
                Outcome::Created(_) => "created".into(),
                Outcome::Started(_) => "started".into(),
                Outcome::Exited(exit) => format!("exited {}", exit.exit_code),
                Outcome::Error(error) => error.code,
                other => format!("{other:?}"),
            });
        }
    }
    assert_eq!(
        seen.map(|results| results.join(", ")),
        [
            "created, started",
            "invalid_parameter",
            "created, started, exited 3"
        ]
    );
    remove_all(&engine).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_batch_that_is_cut_short_leaves_only_containers_that_can_be_removed() {
    let mut engine = TestEngine::start().await;
    for (is_engine_killed, results) in [(true, 1), (true, 9), (false, 1)] {
        let mut replies = launch(&engine, &[SLEEP; 8]).await;
        let mut count = 0;
        while count < results {
            count += replies.message().await.unwrap().unwrap().results.len();
        }
        if is_engine_killed {
            engine.kill();
            engine.spawn().await;
        } else {
            drop(replies);
            until("all are created", || async { all_ids(&engine).await.len() == 8 }).await;
        }
        remove_all(&engine).await;
    }
}
