//! Sends a request to a task, or to the proxy of its node, and to another one if that is safe.

use crate::counters::activity::OpenRequest;
use crate::counters::connections::Connection;
use crate::forward::attempt::{Asked, Attempt, AwaitedCall};
use crate::forward::balancer::{self, Choice, PickOptions, Shortage, no_task};
use crate::forward::session::Session;
use crate::lock;
use crate::protocol::assets::is_page;
use crate::protocol::hints::Hints;
use crate::protocol::outcome::{self, Outcome};
use crate::protocol::upload::{Progress, Upload};
use crate::protocol::{deadline, headers};
use crate::response::answers::{self, Answer, Cause};
use crate::response::call::GrpcCall;
use crate::response::download::{Download, ServedBy};
use crate::state::proxy::Proxy;
use crate::state::route::Route;
use crate::upstream::{Lease, Sender, Upstream};
use hyper::body::Incoming;
use hyper::header::{CONTENT_LENGTH, HOST, HeaderValue, SET_COOKIE, TRANSFER_ENCODING, UPGRADE};
use hyper::upgrade::OnUpgrade;
use hyper::{Method, Request, Response, StatusCode, Uri, Version};
use hyper_util::rt::TokioIo;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Seconds from the end of a request to the header of its answer, unless the route has its own.
const ANSWER_SECONDS: u32 = 300;
/// How often a request is sent that tasks have taken and not answered. It may be what makes them fail.
const MAX_SENDS: u32 = 3;
/// The same for a request that has not left.
const MAX_ATTEMPTS: u32 = 100;

/// A request that has passed the route's checks. Its URI is a path and a query, and its header is complete.
pub struct Forwarding {
    pub request: Request<Upload>,
    pub wish: PickOptions,
    pub http2: bool,
    /// If the client asks for another protocol.
    pub upgrade: Option<(OnUpgrade, Arc<Connection>)>,
}

enum Failure {
    Unsent(Box<Request<Upload>>),
    Unanswered,
    /// The answer is not HTTP, or its header too large. Another attempt would do the same work for the same end.
    Invalid,
    TimedOut,
}

