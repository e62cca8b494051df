//! Creates the endpoints of a sandbox: their addresses, interfaces, ports and names.

use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;

use creel_net::netns::Netns;
use creel_net::{Connected, DnsConfig, Mac};

use super::addresses::Addresses;
use super::drivers::NewEndpoint;
use super::endpoint::{bound_ports, describe, links, own_service, published};
use super::interface::{Interface, Sysctl, set_sysctls};
use super::{Entry, GATEWAY_BRIDGE, Networks, net_error};
use crate::blocking::blocking;
use crate::error::{EngineError, ErrorCode, Result};
use crate::ids;
use crate::plugin::Held;
use crate::proto::{BoundPort, Endpoint, NetworkAttachment, PortBinding};

/// The networks, ports and names that a container needs at its start.
pub struct AttachRequest {
    pub container_id: String,
    pub container_name: String,
    pub hostname: String,
    pub networks: Vec<NetworkAttachment>,
    pub ports: Vec<PortBinding>,
    pub dns: DnsConfig,
    /// An existing network namespace for the sandbox; none: a new one is created.
    pub namespace: Option<Netns>,
}

/// The result of an [`AttachRequest`].
#[derive(Debug, Default)]
pub struct Attachment {
    pub sandbox: String,
    pub path: PathBuf,
    pub endpoints: Vec<Endpoint>,
    pub gateway_endpoint: Option<Endpoint>,
    pub ports: Vec<BoundPort>,
}

pub(super) struct PlannedEndpoint {
    pub(super) entry: Arc<Entry>,
    pub(super) wanted: NetworkAttachment,
    pub(super) published: bool,
    pub(super) hidden: bool,
}

impl PlannedEndpoint {
    pub(super) fn gateway_priority(&self) -> i32 {
        match self.wanted.gateway_priority {
            _ if self.hidden => i32::MIN,
            0 => self.wanted.default_route.into(),
            priority => priority,
        }
    }
}

/// When a sandbox is connected.
#[derive(Clone, Copy)]
pub(super) enum Turn {
    /// With other sandboxes that have no process yet.
    InBatch,
    /// Alone, so that a process in it has no time to use an interface before the network's rules know of it.
    AtOnce,
}

/// An endpoint that has its addresses, and that the network's plugin knows of.
struct Prepared {
    id: String,
    endpoint: creel_net::Endpoint,
    sysctls: Vec<Sysctl>,
    held: Held,
}

/// The addresses that an unfinished attachment has taken, which are released unless it succeeds.
#[derive(Default)]
struct Taken(Vec<(Arc<Entry>, IpAddr)>);

impl Drop for Taken {
    fn drop(&mut self) {
        self.0.iter().for_each(|(entry, address)| entry.release(*address));
    }
}

impl Networks {
    /// Creates all of these endpoints or none.
    pub(super) async fn attach_endpoints(
        &self,
        request: &AttachRequest,
        attachment: &mut Attachment,
        plans: &[PlannedEndpoint],
        turn: Turn,
    ) -> Result<()> {
        if plans.is_empty() {
            return Ok(());
        }
        let (mut taken, mut prepared) = (Taken::default(), Vec::new());
        for plan in plans {
            let id = ids::new_id();
            let made = self.prepare(request, &attachment.sandbox, plan, &id, &mut taken);
            prepared.push(made.await?);
        }
        let failed = |at: usize, error| explain(error, request, &plans[at], &prepared[at].id);
        let endpoints = prepared.iter().map(|each| each.endpoint.clone()).collect();
        let connected = self.connect_endpoints(endpoints, turn).await?;
        let connected = connected.map_err(|(at, error)| failed(at, net_error(error)))?;
        self.configure(&connected, &mut prepared).await?;
        taken.0.clear();
        for ((plan, endpoint), prepared) in plans.iter().zip(&connected).zip(&prepared) {
            let id = prepared.id.clone();
            let record = describe(id, &plan.entry.record, endpoint, &plan.wanted.aliases);
            attachment.ports.extend(bound_ports(endpoint));
            if plan.hidden {
                attachment.gateway_endpoint = Some(record);
            } else {
                attachment.endpoints.push(record);
            }
        }
        prepared
            .into_iter()
            .try_for_each(|each| each.held.keep(PathBuf::new()))
    }

