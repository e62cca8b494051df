//! Attaches containers to networks: each start creates a sandbox with an endpoint on each network.

use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;

use creel_net::netns::Netns;
use creel_net::{DnsConfig, Mac, gateway_order};

use super::endpoint::{addresses_of, bound_ports, describe, links, published};
use super::interface::{Interface, Sysctl, set_sysctls};
use super::{Entry, GATEWAY_BRIDGE, Networks, net_error, parse_address};
use crate::blocking::blocking;
use crate::error::{EngineError, ErrorCode, Result};
use crate::ids;
use crate::proto::{BoundPort, Endpoint, Network, NetworkAttachment, PortBinding};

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

struct PlannedEndpoint {
    entry: Arc<Entry>,
    wanted: NetworkAttachment,
    published: bool,
    hidden: bool,
}

impl PlannedEndpoint {
    fn gateway_priority(&self) -> i32 {
        match self.wanted.gateway_priority {
            _ if self.hidden => i32::MIN,
            0 => self.wanted.default_route.into(),
            priority => priority,
        }
    }
}

impl Networks {
    /// Returns an error if a network does not exist or cannot be combined with the others.
    pub fn check(&self, networks: &[NetworkAttachment]) -> Result<()> {
        for wanted in networks {
            let entry = self.find(&wanted.network)?;
            if !entry.has_interface() && networks.len() > 1 {
                let text = format!(
                    "the network {} cannot be combined with other networks",
                    entry.record.name
                );
                return Err(EngineError::conflict(text));
            }
            if !wanted.address.is_empty() {
                if entry.record.predefined && entry.is_bridge() {
                    let text = "user specified IP address is supported on user defined networks only";
                    return Err(EngineError::invalid(text));
                }
                parse_address(&wanted.address)?;
            }
            links(&wanted.links)?;
            Interface::of(wanted)?;
        }
        Ok(())
    }

    /// Creates a sandbox with all endpoints. If this fails, it is removed again.
    pub async fn attach(&self, request: AttachRequest) -> Result<Attachment> {
        let sandbox = format!("{}-{}", ids::short(&request.container_id), ids::random_hex(4));
        let plans = self.plan(&request).await?;
        let (host, id, dns) = (self.host.clone(), sandbox.clone(), request.dns.clone());
        let given = request.namespace.clone();
        let path = blocking(move || host.create_sandbox(&id, dns, given).map_err(net_error)).await?;
        let mut attachment = Attachment {
            sandbox,
            path,
            ..Attachment::default()
        };
        for plan in &plans {
            if let Err(error) = self.attach_endpoint(&request, &mut attachment, plan).await {
                self.detach(&attachment.sandbox, addresses(&attachment), true);
                return Err(error);
            }
        }
        Ok(attachment)
    }

    async fn plan(&self, request: &AttachRequest) -> Result<Vec<PlannedEndpoint>> {
        let mut plans: Vec<PlannedEndpoint> = Vec::with_capacity(request.networks.len() + 1);
        for wanted in &request.networks {
            let entry = self.find(&wanted.network)?;
            if !entry.has_interface() {
                continue;
            }
            plans.push(PlannedEndpoint {
                entry,
                wanted: wanted.clone(),
                published: false,
                hidden: false,
            });
        }
        // Requested names first, since the others take what is free.
        plans.sort_by_key(|plan| !Interface::is_named(&plan.wanted));
        plans.extend(self.plan_gateway_bridge(&request.networks).await?);
        let first = (0..plans.len())
            .filter(|i| plans[*i].entry.is_outward() && plans[*i].entry.is_bridge())
            .min_by_key(|i| gateway_order(plans[*i].gateway_priority(), &plans[*i].entry.record.name));
        if let Some(first) = first {
            plans[first].published = true;
        } else if let Some(bridge) = plans.iter_mut().find(|p| p.entry.is_bridge()) {
            bridge.published = true;
        }
        Ok(plans)
    }

    /// The gateway bridge, if overlay networks need it for their way out.
    async fn plan_gateway_bridge(&self, networks: &[NetworkAttachment]) -> Result<Option<PlannedEndpoint>> {
        let entries: Vec<_> = networks
            .iter()
            .filter_map(|n| self.find(&n.network).ok())
            .collect();
        if !entries.iter().any(|e| e.needs_gateway_bridge()) || entries.iter().any(|e| e.is_outward()) {
            return Ok(None);
        }
        let entry = self.gateway_bridge().await?;
        let wanted = NetworkAttachment {
            network: entry.record.id.clone(),
            ..NetworkAttachment::default()
        };
        Ok(Some(PlannedEndpoint {
            entry,
            wanted,
            published: false,
            hidden: true,
        }))
    }

