//! Leases end containers without the engine.

use creel_runtime::ContainerState;
use creel_shim::protocol::Lease;

use crate::common::Fixture;

fn lease(stop_in: u64, kill_in: u64) -> Option<Lease> {
    Some(Lease {
        stop_at: Lease::now() + stop_in,
        kill_at: Lease::now() + kill_in,
        stop_signal: libc::SIGTERM,
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn kills_a_container_that_ignores_its_stop_signal_even_after_a_late_renewal() {
    let fixture = Fixture::new();
    let container = fixture.create(&["probe", "forever"]).await.unwrap();
    container.shim.start().await.unwrap();
    container.shim.set_lease(lease(600_000, 600_000)).await.unwrap();
    assert_eq!(
        container.shim.state().await.unwrap().status,
        ContainerState::Running
    );
    container.shim.set_lease(lease(0, 1_000)).await.unwrap();
    // On a busy machine, it has exited already.
    let _ = container.shim.set_lease(None).await;
    let exit = container.shim.wait().await.unwrap();
    assert_eq!((exit.code, exit.lease_expired), (137, true));
}

#[tokio::test(flavor = "multi_thread")]
async fn kills_a_paused_container() {
    let fixture = Fixture::new();
    let container = fixture.create(&["probe", "forever"]).await.unwrap();
    container.shim.start().await.unwrap();
    container.shim.pause().await.unwrap();
    container.shim.set_lease(lease(300, 600_000)).await.unwrap();
    assert!(container.shim.wait().await.unwrap().lease_expired);
}