    async fn prepare(
        &self,
        request: &AttachRequest,
        sandbox: &str,
        plan: &PlannedEndpoint,
        id: &str,
        taken: &mut Taken,
    ) -> Result<Prepared> {
        let (entry, wanted, network) = (&plan.entry, &plan.wanted, &plan.entry.record);
        let link_local = wanted.link_local.iter().map(|text| {
            text.parse()
                .map_err(|_| EngineError::invalid(format!("invalid link-local IP address: {text}")))
        });
        let link_local = link_local.collect::<Result<_>>()?;
        let ports = match plan.published || entry.driver.is_plugin() {
            true => published(&request.ports, network)?,
            false => Vec::new(),
        };
        let mac = (!wanted.mac.is_empty()).then(|| wanted.mac.parse().map_err(net_error));
        let mut addresses = Addresses {
            mac: mac.transpose()?,
            ..Addresses::default()
        };
        let dns_links = links(&wanted.links)?;
        let interface = Interface::of(wanted)?;
        self.wait_for_plugins(entry).await;
        let mut held = self.plugins.leases.hold(sandbox, &network.id);
        entry
            .ipam
            .allocate(self, entry, wanted, &mut addresses, &mut held)
            .await?;
        let allocated = [
            addresses.v4.map(|net| IpAddr::V4(net.addr())),
            addresses.v6.map(IpAddr::V6),
        ];
        let allocated = allocated.into_iter().flatten();
        taken.0.extend(allocated.map(|address| (entry.clone(), address)));
        let new = NewEndpoint {
            id,
            sandbox: self.sandbox_path(sandbox),
            options: &wanted.driver_options,
            ports: &ports,
        };
        let failed = |error| explain(error, request, plan, id);
        let joined = entry.driver.join(network, new, &mut addresses, &mut held).await;
        let external = joined.map_err(failed)?;
        let lacking = || {
            let text = format!("the network {} has given no IPv4 address", network.name);
            failed(EngineError::internal(text))
        };
        // The IPv4 address that only identifies an endpoint is not unique among the machines of a LAN.
        let is_on_lan = !entry.is_bridge() && entry.pool6.is_some() && network.no_ipv4;
        let endpoint = creel_net::Endpoint {
            sandbox: sandbox.to_owned(),
            network_id: network.id.clone(),
            ifname: interface.name_on(network),
            address: addresses.v4.ok_or_else(lacking)?.addr(),
            address6: addresses.v6,
            link_local,
            no_ipv4: false,
            mac: addresses
                .mac
                .or(addresses.v6.filter(|_| is_on_lan).map(Mac::derived6)),
            gateway_priority: plan.gateway_priority(),
            default_route: false,
            published: if plan.published { ports } else { Vec::new() },
            dns_names: names(request, plan),
            dns_links,
            service: wanted.service.as_ref().map(own_service),
            external,
        };
        Ok(Prepared {
            id: id.to_owned(),
            endpoint,
            sysctls: interface.sysctls,
            held,
        })
    }

    /// Waits until the plugins of a network know of the containers that have ended.
    pub(super) async fn wait_for_plugins(&self, entry: &Entry) {
        if entry.has_plugin() {
            self.reaper.flush().await;
            self.plugins
                .leases
                .settle(|lease| lease.subject == entry.record.id)
                .await;
        }
    }

    /// If a port or an address is in use, waits for pending deletions and tries once more.
    async fn connect_endpoints(&self, endpoints: Vec<creel_net::Endpoint>, turn: Turn) -> Result<Connected> {
        use creel_net::Kind::{Conflict, PortInUse};
        let attempt = async |endpoints| match turn {
            Turn::InBatch => self.connector.connect(endpoints).await,
            Turn::AtOnce => {
                let host = self.host.clone();
                blocking(move || Ok(host.connect_at_once(endpoints))).await
            }
        };
        match attempt(endpoints.clone()).await? {
            Err((_, error)) if matches!(error.kind, PortInUse | Conflict) => {
                self.reaper.flush().await;
                attempt(endpoints).await
            }
            other => Ok(other),
        }
    }

    /// Sets the sysctls of connected endpoints. If that fails, all are disconnected again.
    async fn configure(&self, endpoints: &[creel_net::Endpoint], prepared: &mut [Prepared]) -> Result<()> {
        if prepared.iter().all(|each| each.sysctls.is_empty()) {
            return Ok(());
        }
        let sysctls = prepared.iter_mut().map(|each| std::mem::take(&mut each.sysctls));
        let all: Vec<_> = endpoints.iter().cloned().zip(sysctls).collect();
        let host = self.host.clone();
        blocking(move || {
            let set = all.iter().try_for_each(|(endpoint, sysctls)| {
                set_sysctls(&host.sandbox_path(&endpoint.sandbox), &endpoint.ifname, sysctls)
            });
            for (endpoint, _) in all.iter().filter(|_| set.is_err()) {
                host.disconnect(&endpoint.sandbox, &endpoint.network_id)
                    .map_err(net_error)?;
            }
            set
        })
        .await
    }
}

/// Adds to an error of the endpoint `id` what was being done.
fn explain(error: EngineError, request: &AttachRequest, plan: &PlannedEndpoint, id: &str) -> EngineError {
    match error.code {
        ErrorCode::PortTaken => error.context(format_args!(
            "driver failed programming external connectivity on endpoint {} ({id})",
            request.container_name
        )),
        ErrorCode::PluginFailed | ErrorCode::NoSuchPlugin => error,
        _ if plan.entry.driver.is_plugin() => error.context(format_args!(
            "set up the interface of plugin {}",
            plan.entry.record.driver
        )),
        _ => error,
    }
}

pub(super) fn names(request: &AttachRequest, plan: &PlannedEndpoint) -> Vec<String> {
    if plan.hidden || !plan.entry.has_names() {
        return Vec::new();
    }
    // Tasks of all stacks are on these two networks, where they cannot connect to each other. A host name there would hide the
    // same name on a network where they can. They keep only the container's unique name, for reverse lookups.
    let network = &plan.entry.record;
    if network.ingress || network.name == GATEWAY_BRIDGE {
        return vec![request.container_name.clone()];
    }
    let mut names = vec![
        request.container_name.clone(),
        ids::short(&request.container_id).to_owned(),
    ];
    names.extend(plan.wanted.aliases.iter().cloned());
    names.push(request.hostname.clone());
    let mut seen = std::collections::HashSet::new();
    names.retain(|name| seen.insert(name.clone()));
    names
}