    /// The gateway bridge, which is created if it does not exist.
    pub async fn gateway_bridge(&self) -> Result<Arc<Entry>> {
        if let Some(entry) = self.by_name(GATEWAY_BRIDGE) {
            return Ok(entry);
        }
        let record = Network {
            name: GATEWAY_BRIDGE.into(),

            predefined: true,
            options: [(
                "com.docker.network.bridge.enable_icc".to_owned(),
                "false".to_owned(),
            )]
            .into(),
            ..Network::default()
        };
        match self.add(record).await {
            Ok(record) => self.find(&record.id),
            // Another container has created it meanwhile.
            Err(error) if error.code == ErrorCode::NetworkNameTaken => self.find(GATEWAY_BRIDGE),
            Err(error) => Err(error),
        }
    }

    async fn attach_endpoint(
        &self,
        request: &AttachRequest,
        attachment: &mut Attachment,
        plan: &PlannedEndpoint,
    ) -> Result<()> {
        let link_local = plan.wanted.link_local.iter().map(|text| {
            text.parse()
                .map_err(|_| EngineError::invalid(format!("invalid link-local IP address: {text}")))
        });
        let link_local = link_local.collect::<Result<_>>()?;
        let published = if plan.published {
            published(&request.ports, &plan.entry.record)?
        } else {
            Vec::new()
        };
        let mac: Option<Mac> = match plan.wanted.mac.as_str() {
            "" => None,
            text => Some(text.parse().map_err(net_error)?),
        };
        let dns_links = links(&plan.wanted.links)?;
        let interface = Interface::of(&plan.wanted)?;
        // After all validation: from here on, a failure must release the addresses.
        let (address, address6) = self.allocate_addresses(&plan.entry, &plan.wanted).await?;
        let endpoint = creel_net::Endpoint {
            sandbox: attachment.sandbox.clone(),
            network_id: plan.entry.record.id.clone(),
            ifname: interface.name,
            address,
            address6,
            link_local,
            no_ipv4: false,
            mac: mac.or_else(|| {
                // The IPv4 address that only identifies an endpoint is not unique among the machines of a LAN.
                address6
                    .filter(|_| {
                        !plan.entry.is_bridge() && plan.entry.pool6.is_some() && plan.entry.record.no_ipv4
                    })
                    .map(Mac::derived6)
            }),
            gateway_priority: plan.gateway_priority(),
            default_route: false,
            published,
            dns_names: names(request, plan),
            dns_links,
            external: None,
        };
        let id = ids::new_id();
        let connected = async {
            self.configure(self.connect_endpoint(endpoint).await?, interface.sysctls)
                .await
        };
        let connected = match connected.await {
            Ok(connected) => connected,
            Err(error) => {
                plan.entry.release(address.into());
                address6
                    .into_iter()
                    .for_each(|address| plan.entry.release(address.into()));
                return Err(match error.code {
                    ErrorCode::PortTaken => error.context(format_args!(
                        "driver failed programming external connectivity on endpoint {} ({id})",
                        request.container_name
                    )),
                    _ => error,
                });
            }
        };
        let record = describe(id, &plan.entry.record, &connected, &plan.wanted.aliases);
        attachment.ports.extend(bound_ports(&connected));
        if plan.hidden {
            attachment.gateway_endpoint = Some(record);
        } else {
            attachment.endpoints.push(record);
        }
        Ok(())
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

    /// Deletes a sandbox with its endpoints in the background and then releases their addresses. `urgent` is set for
    /// sandboxes with published ports, which other programs may need.
    pub fn detach(&self, sandbox: &str, addresses: Vec<(String, IpAddr)>, urgent: bool) {
        if sandbox.is_empty() {
            return;
        }
        let entries: Vec<_> = addresses
            .iter()
            .filter_map(|(id, a)| Some((self.find(id).ok()?, *a)))
            .collect();
        self.reaper.delete(sandbox.into(), urgent, move || {
            for (entry, address) in entries {
                entry.release(address);
            }
        });
    }

    /// Adds an endpoint on the last of the request's networks to the sandbox of a running container, with its ports if
    /// `publish` is set.
    pub async fn connect(&self, request: &AttachRequest, sandbox: &str, publish: bool) -> Result<Attachment> {
        let wanted = request.networks.last().cloned().unwrap_or_default();
        let entry = self.find(&wanted.network)?;
        let plan = PlannedEndpoint {
            published: publish && entry.is_bridge(),
            entry,
            wanted,
            hidden: false,
        };
        self.attach_to(request, sandbox, &plan).await
    }

    /// Adds the gateway bridge to the sandbox of a running container, if its networks need it.
    pub async fn connect_gateway_bridge(
        &self,
        request: &AttachRequest,
        sandbox: &str,
        publish: bool,
    ) -> Result<Option<Endpoint>> {
        let Some(mut plan) = self.plan_gateway_bridge(&request.networks).await? else {
            return Ok(None);
        };
        plan.published = publish;
        Ok(self.attach_to(request, sandbox, &plan).await?.gateway_endpoint)
    }

    async fn attach_to(
        &self,
        request: &AttachRequest,
        sandbox: &str,
        plan: &PlannedEndpoint,
    ) -> Result<Attachment> {
        let mut attachment = Attachment {
            sandbox: sandbox.into(),
            ..Attachment::default()
        };
        self.attach_endpoint(request, &mut attachment, plan).await?;
        Ok(attachment)
    }

    /// The short ids of containers whose new connections are dropped, because they fill the conntrack table.
    pub fn blocked_containers(&self) -> Vec<String> {
        let sandboxes = self.host.blocked_sandboxes();
        sandboxes
            .iter()
            .filter_map(|sandbox| Some(sandbox.split_once('-')?.0.to_owned()))
            .collect()
    }

    /// The published ports of a sandbox, which move when the default route does.
    pub async fn ports(&self, sandbox: &str) -> Result<Vec<BoundPort>> {
        let (host, sandbox) = (self.host.clone(), sandbox.to_owned());
        let endpoints = blocking(move || host.endpoints(&sandbox).map_err(net_error)).await?;
        Ok(endpoints.iter().flat_map(bound_ports).collect())
    }

    /// Removes an endpoint from the sandbox of a running container.
    pub async fn disconnect(&self, sandbox: &str, endpoint: &Endpoint) -> Result<()> {
        let (host, sandbox, network) = (self.host.clone(), sandbox.to_owned(), endpoint.network_id.clone());
        blocking(move || host.disconnect(&sandbox, &network).map_err(net_error)).await?;
        if let Ok(entry) = self.find(&endpoint.network_id) {
            addresses_of(endpoint).for_each(|(_, address)| entry.release(address));
        }
        Ok(())
    }

    /// Disconnects a sandbox from networks that are not `known`: the engine was killed while it connected the
    /// container.
    pub async fn disconnect_unknown(&self, sandbox: &str, known: Vec<String>) -> Result<()> {
        let (host, sandbox) = (self.host.clone(), sandbox.to_owned());
        blocking(move || {
            let endpoints = host.endpoints(&sandbox).map_err(net_error)?;
            for endpoint in endpoints.iter().filter(|e| !known.contains(&e.network_id)) {
                host.disconnect(&sandbox, &endpoint.network_id)
                    .map_err(net_error)?;
            }
            Ok(())
        })
        .await
    }

    /// Updates the DNS names of an endpoint after its container was renamed.
    pub async fn rename(&self, request: &AttachRequest, sandbox: &str, endpoint: &Endpoint) -> Result<()> {
        let entry = self.find(&endpoint.network_id)?;
        let wanted = NetworkAttachment {
            aliases: endpoint.aliases.clone(),
            ..NetworkAttachment::default()
        };
        let names = names(
            request,
            &PlannedEndpoint {
                entry,
                wanted,
                published: false,
                hidden: false,
            },
        );
        let (host, sandbox, network) = (self.host.clone(), sandbox.to_owned(), endpoint.network_id.clone());
        blocking(move || {
            host.set_endpoint_names(&sandbox, &network, names)
                .map_err(net_error)
        })
        .await
    }
}

/// The addresses of an attachment, by network.
pub fn addresses(attachment: &Attachment) -> Vec<(String, IpAddr)> {
    let all = attachment.endpoints.iter().chain(&attachment.gateway_endpoint);
    all.flat_map(addresses_of).collect()
}

fn names(request: &AttachRequest, plan: &PlannedEndpoint) -> Vec<String> {
    if plan.hidden || !plan.entry.has_names() {
        return Vec::new();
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
