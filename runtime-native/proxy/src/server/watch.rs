//! Closes connections that are idle, stalled or too slow to start.

use crate::counters::connections::{Connection, Use};
use crate::system::sockets::{self, Role};
use std::future::poll_fn;
use std::os::fd::RawFd;
use std::pin::{Pin, pin};
use std::task::Context;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// For each step until a connection's first request has its header: the PROXY protocol, the handshake, the header itself.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// The same for another proxy's handshake, and for a connection that is only there to be refused.
pub const SHORT_START_TIMEOUT: Duration = Duration::from_secs(10);
/// The time between two looks at a connection. It ends after one to two of these without a request.
const IDLE: Duration = Duration::from_secs(65);
/// That of a proxy in front lasts longer than it keeps them: up to 15 minutes.
const IDLE_OF_TRUSTED: Duration = Duration::from_secs(16 * 60);
/// For the last words on a connection that is being closed.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

pub fn start_timeout(connection: &Connection) -> Duration {
    if connection.is_surplus {
        SHORT_START_TIMEOUT
    } else {
        START_TIMEOUT
    }
}

/// Serves a connection until it ends or is of no more use. `has_begun`: whether a header has begun since the last call.
pub async fn watch<F: Future>(
    connection: &Connection,
    socket: RawFd,
    mut served: Pin<&mut F>,
    flush: impl Fn(&mut Context) + Sync,
    retired: impl Future<Output = ()>,
    has_begun: impl Fn() -> bool,
    shut_down: impl Fn(),
) {
    let serve = |served: Pin<&mut F>, context: &mut Context| {
        let polled = served.poll(context).map(drop);
        flush(context);
        polled
    };
    let (mut next_look, mut retired) = (pin!(sleep(start_timeout(connection))), pin!(retired));
    let (mut is_closing, mut acknowledged, mut quiet) = (false, None, Duration::ZERO);
    let mut had_ended = false;
    loop {
        tokio::select! {
            biased;
            () = poll_fn(|context| serve(served.as_mut(), context)) => return,
            () = &mut retired, if !is_closing => {
                is_closing = true;
                shut_down();
            }
            () = &mut next_look => {
                // The kernel's buffers take a slow client minutes to read, in which the proxy has nothing to write.
                let before = acknowledged.replace(sockets::bytes_acknowledged(socket));
                let is_moving = has_begun() || before != acknowledged;
                let found = match connection.look() {
                    // If the socket were closed, the client's next byte would discard the rest of its answer.
                    Use::Idle if sockets::has_unsent(socket) => Use::Stalled,
                    Use::Active if had_ended && sockets::has_unsent(socket) => Use::Stalled,
                    found => found,
                };
                let limit = match found {
                    _ if connection.is_surplus => return,
                    // Behind a further request, or a body that the task does not take, nothing reads that the client has gone.
                    Use::Active if had_ended && !is_moving => return,
                    Use::Idle if before.is_none() => break,
                    Use::Idle if !is_moving => if connection.is_trusted { IDLE_OF_TRUSTED } else { IDLE },
                    Use::Stalled if !is_moving && connection.role != Role::Peers => connection.client_timeout(),
                    _ => Duration::MAX,
                };
                had_ended = sockets::has_ended(socket);
                quiet = if limit == Duration::MAX { Duration::ZERO } else { quiet + IDLE };
                if quiet >= limit {
                    break;
                }
                next_look.as_mut().reset(Instant::now() + IDLE);
            }
        }
    }
    shut_down();
    // a request may have come at the last moment
    while timeout(CLOSE_TIMEOUT, poll_fn(|context| serve(served.as_mut(), context)))
        .await
        .is_err()
        && matches!(connection.look(), Use::Active)
        && !sockets::has_ended(socket)
    {}
}
