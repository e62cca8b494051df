//! What creeld sends: entries by key. Those of the managers are described in proto/creel/cluster/v1/routes.proto.

pub mod rules;

use crate::config::rules::Rules;
use crate::tls::certificate::Certificate;
use ipnet::IpNet;
use serde::{Deserialize, Deserializer};
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;

/// Each with the JSON that it was read from, which a restarted creeld asks for.
pub type Entries = HashMap<String, (Entry, String)>;

#[derive(Deserialize)]
#[serde(tag = "$case", content = "value", rename_all = "camelCase")]
pub enum Entry {
    Settings(Settings),
    Route(Shared<Route>),
    Backends(Backends),
    Certificate(Shared<Certificate>),
    Challenge(Challenge),
    Peer(Peer),
    Task(Task),
    Identity(Identity),
}

/// An entry that requests keep while the table changes.
pub struct Shared<T>(pub Arc<T>);

impl<'a, T: Deserialize<'a>> Deserialize<'a> for Shared<T> {
    fn deserialize<D: Deserializer<'a>>(input: D) -> Result<Self, D::Error> {
        T::deserialize(input).map(Arc::new).map(Self)
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Settings {
    pub trusted_proxies: Subnets,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Route {
    pub host: String,
    pub path: String,
    pub service_id: String,
    pub port: u16,
    /// Used if `port` is 0 and the task's image does not expose exactly one. 0: such a task gets no requests.
    #[serde(skip)]
    pub default_port: u16,
    pub strip_path: bool,
    pub redirect: String,
    pub https: Https,
    pub h2c: bool,
    pub http2: Option<bool>,
    pub eject: Option<bool>,
    pub sticky: bool,
    pub basic_auth: bool,
    pub users: Vec<User>,
    pub allow: Subnets,
    pub max_body: u64,
    pub rate_requests: u32,
    pub rate_seconds: u32,
    pub log: bool,
    #[serde(default)]
    pub tls: bool,
    #[serde(default)]
    pub timeout_seconds: u32,
    #[serde(default)]
    pub client_timeout_seconds: u32,
    pub rules: Option<Box<Rules>>,
}

impl Route {
    /// The clients that are let in; empty: all.
    pub fn allowed(&self) -> &Subnets {
        self.rules.as_ref().map_or(&self.allow, |rules| &rules.allow)
    }

    pub fn is_protected(&self) -> bool {
        self.basic_auth || !self.allowed().is_empty() || self.has_forward_auth()
    }

    pub fn has_forward_auth(&self) -> bool {
        self.rules.as_ref().is_some_and(|it| it.forward_auth.is_some())
    }
}

#[derive(Clone, Copy, Default, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub enum Https {
    #[default]
    Redirect,
    Optional,
    Off,
}

#[derive(Deserialize)]
pub struct User {
    pub name: String,
    pub hash: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Backends {
    pub service_id: String,
    pub tasks: Vec<Backend>,
    pub hold_seconds: u16,
    #[serde(default)]
    pub probation: u64,
    #[serde(default)]
    pub sleep: u64,
    pub wake_failure: Option<Unwoken>,
    pub canary: Option<Canary>,
}

#[derive(Clone, Deserialize)]
pub struct Canary {
    pub id: String,
    pub percent: f64,
    pub secret: String,
    pub cookie: String,
    pub domains: Vec<String>,
    pub version: u64,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Backend {
    pub id: String,
    pub node_id: String,
    #[serde(default)]
    pub on_probation: bool,
    #[serde(default)]
    pub version: u64,
    #[serde(default)]
    pub standby: bool,
    #[serde(default)]
    pub assets_only: bool,
    #[serde(default)]
    pub ports: HashMap<String, u16>,
}

#[derive(Deserialize)]
pub struct Challenge {
    pub token: String,
    pub answer: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Peer {
    pub node_id: String,
    pub addr: String,
    pub key: String,
    #[serde(default)]
    pub is_drained: bool,
    #[serde(default)]
    pub paused_until: u64,
    #[serde(default)]
    pub is_down: bool,
}

/// A task on this node that may get requests.
#[derive(Deserialize)]
pub struct Task {
    pub id: String,
    pub address: IpAddr,
    pub pid: i32,
    /// For routes that name none; 0: unknown.
    pub port: u16,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Identity {
    pub node_id: String,
    /// The private key for connections between proxies, PEM.
    pub key: String,
}

#[derive(Clone, Default, Deserialize)]
#[serde(try_from = "Vec<String>")]
pub struct Subnets(Vec<IpNet>);

impl TryFrom<Vec<String>> for Subnets {
    type Error = ipnet::AddrParseError;

    fn try_from(texts: Vec<String>) -> Result<Self, Self::Error> {
        texts
            .iter()
            .map(|text| text.parse())
            .collect::<Result<_, _>>()
            .map(Self)
    }
}

impl Subnets {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn contains(&self, address: IpAddr) -> bool {
        self.0.iter().any(|subnet| subnet.contains(&address))
    }
}

/// Why a request for a sleeping service gets no task.
#[derive(Clone, Copy, Deserialize)]
pub enum Unwoken {
    #[serde(rename = "wake-crashed")]
    Crashed,
    #[serde(rename = "wake-dependency")]
    Dependency,
    #[serde(skip)]
    QueueFull,
    /// Also for the causes of later releases.
    #[serde(other)]
    Timeout,
}
