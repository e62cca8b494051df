//! Creates one endpoint in a sandbox: its addresses, its interface, its ports and its names.

use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;

use creel_net::netns::Netns;
use creel_net::{DnsConfig, Mac};

use super::addresses::Addresses;
use super::drivers::NewEndpoint;
use super::endpoint::{bound_ports, describe, links, own_service, published};
use super::interface::{Interface, Sysctl, set_sysctls};
use super::{Entry, GATEWAY_BRIDGE, Networks, net_error};
use crate::blocking::blocking;
use crate::error::{EngineError, ErrorCode, Result};
use crate::ids;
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

impl Networks {
    pub(super) async fn attach_endpoint(
        &self,
        request: &AttachRequest,
        attachment: &mut Attachment,
        plan: &PlannedEndpoint,
    ) -> Result<()> {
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
        let mut held = self.plugins.leases.hold(&attachment.sandbox, &network.id);
        // After all validation: from here on, a failure must release the addresses.
        entry
            .ipam
            .allocate(self, entry, wanted, &mut addresses, &mut held)
            .await?;
        let allocated = [
            addresses.v4.map(|net| IpAddr::V4(net.addr())),
            addresses.v6.map(IpAddr::V6),
        ];
        let id = ids::new_id();
        let connected = async {
            let new = NewEndpoint {
                id: &id,
                sandbox: self.sandbox_path(&attachment.sandbox),
                options: &wanted.driver_options,
                ports: &ports,
            };
            let external = entry.driver.join(network, new, &mut addresses, &mut held).await?;
            let lacking =
                || EngineError::internal(format!("the network {} has given no IPv4 address", network.name));
            // The IPv4 address that only identifies an endpoint is not unique among the machines of a LAN.
            let is_on_lan = !entry.is_bridge() && entry.pool6.is_some() && network.no_ipv4;
            let endpoint = creel_net::Endpoint {
                sandbox: attachment.sandbox.clone(),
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
            self.configure(self.connect_endpoint(endpoint).await?, interface.sysctls)
                .await
        };
        let connected = match connected.await {
            Ok(connected) => connected,
            Err(error) => {
                allocated
                    .into_iter()
                    .flatten()
                    .for_each(|address| entry.release(address));
                return Err(match error.code {
                    ErrorCode::PortTaken => error.context(format_args!(
                        "driver failed programming external connectivity on endpoint {} ({id})",
                        request.container_name
                    )),
                    ErrorCode::PluginFailed | ErrorCode::NoSuchPlugin => error,
                    _ if entry.driver.is_plugin() => {
                        error.context(format_args!("set up the interface of plugin {}", network.driver))
                    }
                    _ => error,
                });
            }
        };
        let record = describe(id, network, &connected, &wanted.aliases);
        attachment.ports.extend(bound_ports(&connected));
        if plan.hidden {
            attachment.gateway_endpoint = Some(record);
        } else {
            attachment.endpoints.push(record);
        }
        held.keep(PathBuf::new())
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

    /// Connects an endpoint. If a port or an address is in use, waits for pending deletions and tries once more.
    async fn connect_endpoint(&self, endpoint: creel_net::Endpoint) -> Result<creel_net::Endpoint> {
        let attempt = async |endpoint: creel_net::Endpoint| {
            let host = self.host.clone();
            blocking(move || host.connect(endpoint).map_err(net_error)).await
        };
        match attempt(endpoint.clone()).await {
            Err(error) if matches!(error.code, ErrorCode::PortTaken | ErrorCode::Conflict) => {
                self.reaper.flush().await;
                attempt(endpoint).await
            }
            other => other,
        }
    }

    /// Sets the sysctls of a connected endpoint. If that fails, it is disconnected again.
    async fn configure(
        &self,
        endpoint: creel_net::Endpoint,
        sysctls: Vec<Sysctl>,
    ) -> Result<creel_net::Endpoint> {
        if sysctls.is_empty() {
            return Ok(endpoint);
        }
        let host = self.host.clone();
        blocking(move || {
            let set = set_sysctls(&host.sandbox_path(&endpoint.sandbox), &endpoint.ifname, &sysctls);
            if set.is_err() {
                host.disconnect(&endpoint.sandbox, &endpoint.network_id)
                    .map_err(net_error)?;
            }
            set.map(|()| endpoint)
        })
        .await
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
