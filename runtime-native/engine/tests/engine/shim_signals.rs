//! What happens to a container when its shim is killed or terminated while no engine runs.

use creel_engine::proto::{ContainerSpec, LeaseTerm, SetLeaseRequest};
use creel_runtime::cgroup::Cgroup;
use creel_shim::protocol::Lease;

use crate::requests::{spec, until};
use crate::test_engine::TestEngine;

async fn lease(engine: &TestEngine, id: &str) {
    let end = Lease::now() + 3_600_000;
    let request = SetLeaseRequest {
        id: id.into(),
        sent_at: Lease::now(),
        term: Some(LeaseTerm {
            stop_at: end,
            kill_at: end,
        }),
    };
    engine.containers().set_lease(request).await.unwrap();
}

async fn pid_of(engine: &TestEngine, id: &str) -> i32 {
    engine.inspect(id).await.unwrap().state.unwrap().pid
}

/// The state and the parent of a process.
fn status(pid: i32) -> Option<(String, i32)> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    let mut fields = stat.rsplit_once(") ")?.1.split(' ');
    Some((fields.next()?.to_owned(), fields.next()?.parse().ok()?))
}

fn runs(pid: i32) -> bool {
    status(pid).is_some_and(|(state, _)| state != "Z")
}

fn signal(pid: i32, signal: i32) {
    // SAFETY: a plain call.
    assert_eq!(unsafe { libc::kill(pid, signal) }, 0);
}

fn signal_shim(container: i32, number: i32) {
    signal(status(container).unwrap().1, number);
}

fn guards(engine: &TestEngine) -> Vec<i32> {
    let is_guard = |pid: &i32| {
        std::fs::read_to_string(format!("/proc/{pid}/comm")).is_ok_and(|name| name == "lease-guard\n")
    };
    let all = Cgroup::new(&engine.cgroup).pids();
    all.into_iter().filter(is_guard).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_leased_container_dies_with_its_shim() {
    let mut engine = TestEngine::start().await;
    let mut pids = Vec::new();
    for name in ["leased-first", "leased-later", "plain"] {
        engine.create(name, spec(&["sleep", "600"])).await.unwrap();
        if name == "leased-first" {
            lease(&engine, name).await;
        }
        engine.start_container(name).await.unwrap();
        pids.push(pid_of(&engine, name).await);
    }
    let first = guards(&engine);
    assert_eq!(first.len(), 1);

    // A renewal replaces a guard that was killed, and adds no second one.
    lease(&engine, "leased-later").await;
    let killed = guards(&engine).into_iter().find(|pid| *pid != first[0]).unwrap();
    signal(killed, libc::SIGKILL);
    until("the guard is gone", || async { guards(&engine) == first }).await;
    lease(&engine, "leased-later").await;
    lease(&engine, "leased-later").await;
    assert_eq!(guards(&engine).len(), 2);

    engine.kill();
    assert!(pids.iter().all(|pid| runs(*pid)), "they survive the engine");
    pids.iter().for_each(|pid| signal_shim(*pid, libc::SIGKILL));
    until("the leased ones exit", || async {
        !runs(pids[0]) && !runs(pids[1])
    })
    .await;
    assert!(runs(pids[2]));

    engine.spawn().await;
    for name in ["leased-first", "leased-later", "plain"] {
        engine.remove(name).await.unwrap();
    }
    engine.settled().await;
    assert_eq!(engine.leftovers(), [""; 0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sigterm_to_a_shim_stops_its_container_with_the_stop_signal_and_grace_period() {
    let mut engine = TestEngine::start().await;
    // As process 1, it ignores a signal for which it has no handler.
    let stubborn = ContainerSpec {
        stop_timeout_seconds: Some(1),
        stop_signal: "SIGUSR1".into(),
        ..spec(&["sleep", "600"])
    };
    let willing = ContainerSpec {
        stop_timeout_seconds: Some(-1),
        stop_signal: "SIGUSR1".into(),
        init: Some(true),
        ..spec(&["sleep", "600"])
    };
    let cases = [
        ("stubborn", stubborn, 137),
        ("willing", willing.clone(), 138),
        ("paused", willing, 138),
    ];
    let mut pids = Vec::new();
    for (name, spec, _) in &cases {
        engine.create(name, spec.clone()).await.unwrap();
        engine.start_container(name).await.unwrap();
        pids.push(pid_of(&engine, name).await);
    }
    let (shim, _) = creel_shim::client::Shim::connect(&engine.shim_dir("paused").await)
        .await
        .unwrap();
    engine.kill();
    shim.pause().await.unwrap();
    pids.iter().for_each(|pid| signal_shim(*pid, libc::SIGTERM));
    until("all exit", || async { !pids.iter().any(|pid| runs(*pid)) }).await;

    engine.spawn().await;
    for (name, _, code) in cases {
        assert_eq!(engine.wait_for(name).await, code, "{name}");
        let state = engine.inspect(name).await.unwrap().state.unwrap();
        assert_eq!(state.interrupted, Some(true), "{name}");
    }
}
