//! Chooses the task for a request, and holds the request while there is none.

use crate::config::Unwoken;
use crate::response::answers::{self, Answer};
use crate::state::proxy::Proxy;
use crate::state::route::{Route, Target};
use crate::upstream::Lease;
use hyper::StatusCode;
use hyper::header::HeaderValue;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// How long requests wait if there are tasks, but none accepts connections.
const HOLD_WHILE_REFUSED: Duration = Duration::from_secs(10);
/// A proxy that cannot serve another one's request waits this long before it passes it on, as one of their tables may be behind.
const PAUSE_OF_HOP: Duration = Duration::from_millis(50);
const MAX_HOPS: u32 = 12;

/// What a request asks of the choice.
pub struct PickOptions {
    /// The task of a sticky session, or the one that the previous proxy has chosen.
    pub task: Option<HeaderValue>,
    /// A task that has not answered it, and is asked again only if there is no other.
    pub failed: Option<HeaderValue>,
    /// A task on probation has failed at it.
    pub needs_proven_task: bool,
    /// It is for another version, and does not wait for one.
    pub missing: Option<Missing>,
    /// The number of proxies that the request has passed.
    pub hops: u32,
    /// Or when the service has woken for it.
    pub arrived: Instant,
}

impl PickOptions {
    pub fn new(task: Option<HeaderValue>, hops: u32, arrived: Instant) -> Self {
        Self {
            task,
            failed: None,
            needs_proven_task: false,
            missing: None,
            hops,
            arrived,
        }
    }

    /// Whether its outcome counts for ejection. Another proxy judges its own requests.
    pub fn is_judged(&self) -> bool {
        self.hops == 0 && self.missing.is_none()
    }
}

pub struct Choice {
    /// The route as it was at the choice, if the request has waited for one. `index` is the task's position in its targets.
    pub newer_route: Option<Arc<Route>>,
    pub index: usize,
    pub lease: Lease,
    /// The task is ejected, and this request tells whether it has recovered.
    pub is_trial: bool,
}

/// Why a request gets no task.
pub enum Shortage {
    /// None has come in time.
    NoTask,
    Asleep(Unwoken),
}

pub async fn choose(proxy: &Proxy, route: &Arc<Route>, wish: &mut PickOptions) -> Result<Choice, Shortage> {
    if let Some(choice) = pick(route, wish, wish.hops == 0) {
        return Ok(choice);
    }
    if wish.missing.is_some() {
        return Err(Shortage::NoTask);
    }
    let pass_on_at = wish.arrived + PAUSE_OF_HOP * wish.hops.pow(2);
    loop {
        let changed = proxy.changed.notified();
        let route = current(proxy, route).ok_or(Shortage::NoTask)?;
        if is_asleep(&route) {
            let end = wish.arrived + route.hold;
            Box::pin(await_wake(proxy, route, end))
                .await
                .map_err(Shortage::Asleep)?;
            wish.arrived = Instant::now();
            continue;
        }
        let now = Instant::now();
        if let Some(choice) = pick(&route, wish, now >= pass_on_at && wish.hops < MAX_HOPS) {
            let newer_route = Some(route);
            return Ok(Choice {
                newer_route,
                ..choice
            });
        }
        let may_pass_on = now < pass_on_at && route.targets.iter().any(|target| target.upstream.is_usable());
        let end = if may_pass_on {
            pass_on_at
        } else {
            let hold = if route.targets.is_empty() {
                route.hold
            } else {
                HOLD_WHILE_REFUSED
            };
            (route.state.balancer.short_since(now) + hold).min(wish.arrived + route.hold)
        };
        // The other proxy may know of a task before this one does.
        let end = if route.hold.is_zero() { pass_on_at } else { end };
        if now >= end {
            return Err(Shortage::NoTask);
        }
        drop(route);
        let _ = timeout_at(end, changed).await;
    }
}

fn current(proxy: &Proxy, route: &Route) -> Option<Arc<Route>> {
    proxy.table().route(&route.id).cloned()
}

