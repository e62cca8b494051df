//! `creel-engine lease`, which works without a running engine.

use std::process::Command;

use creel_shim::client::Shim;
use creel_shim::protocol::Lease;

use crate::requests::spec;
use crate::test_engine::TestEngine;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sets_the_lease_of_a_running_container_but_not_of_a_paused_one() {
    let mut engine = TestEngine::start().await;
    engine.create("db", spec(&["sleep", "600"])).await.unwrap();
    engine.start_container("db").await.unwrap();
    let container = engine.inspect("db").await.unwrap();
    let shim_dir = container.state.unwrap().shim_dir.unwrap();
    let signal = container.merged_stop_signal.unwrap().to_string();
    engine.kill();

    let expire = || {
        let now = Lease::now().to_string();
        let mut command = Command::new(engine.programs.join("creel-engine"));
        command.args(["lease", &shim_dir, &now, &now, &signal]);
        command.output().unwrap()
    };
    let (shim, _) = Shim::connect(shim_dir.as_ref()).await.unwrap();
    shim.pause().await.unwrap();
    let refused = expire();
    assert!(!refused.status.success());
    assert!(String::from_utf8_lossy(&refused.stderr).contains("paused"));

    shim.resume().await.unwrap();
    assert!(expire().status.success());
    engine.spawn().await;
    assert_eq!(engine.wait_for("db").await, 137);
    let error = engine.inspect("db").await.unwrap().state.unwrap().error;
    assert!(error.contains("lease expired"), "{error}");
}
