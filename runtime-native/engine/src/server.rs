//! Runs the engine: socket, signals, shutdown.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::Duration;

use creel_failure::OrWarn;
use tokio::net::UnixListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio_stream::wrappers::UnixListenerStream;
use tonic::transport::Server;

use crate::config::Config;
use crate::engine::Engine;
use crate::error::{EngineError, Result};
use crate::grpc;
use crate::spawn::spawn;

/// How long calls in progress may take once the engine shuts down.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(2);
/// How long it may take to remove all networks from the host, after a shutdown with all containers.
const LEAVE_HOST_TIMEOUT: Duration = Duration::from_secs(10);

/// Opens the engine and serves until it is asked to shut down. Containers keep running.
pub async fn run(config: Config) -> Result<()> {
    let mut terminate =
        signal(SignalKind::terminate()).map_err(|e| EngineError::io("watch for signals", e))?;
    let mut interrupt =
        signal(SignalKind::interrupt()).map_err(|e| EngineError::io("watch for signals", e))?;
    let engine = Engine::open(config.clone()).await?;
    let listener = listen(&config.socket)?;
    if let Some(pidfile) = &config.pidfile {
        fs::write(pidfile, format!("{}\n", std::process::id()))
            .map_err(|e| EngineError::io(format_args!("write {}", pidfile.display()), e))?;
    }
    tracing::info!(
        socket = %config.socket.display(),
        storage = engine.storage.name(),
        instance = engine.instance_id,
        "creel-engine is ready"
    );
    let (quit, asked) = tokio::sync::oneshot::channel::<()>();
    let served = engine.clone();
    let service = tower::service_fn(move |request| {
        served.lock.exit_if_replaced();
        grpc::serve(served.clone(), request)
    });
    let serve = Server::builder()
        // h2's limits against abuse would close creeld's one connection after a pause of the engine, in which cancelled calls
        // and small requests pile up. That for small frames grows with the window.
        .http2_max_pending_accept_reset_streams(Some(usize::MAX))
        .initial_connection_window_size(1 << 30)
        .serve_with_incoming_shutdown(service, UnixListenerStream::new(listener), async {
            // A sender that is dropped ends the server too.
            let _ = asked.await;
        });
    let serve = spawn(serve);
    tokio::select! {
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
        () = engine.shutdown.requested() => {}
    }
    engine.lock.exit_if_replaced();
    engine.shutdown.request();
    // The reply to the shutdown request is sent first.
    let _ = quit.send(());
    // Calls that take longer are aborted.
    let _ = tokio::time::timeout(SHUTDOWN_GRACE, serve).await;
    let _ = tokio::time::timeout(SHUTDOWN_GRACE, engine.builds.steps_ended()).await;
    let alone = engine.shutdown.includes_containers();
    match alone {
        true => tokio::time::timeout(LEAVE_HOST_TIMEOUT, engine.networks.leave_host()).await,
        false => tokio::time::timeout(SHUTDOWN_GRACE, engine.networks.release_firewall()).await,
    }
    .or_warn("release the host's network in time");
    creel_failure::remove_leftover(&config.socket);
    if let Some(pidfile) = &config.pidfile {
        creel_failure::remove_leftover(pidfile);
    }
    match alone {
        true => tracing::info!("creel-engine has stopped, after all containers"),
        false => tracing::info!("creel-engine has stopped; containers keep running"),
    }
    Ok(())
}

fn listen(path: &Path) -> Result<UnixListener> {
    let failed = |e| EngineError::io(format_args!("listen on {}", path.display()), e);
    if let Some(parent) = path.parent() {
        fs::create_dir_all(parent).map_err(failed)?;
    }
    // The lock on the data root excludes another engine, so a socket that answers belongs to another program.
    if std::os::unix::net::UnixStream::connect(path).is_ok() {
        return Err(EngineError::conflict(format!(
            "another program listens on {}",
            path.display()
        )));
    }
    creel_failure::remove_leftover(path);
    let listener = UnixListener::bind(path).map_err(failed)?;
    fs::set_permissions(path, fs::Permissions::from_mode(0o600)).map_err(failed)?;
    Ok(listener)
}
