//! The entries, arranged for requests. A change makes a new table, which shares connections and counters with the one before.

use crate::config::{self, Entries, Entry, Https, Shared, Subnets};
use crate::state::route::{CANARY_SUFFIX, Route, RouteState, Target};
use crate::state::service::Service;
use crate::state::standing::Standing;
use crate::tls::certificate::Certificate;
use crate::tls::peers::{self, PeerIdentity};
use crate::upstream::{Place, Upstream};
use hyper::header::HeaderValue;
use std::collections::{HashMap, HashSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::time::Instant;

/// The host of the routes for all hosts, and of the certificate for handshakes without a name.
const ANY_HOST: &str = "*";

#[derive(Default)]
pub struct Table {
    /// The routes of each host, the longest path first.
    hosts: HashMap<String, Vec<Arc<Route>>>,
    /// Also those of the proxy's own requests, which have no host, and the canaries.
    pub routes: HashMap<String, Arc<Route>>,
    /// Those of the routes, by their ids.
    pub services: HashMap<String, Service>,
    certificates: HashMap<String, Arc<Certificate>>,
    pub challenges: HashMap<String, String>,
    pub trusted_proxies: Subnets,
    pub upstreams: HashMap<Place, Arc<Upstream>>,
    pub identity: Option<Arc<PeerIdentity>>,
    /// The public keys of the cluster's proxies.
    pub peer_keys: HashSet<Vec<u8>>,
    pub standing: Standing,
    /// The ids of the nodes that the managers list, and do not take for down.
    pub live_nodes: HashSet<String>,
}

/// The entries that routes refer to, by their ids.
#[derive(Default)]
struct Parts<'a> {
    node_id: &'a str,
    /// The position of this node among the live ones.
    rank: usize,
    backends: HashMap<&'a str, &'a config::Backends>,
    tasks: HashMap<&'a str, &'a config::Task>,
    peers: HashMap<&'a str, Place>,
}

impl Table {
    pub fn new(entries: &Entries, before: &Table) -> Self {
        let mut table = Self::default();
        let mut parts = Parts::default();
        let (mut routes, mut nodes) = (Vec::new(), Vec::new());
        for (entry, _) in entries.values() {
            match entry {
                Entry::Settings(settings) => table.trusted_proxies = settings.trusted_proxies.clone(),
                Entry::Route(Shared(route)) => routes.push(route),
                Entry::Backends(backends) => drop(parts.backends.insert(&backends.service_id, backends)),
                Entry::Certificate(Shared(it)) => {
                    drop(table.certificates.insert(it.host.clone(), it.clone()))
                }
                Entry::Challenge(it) => drop(table.challenges.insert(it.token.clone(), it.answer.clone())),
                Entry::Task(task) => drop(parts.tasks.insert(&task.id, task)),
                Entry::Peer(peer) => {
                    nodes.push(peer);
                    if !peer.is_down {
                        table.live_nodes.insert(peer.node_id.clone());
                    }
                    let Some(key) = peers::public_key(&peer.key) else {
                        continue;
                    };
                    table.peer_keys.insert(key.clone());
                    let Ok(address) = peer.addr.parse() else { continue };
                    let id = peer.node_id.clone();
                    parts
                        .peers
                        .insert(&peer.node_id, Place::Node { id, address, key });
                }
                Entry::Identity(identity) => {
                    parts.node_id = &identity.node_id;
                    let known = before.identity.clone().filter(|known| known.pem == identity.key);
                    table.identity = known.or_else(|| PeerIdentity::new(&identity.key).map(Arc::new));
                }
            }
        }
        if let Some(own) = nodes.iter().find(|node| node.node_id == parts.node_id) {
            table.standing = Standing::of(own);
        }
        parts.rank = table
            .live_nodes
            .iter()
            .filter(|id| id.as_str() < parts.node_id)
            .count();
        for config in routes {
            let route = table.add(format!("{}{}", config.host, config.path), config, &parts, before);
            table.hosts.entry(config.host.clone()).or_default().extend(route);
            let calls = config
                .rules
                .iter()
                .flat_map(|rules| [&rules.forward_auth, &rules.error_page]);
            for call in calls.flatten() {
                if !table.routes.contains_key(&call.route_id()) {
                    table.add(call.route_id(), &Arc::new(call.route_config()), &parts, before);
                }
            }
        }
        for routes in table.hosts.values_mut() {
            routes.sort_by_key(|route| std::cmp::Reverse(route.config.path.len()));
        }
        table
    }

    fn add(
        &mut self,
        name: String,
        config: &Arc<config::Route>,
        parts: &Parts,
        before: &Table,
    ) -> Option<Arc<Route>> {
        let old = before.routes.get(&name);
        let state = old.map(|old| old.state.clone()).unwrap_or_default();
        let mut route = self.build(&name, false, state, config, parts, before)?;
        let canary = route.service.canary.as_ref();
        if canary.is_some_and(|it| it.config.version != 0) {
            let known = old.and_then(|old| Some(old.canary.as_ref()?.state.clone()));
            let state = known.unwrap_or_else(|| {
                Arc::new(RouteState {
                    metrics: route.state.metrics.clone(),
                    ..RouteState::default()
                })
            });
            let canary = Arc::new(self.build(&name, true, state, config, parts, before)?);
            self.routes
                .insert(format!("{name}{CANARY_SUFFIX}"), canary.clone());
            route.canary = Some(canary);
        }
        let route = Arc::new(route);
        self.routes.insert(name, route.clone());
        Some(route)
    }