fn is_asleep(route: &Route) -> bool {
    route.service.sleep != 0 && route.targets.is_empty()
}

/// Asks for the end of the service's sleep, and waits for it until `end`.
async fn await_wake(proxy: &Proxy, route: Arc<Route>, end: Instant) -> Result<(), Unwoken> {
    let _place = route.service.enqueue()?;
    loop {
        let changed = proxy.changed.notified();
        let Some(route) = current(proxy, &route).filter(|route| is_asleep(route)) else {
            return Ok(());
        };
        if let Some(failure) = route.service.wake_failure {
            return Err(failure);
        }
        proxy.demand.add(&route.config.service_id, route.service.sleep);
        timeout_at(end, changed).await.map_err(|_| Unwoken::Timeout)?;
    }
}

/// The wished task, or else the next in turn. For another proxy's request, this node's tasks come first.
fn pick(route: &Route, wish: &PickOptions, may_leave_node: bool) -> Option<Choice> {
    let take = |(index, target): (usize, &Target)| {
        Some(Choice {
            newer_route: None,
            index,
            lease: target.upstream.lease()?,
            is_trial: false,
        })
    };
    let needs_proven = wish.needs_proven_task && route.has_proven_task();
    let has_active = route.targets.iter().any(Target::is_active);
    let is_allowed = |target: &Target| match wish.missing {
        Some(Missing { version, is_asset }) => target.version != version && (is_asset || !target.assets_only),
        None if needs_proven => !target.on_probation,
        None if !target.standby => true,
        // Another proxy may choose a task on standby, but a sticky session may not.
        None => {
            (wish.hops > 0 && wish.task.as_ref() == Some(&target.task)) || !(has_active || target.assets_only)
        }
    };
    let among = |local_only: bool| {
        let fits = |(_, target): &(usize, &Target)| {
            target.upstream.is_usable() && (!local_only || target.upstream.is_local()) && is_allowed(target)
        };
        let fitting = || route.targets.iter().enumerate().filter(fits);
        let wished = || fitting().find(|(_, target)| wish.task.as_ref() == Some(&target.task));
        let has_not_failed = |(_, target): &(usize, &Target)| wish.failed.as_ref() != Some(&target.task);
        let trial = || {
            let mut ejected = fitting()
                .filter(|(_, it)| it.health.is_ejected())
                .filter(has_not_failed);
            let choice =
                take(ejected.find(|(_, it)| wish.is_judged() && it.health.claim_trial(Instant::now()))?)?;
            Some(Choice {
                is_trial: true,
                ..choice
            })
        };
        let next_in_turn = || {
            // An ejected task is better than none.
            let has_others = fitting().any(|(_, target)| !target.health.is_ejected());
            let candidates = || fitting().filter(|(_, target)| !(has_others && target.health.is_ejected()));
            let turn = route.state.balancer.turn.fetch_add(1, Relaxed);
            let others = candidates()
                .skip(turn.checked_rem(candidates().count())?)
                .chain(candidates());
            others.filter(has_not_failed).chain(fitting()).find_map(take)
        };
        let wished = wish.task.is_some().then(wished).flatten();
        wished.and_then(take).or_else(trial).or_else(next_in_turn)
    };
    let local = if wish.hops > 0 { among(true) } else { None };
    let choice = local.or_else(|| may_leave_node.then(|| among(false))?)?;
    route.state.balancer.end_shortage();
    Some(choice)
}

/// `unusable`: a task that the route has, but that cannot be reached.
pub fn no_task(unusable: Option<&Target>) -> Answer {
    let answer = answers::text(
        StatusCode::SERVICE_UNAVAILABLE,
        "No container is ready to serve this site.\n",
    );
    let code = match unusable {
        None => "no-task",
        Some(target) if target.upstream.is_local() => "refused",
        Some(_) => "node-unreachable",
    };
    answers::because(answer, code, unusable.map(|target| &target.task))
}

/// What the first attempt did not find.
#[derive(Clone, Copy)]
pub struct Missing {
    pub version: u64,
    pub is_asset: bool,
}