pub async fn forward(
    proxy: &'static Proxy,
    route: &Arc<Route>,
    forwarding: Forwarding,
    hints: Option<&Arc<Hints>>,
) -> Answer {
    let Forwarding {
        mut request,
        mut wish,
        http2,
        upgrade,
    } = forwarding;
    let progress = request.body().progress();
    if !set_protocol(&mut request, http2, route.config.tls, progress.is_some()) {
        return answers::bad_request("The host or the path is not valid.\n");
    }
    let is_repeatable =
        progress.is_none() && matches!(*request.method(), Method::GET | Method::HEAD | Method::OPTIONS);
    let session = route.config.sticky.then(|| Session::of(route, request.headers()));
    wish.task = wish.task.or_else(|| session.as_ref()?.task.clone());
    let open = route.service.activity.begin(wish.hops > 0);
    let is_fallback =
        wish.missing.is_some() || (wish.hops > 0 && request.headers().contains_key(headers::FALLBACK));
    let missing_uri = is_fallback.then(|| Box::new(request.uri().clone()));
    let deadline = (http2 && outcome::is_grpc(request.headers()))
        .then(|| deadline::of(request.headers(), wish.arrived))
        .flatten();
    let mut sends = 0;
    for attempt in 0..MAX_ATTEMPTS {
        if attempt > 0 {
            route.state.metrics.count_retry();
        }
        let Choice {
            newer_route,
            index,
            lease,
            is_trial,
        } = match balancer::choose(proxy, route, &mut wish).await {
            Ok(choice) => choice,
            Err(Shortage::NoTask) => break,
            Err(Shortage::Asleep(why)) => return why.answer(),
        };
        let chosen_in = newer_route.as_ref().unwrap_or(route);
        let (target, upstream) = (&chosen_in.targets[index], &lease.0);
        let (task, on_probation) = (&target.task, target.on_probation);
        if on_probation
            && !is_repeatable
            && upstream.is_local()
            && route.has_proven_task()
            && upstream
                .tally
                .diverts_write(upstream.open_requests() == 1, Instant::now())
        {
            (wish.task, wish.needs_proven_task) = (None, true);
            continue;
        }
        // After a failure, the other unused connections may be as dead.
        let reused = (sends == 0)
            .then(|| upstream.reuse(http2, is_repeatable))
            .flatten();
        let mut sender = match reused {
            Some(sender) => sender,
            None => match Box::pin(upstream.connect(proxy, http2)).await {
                Some(sender) => sender,
                None => continue,
            },
        };
        if !upstream.is_local() {
            headers::address_to_peer(request.headers_mut(), &route.id, task, wish.hops + 1);
        } else if attempt > 0 {
            headers::take_peer_fields(request.headers_mut());
        }
        if is_fallback {
            match upstream.is_local() {
                true => request.headers_mut().remove(headers::FALLBACK),
                false => request
                    .headers_mut()
                    .insert(headers::FALLBACK, HeaderValue::from_static("true")),
            };
        }
        // Only the first proxy repeats it, so that attempts do not multiply.
        let spare = (is_repeatable && wish.hops == 0 && sends + 1 < MAX_SENDS).then(|| copy(&request));
        if let Some(hints) = hints.filter(|_| !http2) {
            hints.collect(&mut request);
        }
        // What a task on probation fails at, the old version answers.
        let may_retry_old = on_probation && !is_fallback && spare.is_some();
        let is_given_up = || may_retry_old && is_withdrawn(proxy, route, task);
        let sent_at = upstream.is_local().then(Instant::now);
        if let Some(Asked(asked)) = request.extensions().get() {
            let (task, version) = (task.clone(), target.version);
            *lock(asked) = Some(ServedBy { task, version });
        }
        // A session stays with its task, so its errors say little about what others would get.
        let is_judged = wish.is_judged() && wish.task.as_ref() != Some(task);
        let mut awaited = (is_judged && deadline.is_some()).then(|| AwaitedCall {
            route: chosen_in,
            target,
            is_trial,
            upload: progress.as_deref(),
            sent_at: Instant::now(),
            deadline,
        });
        let sent = tokio::select! {
            biased;
            sent = send(&mut sender, request) => sent,
            failure = give_up(proxy, route, &lease, progress.as_deref(), is_given_up) => Err(failure),
        };
        let is_clients_fault = progress.as_ref().is_some_and(|it| it.failure.get().is_some());
        // A broken connection to another proxy is not the task's fault either.
        let has_reached_task = !is_clients_fault
            && match &sent {
                Ok(_) => true,
                Err(Failure::Unsent(_)) => false,
                Err(_) => upstream.is_local(),
            };
        let mut substitute = None;
        let sent = sent.and_then(|response| match upstream.is_local() {
            true => Ok(response),
            false => from_peer(response, upstream, &mut substitute),
        });
        let response = sent.as_ref().ok();
        let outcome = response.map_or(Outcome::UNANSWERED, Outcome::of);
        let is_error = outcome.is_error();
        let mut call = response.and_then(|it| GrpcCall::of(it, progress.as_ref()));
        let cause = response.and_then(|it| it.extensions().get::<Cause>());
        let is_by_target = substitute.is_none() && cause.is_none_or(|it| *task == it.task);
        // A task's gRPC library may report the deadline just before the client leaves.
        if let Some(awaited) = &mut awaited
            && !(is_by_target && outcome.with_deadline(deadline).has_expired)
        {
            awaited.deadline = None;
        }
        drop(awaited);
        if has_reached_task {
            let counted = Attempt {
                index,
                took: sent_at.filter(|_| !is_fallback).map(|at| at.elapsed()),
                is_write: !is_repeatable,
                is_judged: is_judged && is_by_target,
                is_trial,
                deadline,
            };
            counted.count(chosen_in, outcome, call.as_deref_mut());
        }
        if let Some((uri, response)) = missing_uri.as_ref().zip(response)
            && upstream.is_local()
            && is_page(uri.path(), response)
        {
            upstream.tally.note_removed_page(uri.path());
        }
        let served_by = substitute.or_else(|| {
            is_by_target.then(|| ServedBy {
                task: task.clone(),
                version: target.version,
            })
        });
        request = match (sent, spare) {
            (_, Some(spare)) if is_error && may_retry_old && route.has_proven_task() => {
                sends += 1;
                (wish.task, wish.needs_proven_task) = (None, true);
                spare
            }
            (Ok(response), _) => {
                let cookie = session
                    .filter(|_| upstream.is_local() && !target.standby && !is_fallback)
                    .and_then(|it| it.cookie_for(task));
                let mut answer = pass_on(response, progress.is_some(), task, lease, open, sender, upgrade);
                if let Some(cookie) = cookie {
                    answer.headers_mut().append(SET_COOKIE, cookie);
                }
                let body = answer.body_mut();
                (body.served_by, body.call) = (served_by, call);
                return answer;
            }
            (Err(Failure::Unsent(request)), _) => *request,
            (Err(Failure::Unanswered), Some(spare)) => {
                sends += 1;
                // A session's task gets a second chance: it may just have closed an unused connection.
                if wish.task.is_none() || sends > 1 {
                    (wish.task, wish.failed) = (None, Some(task.clone()));
                }
                spare
            }
            (Err(failure), _) => {
                let mut answer = answer_for(&failure, progress.as_deref(), Some(task));
                answer.body_mut().served_by = served_by;
                let tells_peer = wish.hops > 0
                    && answer.status() == StatusCode::BAD_GATEWAY
                    && !matches!(failure, Failure::Invalid);
                return if tells_peer {
                    answers::with(answer, headers::UNANSWERED, "true")
                } else {
                    answer
                };
            }
        };
    }
    let table = proxy.table();
    let targets = table.route(&route.id).map_or(&[][..], |route| &route.targets);
    no_task(targets.iter().find(|target| !target.upstream.is_usable()))
}

