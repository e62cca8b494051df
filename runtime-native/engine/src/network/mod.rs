//! The node's networks: their records, their addresses and their endpoints.

mod allocation;
mod apply;
mod attach;
mod data_path;
mod defaults;
mod drivers;
mod endpoint;
mod host_routes;
pub mod interface;
mod ipam;
mod link;
mod reaper;
mod settings;
mod store;

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, RwLock};

use creel_net::{Host, Ipv6Gateway, Subnet};

use crate::blocking::blocking;
use crate::clock::now_nanos;
use crate::error::{EngineError, ErrorCode, Result};
use crate::ids;
use crate::proto::Network;
use crate::start_limiter::StartLimiter;
pub use attach::{AttachRequest, Attachment, addresses};
pub use data_path::DataPath;
pub use endpoint::{addresses_of, visible};
pub use ipam::SubnetPool;
use ipam::{AddressPool, parse_subnet, parse_subnet6};
pub use link::parse_link;
use reaper::Reaper;
pub use settings::BridgeSettings;

/// The default network of containers.
pub const DEFAULT_BRIDGE: &str = "bridge";
/// The bridge that connects containers on overlay networks to the outside.
pub const GATEWAY_BRIDGE: &str = "creel_gwbridge";

/// The option with the host's address on which ports are published by default.
const HOST_BINDING: &str = "com.docker.network.bridge.host_binding_ipv4";

/// IPv4 addresses that identify the endpoints of networks without IPv4, whose interfaces do not have them.
const IDENTITIES: Subnet = Subnet {
    network: Ipv4Addr::UNSPECIFIED,
    prefix: 8,
};
const IDENTITY_OF_GATEWAY: Ipv4Addr = Ipv4Addr::new(0, 0, 0, 1);

/// All networks of the node.
pub struct Networks {
    dir: PathBuf,
    pub host: Arc<Host>,
    settings: BridgeSettings,
    reaper: Reaper,
    /// The key by which other nodes know this one on encrypted networks; empty if it cannot encrypt.
    pub tunnel_key: Vec<u8>,
    /// Whether the running creeld is of a release whose engine has the ingress subnet in the node's main routing table.
    pub is_downgrading: AtomicBool,
    known: RwLock<BTreeMap<String, Arc<Entry>>>,
    /// Locked while a network is created or removed.
    changing: tokio::sync::Mutex<()>,
}

/// One network.
pub struct Entry {
    pub record: Network,
    /// The addresses of a bridge network; the manager allocates those of overlay networks.
    pool: Option<Mutex<AddressPool>>,
    pool6: Option<Mutex<AddressPool>>,
}

impl Entry {
    /// Whether container names resolve on this network.
    pub fn has_names(&self) -> bool {
        matches!(self.record.driver.as_str(), "overlay" | "macvlan")
            || (self.record.driver == "bridge" && self.record.name != DEFAULT_BRIDGE)
    }

    fn is_bridge(&self) -> bool {
        self.record.driver == "bridge"
    }

    /// Whether the network has an IPv4 gateway to the outside.
    fn is_outward(&self) -> bool {
        matches!(self.record.driver.as_str(), "bridge" | "macvlan")
            && !self.record.internal
            && !self.record.no_ipv4
    }
}

pub(crate) fn net_error(error: creel_net::Error) -> EngineError {
    use creel_net::Kind;
    let code = match error.kind {
        Kind::NotFound => ErrorCode::NoSuchNetwork,
        Kind::Conflict => ErrorCode::Conflict,
        Kind::PortInUse => ErrorCode::PortTaken,
        Kind::Invalid => ErrorCode::InvalidParameter,
        Kind::Unsupported => ErrorCode::Unsupported,
        Kind::InUse => ErrorCode::NetworkInUse,
        Kind::System => ErrorCode::Internal,
    };
    EngineError::new(code, error.to_string())
}

/// The protocol of a port; `tcp` by default.
pub(crate) fn protocol_name(text: &str) -> &str {
    if text.is_empty() { "tcp" } else { text }
}