    /// A route with the tasks of its service's canary, or with the others.
    fn build(
        &mut self,
        name: &str,
        is_canary: bool,
        state: Arc<RouteState>,
        config: &Arc<config::Route>,
        parts: &Parts,
        before: &Table,
    ) -> Option<Route> {
        let id = [name, if is_canary { CANARY_SUFFIX } else { "" }].concat();
        let backends = parts.backends.get(config.service_id.as_str());
        let canary = backends.and_then(|it| it.canary.as_ref());
        let canary_version = canary.map(|it| it.version).filter(|it| *it != 0);
        let probation = backends.map_or(0, |backends| backends.probation);
        let old = before.routes.get(&id);
        let old_targets = old.map_or(&[][..], |old| &old.targets);
        let healths: HashMap<_, _> = old_targets.iter().map(|it| (&it.task, &it.health)).collect();
        let mut targets = Vec::new();
        let tasks = backends.iter().flat_map(|backends| &backends.tasks);
        for backend in tasks.filter(|it| is_canary == (canary_version == Some(it.version))) {
            let place = parts.place_of(backend, config, name);
            let (Some(place), Ok(task)) = (place, HeaderValue::from_str(&backend.id)) else {
                continue;
            };
            let known = before.upstreams.get(&place).cloned();
            let upstream = self.upstreams.entry(place);
            let upstream =
                upstream.or_insert_with_key(|place| known.unwrap_or_else(|| Upstream::new(place.clone())));
            let upstream = upstream.clone();
            upstream.tally.begin(probation);
            targets.push(Target {
                health: healths.get(&task).map(|it| Arc::clone(it)).unwrap_or_default(),
                task,
                upstream,
                on_probation: backend.on_probation,
                version: backend.version,
                standby: backend.standby,
                assets_only: backend.assets_only,
            });
        }
        fn rotation(targets: &[Target]) -> impl Iterator<Item = (&HeaderValue, bool)> {
            targets.iter().map(|it| (&it.task, it.standby))
        }
        if !rotation(old_targets).eq(rotation(&targets)) {
            state.balancer.end_shortage();
            // Otherwise clients with one long connection each, on different nodes, would all reach the same task.
            state.balancer.turn.store(parts.rank, Relaxed);
        }
        let service = self
            .services
            .entry(config.service_id.clone())
            .or_insert_with_key(|id| Service::new(backends.copied(), before.services.get(id)))
            .clone();
        if service.sleep != 0 {
            state.balancer.end_shortage();
        }
        let route = Route {
            id: HeaderValue::try_from(id).ok()?,
            canary: None,
            config: config.clone(),
            has_two_versions: targets.iter().any(|each| each.version != targets[0].version),
            targets,
            hold: Duration::from_secs(backends.map_or(0, |backends| backends.hold_seconds.into())),
            service,
            state,
        };
        route.limit_ejections(Instant::now());
        Some(route)
    }

    /// Once a canary has ended, its requests belong to its route.
    pub fn route(&self, id: &HeaderValue) -> Option<&Arc<Route>> {
        let id = id.to_str().ok()?;
        let of_canary = || self.routes.get(id.strip_suffix(CANARY_SUFFIX)?);
        self.routes.get(id).or_else(of_canary)
    }

    /// The routes that a request for the host may belong to, the first that fits: its own, its wildcard's, and those for all hosts.
    pub fn routes_of(&self, host: &str) -> impl Iterator<Item = &Arc<Route>> + Clone + use<'_> {
        let of = |host: &str| self.hosts.get(host).map_or(&[][..], Vec::as_slice);
        let has_all = |routes: &[Arc<Route>]| routes.last().is_some_and(|route| route.config.path == "/");
        let mut found = [of(host), &[], &[]];
        if !has_all(found[0]) {
            found[1] = host
                .split_once('.')
                .map_or(&[], |(_, domain)| of(&format!("*.{domain}")));
            found[2] = if has_all(found[1]) { &[] } else { of(ANY_HOST) };
        }
        found.into_iter().flatten()
    }

    /// The host whose certificate a client gets that asks for this name, or for none.
    pub fn certified_host(&self, name: Option<&str>) -> Option<&str> {
        let Some(name) = name else {
            return self.certificates.contains_key(ANY_HOST).then_some(ANY_HOST);
        };
        let mut routes = self.routes_of(name.trim_end_matches('.'));
        Some(&routes.find(|route| route.config.https != Https::Off)?.config.host)
    }

    /// The protocol is chosen before the path is known, so one route decides for its whole host.
    pub fn prefers_http1(&self, name: Option<&str>) -> bool {
        self.routes_of(name.unwrap_or(ANY_HOST).trim_end_matches('.'))
            .any(|route| route.config.http2 == Some(false))
    }

    pub fn certificate(&self, name: Option<&str>) -> Option<Arc<Certificate>> {
        self.certificates.get(self.certified_host(name)?).cloned()
    }
}

impl Parts<'_> {
    fn place_of(&self, backend: &config::Backend, route: &config::Route, route_id: &str) -> Option<Place> {
        if backend.node_id != self.node_id {
            return self.peers.get(backend.node_id.as_str()).cloned();
        }
        let task = self.tasks.get(backend.id.as_str())?;
        let port = *backend.ports.get(route_id).unwrap_or(&route.port);
        let port = [port, task.port, route.default_port]
            .into_iter()
            .find(|port| *port != 0)?;
        Some(Place::Task {
            id: task.id.clone(),
            address: SocketAddr::new(task.address, port),
            pid: task.pid,
            tls: route.tls.then(|| route.host.clone()),
        })
    }
}
