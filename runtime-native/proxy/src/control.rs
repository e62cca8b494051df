//! The socket on which creeld gives its orders: lines of JSON, each answered by a line with the same `id`. Lines without one are news.

use crate::lock;
use crate::server::accept;
use crate::state::proxy::Proxy;
use crate::state::route::CANARY_SUFFIX;
use crate::system::sockets::HANDOVER;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::{BTreeSet, HashMap};
use std::io;
use std::sync::Once;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, sleep, timeout};

/// How long the sockets stay open after SIGTERM, for creeld to start a successor.
const SUCCESSOR_WAIT: Duration = Duration::from_secs(20);
/// How long a retired process serves its open connections.
const RETIREMENT: Duration = Duration::from_secs(24 * 3600);

static TERMINATED: Notify = Notify::const_new();
static ACCEPTING: Once = Once::new();

#[derive(Deserialize)]
struct Request {
    id: u64,
    call: Call,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
enum Call {
    /// The first one makes the process accept connections.
    Apply {
        full: bool,
        set: HashMap<String, String>,
        remove: Vec<String>,
    },
    Dump {},
    Status {},
    Activity {
        services: Vec<String>,
    },
    Drain {
        task: String,
        ms: u64,
    },
    Retire {},
}

/// Returns when the process is to end.
pub async fn serve(proxy: &'static Proxy, listener: std::os::unix::net::UnixListener) -> io::Result<()> {
    let listener = UnixListener::from_std(listener)?;
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::spawn(async move {
        loop {
            match listener.accept().await {
                Ok((stream, _)) => drop(tokio::spawn(converse(proxy, stream))),
                Err(_) => sleep(Duration::from_millis(100)).await,
            }
        }
    });
    let mut retired = proxy.retired.subscribe();
    tokio::select! {
        _ = retired.wait_for(|retired| *retired) => {}
        _ = terminate.recv() => TERMINATED.notify_waiters(),
    }
    let _ = timeout(SUCCESSOR_WAIT, retired.wait_for(|retired| *retired)).await;
    proxy.retire();
    // a connection may just have been accepted
    sleep(Duration::from_millis(200)).await;
    tokio::select! {
        _ = timeout(RETIREMENT, proxy.connections.all_closed()) => {}
        _ = terminate.recv() => {}
    }
    Ok(())
}

async fn converse(proxy: &'static Proxy, stream: UnixStream) -> io::Result<()> {
    let (reader, mut writer) = stream.into_split();
    let mut reader = BufReader::new(reader);
    if reader.fill_buf().await? == [HANDOVER] {
        return lock(&proxy.sockets).send(writer.as_ref());
    }
    let (answers, mut answered) = mpsc::channel(64);
    let mut lines = reader.lines();
    let mut terminated = std::pin::pin!(TERMINATED.notified());
    let mut demand = proxy.demand.0.subscribe();
    if !demand.borrow().is_empty() {
        demand.mark_changed();
    }
    loop {
        let message = tokio::select! {
            line = lines.next_line() => {
                let Some(line) = line? else { return Ok(()) };
                let Request { id, call } = serde_json::from_str(&line)?;
                if let Call::Drain { task, ms } = call {
                    let answers = answers.clone();
                    tokio::spawn(async move {
                        proxy.drain(&task, Duration::from_millis(ms)).await;
                        answers.send(json!({ "id": id })).await
                    });
                    continue;
                }
                json!({ "id": id, "result": carry_out(proxy, call) })
            }
            Some(answer) = answered.recv() => answer,
            Ok(()) = demand.changed() => json!({ "demand": *demand.borrow_and_update() }),
            () = &mut terminated => {
                terminated.set(TERMINATED.notified());
                json!({ "terminated": true })
            }
        };
        writer.write_all(format!("{message}\n").as_bytes()).await?;
    }
}

fn carry_out(proxy: &'static Proxy, call: Call) -> Value {
    match call {
        Call::Apply { full, set, remove } => {
            let errors = proxy.apply(full, set, &remove);
            ACCEPTING.call_once(|| accept::start(proxy));
            json!(errors)
        }
        Call::Dump {} => proxy.dump(),
        Call::Status {} => status(proxy),
        Call::Activity { services } => proxy.demand.report(&proxy.table(), services),
        Call::Drain { .. } => Value::Null,
        Call::Retire {} => json!(proxy.retire()),
    }
}

fn status(proxy: &Proxy) -> Value {
    let table = proxy.table();
    let routes = table
        .routes
        .iter()
        // not those of the proxy's own requests
        .filter(|(id, route)| !route.config.host.is_empty() && !id.ends_with(CANARY_SUFFIX))
        .filter_map(|(id, route)| route.state.metrics.report(id));
    let failures = table.upstreams.values().filter_map(|upstream| upstream.failure());
    let visits = table.upstreams.values().filter_map(|upstream| upstream.visits());
    let tasks = table.upstreams.values().filter_map(|upstream| upstream.metrics());
    let now = Instant::now();
    let targets = table.routes.values().flat_map(|route| &route.targets);
    let ejected = targets.filter(|it| !it.standby && it.health.is_reported(now));
    let services = table.services.iter();
    let canaries = services.filter_map(|(id, service)| service.canary.as_ref()?.report(id, now));
    json!({
        "canaries": canaries.collect::<Vec<_>>(),
        "tasks": tasks.collect::<Vec<_>>(),
        "ejected": ejected.filter_map(|it| it.task.to_str().ok()).collect::<BTreeSet<_>>(),
        "retired": *proxy.retired.borrow(),
        "countsActivity": true,
        "hasBalancer": proxy.readiness.has_balancer(),
        "ports": lock(&proxy.sockets).ports,
        "routes": routes.collect::<Vec<_>>(),
        "failures": failures.collect::<Vec<_>>(),
        "visits": visits.collect::<Vec<_>>(),
    })
}
