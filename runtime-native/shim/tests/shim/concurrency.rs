//! Many containers at once, and shims killed at random moments.

use std::time::Duration;

use crate::common::{Fixture, Options};
use creel_runtime::cgroup::Cgroup;
use creel_shim::client::ShimError;

#[tokio::test(flavor = "multi_thread")]
async fn fifty_concurrent_containers_keep_their_own_output_and_exit_code() {
    let fixture = std::sync::Arc::new(Fixture::new());
    let mut running = tokio::task::JoinSet::new();
    for number in 0..50 {
        let fixture = fixture.clone();
        running.spawn(async move {
            let text = format!("number {number}");
            let code = (number % 7).to_string();
            let ended = fixture
                .run(&["probe", "echo", &text, "exit", &code], Options::default())
                .await;
            assert_eq!(ended, (number % 7, format!("{text}\n"), String::new()));
        });
    }
    while let Some(result) = running.join_next().await {
        result.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shim_killed_at_any_moment_leaves_nothing_after_cleanup() {
    let given = std::env::var("CREEL_TEST_SEED")
        .ok()
        .and_then(|text| text.parse().ok());
    let mut seed: u64 = given.unwrap_or(std::process::id().into());
    println!("CREEL_TEST_SEED={seed}");
    seed |= 1;
    let fixture = Fixture::new();
    for _ in 0..12 {
        seed ^= seed << 13;
        seed ^= seed >> 7;
        seed ^= seed << 17;
        let container = fixture
            .create(&["probe", "fork", "spam", "100000", "forever"])
            .await
            .unwrap();
        let shim = shim_of(container.pid);
        let delay = Duration::from_micros(seed % 6000);
        let killer = tokio::task::spawn_blocking(move || {
            std::thread::sleep(delay);
            unsafe { libc::kill(shim, libc::SIGKILL) };
        });
        let started = container.shim.start().await;
        assert!(
            matches!(started, Ok(()) | Err(ShimError::Gone(None))),
            "{started:?}"
        );
        killer.await.unwrap();
        assert!(matches!(container.shim.wait().await, Err(ShimError::Gone(None))));
        creel_shim::cleanup(&container.state_dir, &container.cgroup).unwrap();
        assert!(Cgroup::new(&container.cgroup).pids().is_empty());
        container.assert_nothing_left().await;
    }
}

fn shim_of(pid: i32) -> i32 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    status
        .lines()
        .find_map(|line| line.strip_prefix("PPid:"))
        .unwrap()
        .trim()
        .parse()
        .unwrap()
}