fn is_withdrawn(proxy: &Proxy, route: &Route, task: &HeaderValue) -> bool {
    proxy
        .table()
        .route(&route.id)
        .is_some_and(|route| !route.has_task(task))
}

/// Reads what another proxy says with its answer. `substitute` is set if it has chosen another task.
fn from_peer(
    mut response: Response<Incoming>,
    upstream: &Upstream,
    substitute: &mut Option<ServedBy>,
) -> Result<Response<Incoming>, Failure> {
    let served_by = response.headers_mut().remove(headers::SERVED_BY);
    *substitute = served_by.as_ref().and_then(ServedBy::from_field);
    if response.headers_mut().remove(headers::RETIRED).is_some() {
        upstream.forget_http2();
    }
    if let Some(cause) = response
        .headers_mut()
        .remove(headers::CAUSE)
        .as_ref()
        .and_then(Cause::from_field)
    {
        response.extensions_mut().insert(cause);
    }
    match response.headers().contains_key(headers::UNANSWERED) {
        true => Err(Failure::Unanswered),
        false => Ok(response),
    }
}

/// False if the request cannot be written in that protocol.
fn set_protocol(request: &mut Request<Upload>, http2: bool, tls: bool, has_body: bool) -> bool {
    if !http2 {
        *request.version_mut() = Version::HTTP_11;
        // hyper would leave out such a body of a GET
        if has_body && !request.headers().contains_key(CONTENT_LENGTH) {
            request
                .headers_mut()
                .insert(TRANSFER_ENCODING, HeaderValue::from_static("chunked"));
        }
        return true;
    }
    *request.version_mut() = Version::HTTP_2;
    let host = request.headers_mut().remove(HOST);
    let authority = host.as_ref().map_or(&[][..], HeaderValue::as_bytes);
    let path = request.uri().path_and_query().map_or("/", |path| path.as_str());
    let uri = Uri::builder()
        .scheme(if tls { "https" } else { "http" })
        .authority(authority)
        .path_and_query(path)
        .build();
    uri.map(|uri| *request.uri_mut() = uri).is_ok()
}

/// A copy of a request without a body.
pub fn copy(request: &Request<Upload>) -> Request<Upload> {
    let mut copy = Request::new(Upload::default());
    *copy.method_mut() = request.method().clone();
    *copy.uri_mut() = request.uri().clone();
    *copy.version_mut() = request.version();
    *copy.headers_mut() = request.headers().clone();
    copy
}

