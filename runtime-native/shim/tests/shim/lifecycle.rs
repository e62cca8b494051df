//! The life cycle of a container through the engine's client.

use std::os::unix::fs::MetadataExt;
use std::time::{Duration, Instant};

use crate::common::{Fixture, Options};
use creel_runtime::ContainerState;
use creel_shim::client::{Shim, ShimError};

#[tokio::test(flavor = "multi_thread")]
async fn runs_logs_and_records_the_exit_status() {
    let fixture = Fixture::new();
    let container = fixture
        .create(&[
            "probe", "echo", "hello", "err", "oops", "print", "tail", "exit", "7",
        ])
        .await
        .unwrap();
    assert_eq!(
        container.shim.state().await.unwrap().status,
        ContainerState::Created
    );
    let attached = container.attach(false).await;
    container.shim.start().await.unwrap();
    let exit = container.shim.wait().await.unwrap();
    assert_eq!((exit.code, exit.signal, exit.oom_killed), (7, None, false));
    let (stdout, stderr) = crate::common::demultiplex(attached).await;
    assert_eq!((stdout.as_str(), stderr.as_str()), ("hello\ntail", "oops\n"));
    let mut logged = container.logged();
    logged.sort();
    let expected = [("stderr", "oops\n"), ("stdout", "hello\n"), ("stdout", "tail")];
    assert_eq!(
        logged,
        expected.map(|(stream, text)| (stream.to_owned(), text.to_owned()))
    );
    assert_eq!(container.shim.exit_status(), Some(exit.clone()));
    assert_eq!(container.shim.wait().await.unwrap(), exit);
    container.assert_nothing_left().await;
    assert!(
        matches!(Shim::connect(&container.state_dir).await, Err(ShimError::Gone(Some(gone))) if gone == exit)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn signals_pause_and_delete() {
    let fixture = Fixture::new();
    let container = fixture
        .create(&["probe", "term", "echo", "ready", "fork", "forever"])
        .await
        .unwrap();
    container.shim.start().await.unwrap();
    while container.logged().is_empty() {
        tokio::task::yield_now().await;
    }
    assert_eq!(
        container.shim.state().await.unwrap().status,
        ContainerState::Running
    );
    container.shim.pause().await.unwrap();
    assert_eq!(
        container.shim.state().await.unwrap().status,
        ContainerState::Paused
    );
    assert!(container.shim.pause().await.is_err());
    container.shim.resume().await.unwrap();
    container.shim.kill(libc::SIGTERM).await.unwrap();
    assert_eq!(container.shim.wait().await.unwrap().code, 42);
    container.assert_nothing_left().await;

    let paused = fixture.create(&["probe", "forever"]).await.unwrap();
    paused.shim.start().await.unwrap();
    paused.shim.pause().await.unwrap();
    paused.shim.kill(libc::SIGKILL).await.unwrap();
    let exit = paused.shim.wait().await.unwrap();
    assert_eq!((exit.code, exit.signal), (137, Some(9)));
    paused.assert_nothing_left().await;

    let created = fixture.create(&["probe", "forever"]).await.unwrap();
    created.shim.delete().await.unwrap();
    created.assert_nothing_left().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_command_that_cannot_run_has_dockers_message() {
    let fixture = Fixture::new();
    for (command, code, text) in [
        (
            "nosuch",
            127,
            "exec: \"nosuch\": executable file not found in $PATH",
        ),
        (
            "/bin/nosuch",
            127,
            "exec: \"/bin/nosuch\": stat /bin/nosuch: no such file or directory",
        ),
        ("/etc/plain", 126, "exec: \"/etc/plain\": permission denied"),
        ("/etc", 126, "exec: \"/etc\": is a directory: permission denied"),
    ] {
        match fixture.create(&[command]).await {
            Err(ShimError::Failed(failure)) => {
                assert_eq!(failure.exit_code, Some(code), "{}", failure.message);
                assert!(failure.message.ends_with(text), "{}", failure.message);
            }
            other => panic!("{command}: {:?}", other.map(|container| container.pid)),
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shim_of_another_version_is_reported_with_a_remedy() {
    let fixture = Fixture::new();
    let options = Options {
        protocol: Some(99),
        ..Options::default()
    };
    match fixture.create_with(&["probe", "cat"], options).await {
        Err(ShimError::Failed(failure)) => {
            assert!(
                failure.message.ends_with("restart creel-engine"),
                "{}",
                failure.message
            )
        }
        other => panic!("{:?}", other.map(|container| container.pid)),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn output_survives_the_zygote_and_a_killed_shim_is_cleaned_up() {
    let fixture = Fixture::new();
    let container = fixture
        .create_with(
            &["probe", "cat"],
            Options {
                open_stdin: true,
                ..Options::default()
            },
        )
        .await
        .unwrap();
    container.shim.start().await.unwrap();
    let zygote = fixture.zygote.pid().unwrap();
    unsafe { libc::kill(zygote as i32, libc::SIGKILL) };
    let (found, _) = Shim::connect(&container.state_dir).await.unwrap();
    assert_eq!(found.state().await.unwrap().pid, container.pid);
    // The next container has a new zygote.
    let (code, stdout, _) = fixture.run(&["probe", "echo", "again"], Options::default()).await;
    assert_eq!((code, stdout.as_str()), (0, "again\n"));

    let shim_pid = parent_of(container.pid);
    unsafe { libc::kill(shim_pid, libc::SIGKILL) };
    assert!(matches!(container.shim.wait().await, Err(ShimError::Gone(None))));
    creel_shim::cleanup(&container.state_dir, &container.cgroup).unwrap();
    container.assert_nothing_left().await;
}

/// A zygote that is stopped when the request arrives never passes it on.
#[tokio::test(flavor = "multi_thread")]
async fn request_is_retried_if_the_zygote_is_killed_before_forwarding_it() {
    let fixture = Fixture::new();
    let zygote = fixture.zygote.pid().unwrap() as i32;
    unsafe { libc::kill(zygote, libc::SIGSTOP) };
    let killed = async {
        tokio::time::sleep(Duration::from_millis(100)).await;
        unsafe { libc::kill(zygote, libc::SIGKILL) };
    };
    let (made, ()) = tokio::join!(fixture.create(&["probe", "echo"]), killed);
    made.unwrap().shim.delete().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_container_can_be_started_with_its_creation() {
    let fixture = Fixture::new();
    let at_once = || Options {
        start: true,
        ..Options::default()
    };
    let container = fixture
        .create_with(&["probe", "echo", "here"], at_once())
        .await
        .unwrap();
    assert_eq!(container.shim.wait().await.unwrap().code, 0);
    assert_eq!(container.logged(), [("stdout".to_owned(), "here\n".to_owned())]);
    let missing = fixture.create_with(&["missing"], at_once()).await;
    assert!(matches!(missing.map(|made| made.pid), Err(ShimError::Failed(_))));
}

/// The shims that a zygote has forked and that have no container yet.
fn waiting(zygote: u32) -> Vec<i32> {
    let program = |pid: &str| std::fs::metadata(format!("/proc/{pid}/exe")).map(|found| found.ino());
    let (zygote, own) = (zygote.to_string(), program(&zygote.to_string()).unwrap());
    let all = std::fs::read_dir("/proc").unwrap().flatten();
    all.filter_map(|entry| entry.file_name().into_string().ok())
        .filter(|pid| *pid != zygote && program(pid).is_ok_and(|found| found == own))
        .filter_map(|pid| pid.parse().ok())
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_waiting_shim_is_replaced_when_killed_and_ends_with_the_zygote() {
    let fixture = Fixture::new();
    let zygote = fixture.zygote.pid().unwrap();
    let end = Instant::now() + Duration::from_secs(60);
    let shims = async |wanted: usize| {
        while waiting(zygote).len() != wanted {
            assert!(Instant::now() < end, "{wanted} wanted: {:?}", waiting(zygote));
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    shims(1).await;
    unsafe { libc::kill(waiting(zygote)[0], libc::SIGKILL) };
    shims(0).await;
    let (code, ..) = fixture.run(&["probe", "echo"], Options::default()).await;
    assert_eq!(code, 0);
    shims(1).await;
    let [shim] = waiting(zygote)[..] else {
        panic!("one shim waits")
    };
    unsafe { libc::kill(zygote as i32, libc::SIGKILL) };
    while std::fs::read_link(format!("/proc/{shim}/exe")).is_ok() {
        assert!(Instant::now() < end, "{shim} is still there");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cleanup_waits_for_a_shim_that_is_being_created() {
    let fixture = Fixture::new();
    let zygote = fixture.zygote.pid().unwrap() as i32;
    unsafe { libc::kill(zygote, libc::SIGSTOP) };
    let words = ["probe", "cat"];
    let asked = tokio::time::timeout(Duration::from_millis(100), fixture.create(&words));
    assert!(asked.await.is_err(), "the one who asked is gone");
    let (state_dir, cgroup) = fixture.containers.lock().unwrap().last().unwrap().clone();
    let (dir, group) = (state_dir.clone(), cgroup.clone());
    let cleanup = tokio::task::spawn_blocking(move || creel_shim::cleanup(&dir, &group));
    tokio::time::sleep(Duration::from_millis(50)).await;
    assert!(!cleanup.is_finished());
    unsafe { libc::kill(zygote, libc::SIGCONT) };
    cleanup.await.unwrap().unwrap();
    assert!(creel_runtime::cgroup::Cgroup::new(&cgroup).pids().is_empty());
    assert!(matches!(Shim::connect(&state_dir).await, Err(ShimError::Gone(_))));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_non_blocking_log_is_complete_although_its_writer_is_behind_at_the_exit() {
    let fixture = Fixture::new();
    let options = Options {
        log_buffer: Some(1 << 20),
        ..Options::default()
    };
    let words = ["probe", "spam", "500000", "echo", "last"];
    let container = fixture.create_with(&words, options).await.unwrap();
    let writer = process_with_open(&container.log);
    unsafe { libc::kill(writer, libc::SIGSTOP) };
    container.shim.start().await.unwrap();
    // The writer stalls, as it does on a busy disk.
    tokio::time::sleep(Duration::from_secs(3)).await;
    unsafe { libc::kill(writer, libc::SIGCONT) };
    assert_eq!(container.shim.wait().await.unwrap().code, 0);
    let logged = container.logged();
    assert_eq!(logged.len(), 5_001);
    assert_eq!(logged[5_000].1, "last\n");
}

fn process_with_open(file: &std::path::Path) -> i32 {
    let has_open = |pid: &i32| {
        let descriptors = std::fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten();
        descriptors
            .flatten()
            .any(|fd| std::fs::read_link(fd.path()).is_ok_and(|path| path == file))
    };
    let all = std::fs::read_dir("/proc").unwrap().flatten();
    all.filter_map(|entry| entry.file_name().to_str()?.parse().ok())
        .find(has_open)
        .unwrap()
}

fn parent_of(pid: i32) -> i32 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    status
        .lines()
        .find_map(|line| line.strip_prefix("PPid:"))
        .unwrap()
        .trim()
        .parse()
        .unwrap()
}