impl Networks {
    /// Reads the records, creates the predefined networks, and has `host` create or restore each network.
    pub async fn open(
        dir: PathBuf,
        host: Host,
        settings: BridgeSettings,
        starts: Arc<StartLimiter>,
    ) -> Result<Self> {
        host.set_default_mtu(settings.mtu);
        let host = Arc::new(host);
        let reaper = Reaper::start(host.clone(), starts);
        let tunnel_key = host.public_key().map(|key| key.0.to_vec()).unwrap_or_default();
        let known = store::load(&dir)?
            .into_iter()
            .map(|record| (record.id.clone(), Arc::new(Entry::new(record))));
        let networks = Self {
            dir,
            host,
            settings,
            reaper,
            tunnel_key,
            is_downgrading: AtomicBool::new(false),
            known: RwLock::new(known.collect()),
            changing: tokio::sync::Mutex::new(()),
        };
        networks.move_own_bridges().await?;
        for entry in networks.all() {
            if let Err(error) = networks.ensure_on_host(&entry.record).await {
                tracing::error!(network = entry.record.name, %error, "cannot create a network; containers cannot use it");
            }
        }
        for (name, driver) in [(DEFAULT_BRIDGE, "bridge"), ("host", "host"), ("none", "null")] {
            if networks.by_name(name).is_none() {
                let record = Network {
                    name: name.into(),
                    driver: driver.into(),
                    predefined: true,
                    ..Network::default()
                };
                match name {
                    DEFAULT_BRIDGE => {
                        networks
                            .create_own_bridge(networks.settings.placed(record))
                            .await?
                    }
                    _ => drop(networks.create(record).await?),
                }
            }
        }
        Ok(networks)
    }

    /// All networks.
    pub fn all(&self) -> Vec<Arc<Entry>> {
        self.known
            .read()
            .expect("no panic while locked")
            .values()
            .cloned()
            .collect()
    }

    fn by_name(&self, name: &str) -> Option<Arc<Entry>> {
        self.known
            .read()
            .expect("no panic while locked")
            .values()
            .find(|e| e.record.name == name)
            .cloned()
    }

    /// Finds a network by its id, its name, or a unique prefix of its id.
    pub fn find(&self, reference: &str) -> Result<Arc<Entry>> {
        let known = self.known.read().expect("no panic while locked");
        if let Some(entry) = known.get(reference) {
            return Ok(entry.clone());
        }
        let mut named = known.values().filter(|e| e.record.name == reference);
        let missing = || EngineError::new(ErrorCode::NoSuchNetwork, format!("network {reference} not found"));
        if let Some(entry) = named.next() {
            if named.next().is_some() {
                let text = format!(
                    "network {reference} is ambiguous ({} matches found on name)",
                    2 + named.count()
                );
                return Err(EngineError::new(ErrorCode::AmbiguousId, text));
            }
            return Ok(entry.clone());
        }
        let mut prefixed = known
            .values()
            .filter(|e| !reference.is_empty() && e.record.id.starts_with(reference));
        let first = prefixed.next().ok_or_else(missing)?;
        if prefixed.next().is_some() {
            let text = format!("multiple IDs found with provided prefix: {reference}");
            return Err(EngineError::new(ErrorCode::AmbiguousId, text));
        }
        Ok(first.clone())
    }

    /// Creates a network. If a network with this id exists, it must have the same properties.
    pub async fn create(&self, mut wanted: Network) -> Result<Network> {
        let _changing = self.changing.lock().await;
        if wanted.name.is_empty() || wanted.name.contains(['/', ' ']) {
            let text = format!(
                "invalid name {:?}: network names cannot contain slashes or blanks",
                wanted.name
            );
            return Err(EngineError::new(ErrorCode::InvalidName, text));
        }
        if wanted.driver.is_empty() {
            wanted.driver = "bridge".into();
        }
        if wanted.driver == "none" {
            wanted.driver = "null".into();
        }
        if !wanted.id.is_empty()
            && let Ok(known) = self.find(&wanted.id)
            && known.record.id == wanted.id
        {
            return self.ensure_identical(&known, wanted).await;
        }
        if self.by_name(&wanted.name).is_some() {
            let text = format!("network with name {} already exists", wanted.name);
            return Err(EngineError::new(ErrorCode::NetworkNameTaken, text));
        }
        if wanted.id.is_empty() {
            wanted.id = ids::new_id();
        }
        if wanted.scope.is_empty() {
            wanted.scope = if wanted.driver == "overlay" {
                "swarm"
            } else {
                "local"
            }
            .into();
        }
        wanted.created_nanos = now_nanos();
        wanted.endpoints.clear();
        wanted.endpoint_container_ids.clear();
        wanted.endpoint_names.clear();
        self.set_defaults(&mut wanted)?;
        self.ensure_on_host(&wanted).await?;
        if let Err(error) = self.insert(&wanted) {
            let (host, id) = (self.host.clone(), wanted.id.clone());
            let _ = blocking(move || host.remove_network(&id).map_err(net_error)).await;
            return Err(error);
        }
        Ok(wanted)
    }