async fn send(sender: &mut Sender, request: Request<Upload>) -> Result<Response<Incoming>, Failure> {
    let sent = match sender {
        Sender::Http1(sender) => sender.try_send_request(request).await,
        Sender::Http2(shared) => Box::pin(shared.sender.try_send_request(request)).await,
    };
    sent.map_err(|mut error| match error.take_message() {
        Some(request) => Failure::Unsent(Box::new(request)),
        None if error.error().is_parse() => Failure::Invalid,
        None => Failure::Unanswered,
    })
}

/// Resolves when no answer is to be expected any more.
async fn give_up(
    proxy: &'static Proxy,
    route: &Route,
    lease: &Lease,
    upload: Option<&Progress>,
    is_given_up: impl Fn() -> bool,
) -> Failure {
    let limit = Some(route.config.timeout_seconds)
        .filter(|it| *it != 0)
        .unwrap_or(ANSWER_SECONDS);
    // A route's own timeout is also for a task that stops reading.
    let awaits_task = |upload: &Progress| {
        upload.has_ended.load(Relaxed) || (route.config.timeout_seconds != 0 && upload.is_held_up())
    };
    let mut seconds = 0;
    // The task's own proxy is to give up first.
    while seconds < limit.saturating_add(if lease.0.is_local() { 0 } else { ANSWER_SECONDS }) {
        sleep(Duration::from_secs(1)).await;
        if is_given_up() || Box::pin(lease.0.is_lost(proxy)).await {
            return Failure::Unanswered;
        }
        seconds = if upload.is_none_or(awaits_task) {
            seconds + 1
        } else {
            0
        };
    }
    Failure::TimedOut
}

fn answer_for(failure: &Failure, upload: Option<&Progress>, task: Option<&HeaderValue>) -> Answer {
    match (upload.and_then(|upload| upload.failure.get()), failure) {
        (Some(&StatusCode::PAYLOAD_TOO_LARGE), _) => answers::too_large(),
        (Some(status), _) => answers::text(*status, "The request body is incomplete.\n"),
        (None, Failure::TimedOut) => {
            let answer = answers::text(StatusCode::GATEWAY_TIMEOUT, "The upstream server timed out.\n");
            answers::because(answer, "timeout", task)
        }
        (None, Failure::Invalid) => {
            let text = "The upstream response is not valid HTTP, or its headers are too large.\n";
            answers::because(
                answers::text(StatusCode::BAD_GATEWAY, text),
                "invalid-answer",
                task,
            )
        }
        (None, _) => {
            let answer = answers::text(StatusCode::BAD_GATEWAY, "The upstream server did not respond.\n");
            answers::because(answer, "unanswered", task)
        }
    }
}

fn pass_on(
    mut response: Response<Incoming>,
    has_upload: bool,
    task: &HeaderValue,
    lease: Lease,
    open: OpenRequest,
    sender: Sender,
    upgrade: Option<(OnUpgrade, Arc<Connection>)>,
) -> Answer {
    // A task that refuses an upload and closes resets the connection. If its answer has no length, that is its only end.
    let may_break = has_upload
        && response.status().as_u16() >= 400
        && response.version() != Version::HTTP_2
        && !response.headers().contains_key(CONTENT_LENGTH)
        && !response.headers().contains_key(TRANSFER_ENCODING);
    *response.version_mut() = Version::HTTP_11;
    if response.status() != StatusCode::SWITCHING_PROTOCOLS {
        headers::remove_hop_by_hop(response.headers_mut());
        return response.map(|body| Download::forwarded(body, may_break, lease, open, sender));
    }
    let Some((client, connection)) = upgrade.filter(|_| response.headers().contains_key(UPGRADE)) else {
        return answer_for(&Failure::Unanswered, None, Some(task));
    };
    let task = hyper::upgrade::on(&mut response);
    tokio::spawn(async move {
        let _counted = (lease, open, connection);
        if let (Ok(client), Ok(task)) = tokio::join!(client, task) {
            // an error means that one side has gone, which ends the connection
            let _ = tokio::io::copy_bidirectional(&mut TokioIo::new(client), &mut TokioIo::new(task)).await;
        }
    });
    response.map(|_| Download::default())
}
