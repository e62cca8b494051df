//! Starts and stops that a killed engine interrupts: no command runs twice, and no deadline moves.

use std::path::PathBuf;
use std::time::Duration;

use creel_engine::proto::batch_result::Kind as Outcome;
use creel_engine::proto::{ContainerSpec, ContainerState, PortBinding};
use creel_shim::client::Shim;
use serde_json::{Value, json};

use crate::batches::{all_ids, launch, remove_all};
use crate::host::fetch;
use crate::requests::{spec, until};
use crate::test_engine::TestEngine;

async fn state(engine: &TestEngine, id: &str) -> ContainerState {
    engine.inspect(id).await.unwrap().state.unwrap()
}

fn state_file(engine: &TestEngine, id: &str) -> PathBuf {
    (engine.dir.path().join("data/containers").join(id)).join("state.json")
}

/// The two saved versions of a container's state, the older one first.
fn saved(engine: &TestEngine, id: &str) -> Vec<Value> {
    let file = std::fs::read_to_string(state_file(engine, id)).unwrap();
    let parse = |slot: &str| serde_json::from_str(slot.splitn(3, ' ').nth(2)?).ok();
    let mut versions: Vec<Value> = file.lines().filter_map(parse).collect();
    versions.sort_by_key(|state| state["version"].as_u64());
    versions
}

fn save(engine: &TestEngine, id: &str, state: &Value) {
    let text = format!("{} {state}", state["version"]);
    let slot = format!("{} {text}", creel_storage::Digest::of(text.as_bytes()).hex());
    std::fs::write(state_file(engine, id), format!("{slot:4095}\n")).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_batch_that_is_interrupted_runs_each_command_once() {
    let mut engine = TestEngine::start().await;
    for started_before_the_kill in [1, 3, 6] {
        let mut replies = launch(&engine, &[&["echo", "ran"][..]; 16]).await;
        let mut started = 0;
        while started < started_before_the_kill {
            let results = replies.message().await.unwrap().unwrap().results;
            let is_start = |kind: &Option<Outcome>| matches!(kind, Some(Outcome::Started(_)));
            started += results.iter().filter(|result| is_start(&result.kind)).count();
        }
        engine.kill();
        engine.spawn().await;
        for id in all_ids(&engine).await {
            // as the worker does
            if engine.status(&id).await == "created" {
                engine.start_container(&id).await.unwrap();
            }
            assert_eq!(engine.wait_for(&id).await, 0);
            assert_eq!(engine.logs(&id).await, "ran\n");
        }
        remove_all(&engine).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_next_engine_finds_out_how_far_a_start_has_come() {
    let mut engine = TestEngine::start().await;
    let names = ["runs", "exited", "no-shim", "lost", "rebooted", "0.8.0"];
    let mut runs = Vec::new();
    for (host_port, name) in (8080..).zip(names) {
        let port = PortBinding {
            host_port,
            container_port: 80,
            ..Default::default()
        };
        let served = ContainerSpec {
            ports: vec![port],
            ..spec(&["serve", "80"])
        };
        let id = engine.create(name, served).await.unwrap();
        engine.start_container(name).await.unwrap();
        engine.printed(name, "listening").await;
        runs.push((name, id, engine.shim_dir(name).await));
    }
    let before = engine.inspect("runs").await.unwrap();
    engine.kill();
    for (name, id, dir) in &runs {
        let mut pending = saved(&engine, id).remove(0);
        assert_eq!(pending["status"], "created");
        if !["runs", "0.8.0"].contains(name) {
            let (shim, _) = Shim::connect(dir).await.unwrap();
            shim.kill(libc::SIGTERM).await.unwrap();
            shim.wait().await.unwrap();
            until("the shim ends", || async { !dir.join("shim.sock").exists() }).await;
        }
        match *name {
            "no-shim" => std::fs::remove_file(dir.join("exit.json")).unwrap(),
            "lost" => {
                std::fs::rename(dir, engine.dir.path().join("lost")).unwrap();
            }
            "rebooted" => {
                std::fs::remove_file(dir.join("exit.json")).unwrap();
                pending["start"]["boot_id"] = "another".into();
            }
            "0.8.0" => {
                pending = json!({ "version": 1, "run": pending["run"], "networks": pending["networks"] });
            }
            _ => {}
        }
        save(&engine, id, &pending);
    }
    engine.spawn().await;

    let after = engine.inspect("runs").await.unwrap();
    assert_eq!(after.state.unwrap().pid, before.state.unwrap().pid);
    assert_eq!((after.endpoints, after.ports), (before.endpoints, before.ports));
    engine
        .in_network(|| fetch("127.0.0.1:8080"))
        .expect("it has kept its port");
    for (name, status, code, is_unknown) in [
        ("runs", "running", 0, false),
        ("exited", "exited", 7, false),
        ("no-shim", "created", 0, false),
        ("lost", "exited", 255, true),
        ("rebooted", "exited", 255, true),
        ("0.8.0", "exited", 137, true),
    ] {
        let found = state(&engine, name).await;
        let says_so = found.error.contains("its command may have run");
        assert_eq!(
            (found.status.as_str(), found.exit_code, says_so),
            (status, code, is_unknown),
            "{name}"
        );
    }
    for name in &names[1..] {
        engine.start_container(name).await.expect("its port is free");
    }
    remove_all(&engine).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_interrupted_stop_keeps_its_deadline_and_signals_once() {
    let mut engine = TestEngine::start().await;
    let mut ids = Vec::new();
    for name in ["alone", "repeated"] {
        ids.push(engine.create(name, spec(&["terms"])).await.unwrap());
        engine.start_container(name).await.unwrap();
        engine.printed(name, "counting").await;
    }
    let began = std::time::Instant::now();
    let is_signalled = |id: &String| saved(&engine, id).iter().any(|s| s["stop"]["signalled"] == true);
    tokio::select! {
        _ = async { tokio::join!(engine.stop("alone", 3), engine.stop("repeated", 3)) } => {}
        () = until("the signals are sent", || async { ids.iter().all(is_signalled) }) => {}
    }
    engine.kill();
    engine.spawn().await;
    let repeated = tokio::time::timeout(Duration::from_secs(60), engine.stop("repeated", 600));
    // It is `not_modified` if the earlier stop has come first.
    let _ = repeated.await.expect("the earlier deadline holds");
    for name in ["alone", "repeated"] {
        assert_eq!(engine.wait_for(name).await, 137);
        assert_eq!(engine.logs(name).await, "counting\nterm\n");
    }
    assert!(
        began.elapsed() > Duration::from_millis(2_900),
        "the grace period is whole"
    );

    engine.start_container("alone").await.unwrap();
    engine.kill();
    engine.spawn().await;
    assert_eq!(engine.exec("alone", &["echo", "up"]).await.unwrap(), "up\n");
    remove_all(&engine).await;
}