    /// Saves a new or changed record.
    fn insert(&self, record: &Network) -> Result<()> {
        store::save(&self.dir, record)?;
        self.known
            .write()
            .expect("no panic while locked")
            .insert(record.id.clone(), Arc::new(Entry::new(record.clone())));
        Ok(())
    }

    async fn ensure_identical(&self, known: &Entry, wanted: Network) -> Result<Network> {
        let old = &known.record;
        let same = old.name == wanted.name
            && old.driver == wanted.driver
            && (wanted.subnet.is_empty() || old.subnet == wanted.subnet)
            && old.vni == wanted.vni;
        if !same {
            let text = format!("network {} already exists with different properties", old.name);
            return Err(EngineError::conflict(text));
        }
        let mut record = old.clone();
        record.encrypted |= wanted.encrypted;
        self.ensure_on_host(&record).await?;
        if record.encrypted != old.encrypted {
            self.insert(&record)?;
        }
        Ok(record)
    }

    /// When the engine stops, removes its rules from the host's firewall, unless containers keep running.
    pub async fn release_firewall(&self) {
        self.reaper.flush().await;
        let (host, is_downgrading) = (self.host.clone(), self.is_downgrading.load(Ordering::Relaxed));
        let release = move || {
            if is_downgrading {
                host.prepare_downgrade().map_err(net_error)?;
            }
            host.release_firewall().map_err(net_error)
        };
        if let Err(error) = blocking(release).await {
            tracing::warn!(%error, "cannot remove Creel's rules from the host's firewall");
        }
    }

    /// Removes everything that the networks have made in the kernel, once no container runs. The next engine makes it again.
    pub async fn leave_host(&self) {
        self.reaper.flush().await;
        let host = self.host.clone();
        if let Err(error) = blocking(move || host.purge().map_err(net_error)).await {
            tracing::warn!(%error, "cannot remove Creel's interfaces from the host");
        }
    }

    /// Removes a network. `users` are the containers attached to it; there must be none.
    pub async fn remove(&self, reference: &str, users: &[String]) -> Result<Network> {
        let _changing = self.changing.lock().await;
        let entry = self.find(reference)?;
        let record = &entry.record;
        if record.predefined && record.name != GATEWAY_BRIDGE {
            let text = format!("{} is a pre-defined network and cannot be removed", record.name);
            return Err(EngineError::new(ErrorCode::PredefinedNetwork, text));
        }
        if !users.is_empty() {
            let text = format!(
                "error while removing network: network {} id {} has active endpoints ({})",
                record.name,
                record.id,
                users.join(", ")
            );
            return Err(EngineError::new(ErrorCode::NetworkInUse, text));
        }
        self.reaper.flush().await;
        let (host, id) = (self.host.clone(), record.id.clone());
        blocking(move || host.remove_network(&id).map_err(net_error)).await?;
        store::delete(&self.dir, &record.id)?;
        self.known
            .write()
            .expect("no panic while locked")
            .remove(&record.id);
        Ok(record.clone())
    }
}

/// The IPv4 subnet and gateway of a bridge or macvlan network.
fn local_subnet(network: &Network) -> Result<(Subnet, Ipv4Addr)> {
    match network.no_ipv4 {
        true => Ok((IDENTITIES, IDENTITY_OF_GATEWAY)),
        false => Ok((parse_subnet(&network.subnet)?, parse_address(&network.gateway)?)),
    }
}

fn ipv6_of(network: &Network) -> Result<Option<Ipv6Gateway>> {
    if !network.ipv6 {
        return Ok(None);
    }
    Ok(Some(Ipv6Gateway {
        gateway: parse_address6(&network.gateway6)?,
        prefix: parse_subnet6(&network.subnet6)?.prefix_len(),
    }))
}

fn parse_address6(text: &str) -> Result<Ipv6Addr> {
    text.parse()
        .map_err(|_| EngineError::invalid(format!("invalid IPv6 address: {text:?}")))
}

/// Reads an IPv4 address.
pub(crate) fn parse_address(text: &str) -> Result<Ipv4Addr> {
    text.parse()
        .map_err(|_| EngineError::invalid(format!("invalid IPv4 address: {text:?}")))
}
