//! Attaches containers to networks: each start creates a sandbox with an endpoint on each network.

use std::net::IpAddr;
use std::sync::Arc;

use creel_net::gateway_order;

use super::connect::{AttachRequest, Attachment, PlannedEndpoint, Turn, names};
use super::endpoint::{addresses_of, bound_ports, links};
use super::interface::Interface;
use super::{Entry, GATEWAY_BRIDGE, Networks, net_error, parse_address};
use crate::blocking::blocking;
use crate::error::{EngineError, ErrorCode, Result};
use crate::ids;
use crate::proto::{BoundPort, Endpoint, Network, NetworkAttachment};

impl Networks {
    /// Returns an error if a network does not exist or cannot be combined with the others.
    pub fn check(&self, networks: &[NetworkAttachment]) -> Result<()> {
        for wanted in networks {
            let entry = self.find(&wanted.network)?;
            if !entry.has_interface() && networks.len() > 1 {
                let text = match entry.is_host() {
                    true => "the network host cannot be combined with other networks",
                    false => {
                        "container cannot be connected to multiple networks with one of the networks in private (none) mode"
                    }
                };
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
        match self.attach_all(&request, &mut attachment, plans).await {
            Ok(()) => Ok(attachment),
            Err(error) => {
                self.detach(&attachment.sandbox, addresses(&attachment), true);
                Err(error)
            }
        }
    }

    async fn attach_all(
        &self,
        request: &AttachRequest,
        attachment: &mut Attachment,
        plans: Vec<PlannedEndpoint>,
    ) -> Result<()> {
        self.attach_endpoints(request, attachment, &plans, Turn::InBatch)
            .await?;
        // Whether the network of a plugin has a gateway is known only now.
        if plans.iter().any(|plan| plan.entry.driver.is_plugin())
            && attachment.gateway_endpoint.is_none()
            && let Some(mut plan) = self.plan_gateway_bridge(&request.networks).await?
        {
            plan.published = attachment.ports.is_empty();
            self.attach_endpoints(request, attachment, &[plan], Turn::InBatch)
                .await?;
        }
        Ok(())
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
            .filter(|i| plans[*i].entry.has_ipv4_egress() && plans[*i].entry.is_bridge())
            .min_by_key(|i| gateway_order(plans[*i].gateway_priority(), &plans[*i].entry.record.name));
        if let Some(first) = first {
            plans[first].published = true;
        } else if let Some(bridge) = plans.iter_mut().find(|p| p.entry.can_publish()) {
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
        if !entries.iter().any(|e| e.needs_gateway_bridge()) || entries.iter().any(|e| e.has_ipv4_egress()) {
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

    /// The endpoints that a container's host name resolves to. Servers bind the first, so private ones come last. The ingress
    /// network and the gateway bridge only count if there is nothing else, because other containers cannot connect there.
    pub fn hostname_endpoints(&self, endpoints: &[Endpoint], wanted: &[NetworkAttachment]) -> Vec<Endpoint> {
        let is_infrastructure = |e: &Endpoint| {
            e.network_name == GATEWAY_BRIDGE || self.find(&e.network_id).is_ok_and(|n| n.record.ingress)
        };
        let is_private = |e: &Endpoint| {
            let attachment = wanted
                .iter()
                .find(|a| a.network == e.network_id || a.network == e.network_name);
            attachment
                .and_then(|a| a.service.as_ref())
                .is_some_and(|service| service.private)
        };
        let (infrastructure, mut own): (Vec<_>, Vec<_>) =
            endpoints.iter().cloned().partition(is_infrastructure);
        own.sort_by_key(is_private);
        if own.is_empty() { infrastructure } else { own }
    }

    /// Stops resolving the names of an ended container at once, as its sandbox is deleted later.
    pub async fn withdraw_names(&self, sandbox: &str, endpoints: &[Endpoint]) -> Result<()> {
        let has_names = |e: &Endpoint| self.find(&e.network_id).is_ok_and(|entry| entry.has_names());
        if !endpoints.iter().any(has_names) {
            return Ok(());
        }
        let (host, sandbox) = (self.host.clone(), sandbox.to_owned());
        blocking(move || {
            host.withdraw_names(&sandbox);
            Ok(())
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
        let (leases, owner) = (self.plugins.leases.clone(), sandbox.to_owned());
        self.reaper.delete(sandbox.into(), urgent, move || {
            leases.release(|lease| lease.owner == owner);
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
            published: publish && entry.can_publish(),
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
        self.attach_endpoints(request, &mut attachment, std::slice::from_ref(plan), Turn::AtOnce)
            .await?;
        Ok(attachment)
    }

    /// The published ports of a sandbox, which move when the default route does.
    pub async fn ports(&self, sandbox: &str) -> Result<Vec<BoundPort>> {
        let (host, sandbox) = (self.host.clone(), sandbox.to_owned());
        let endpoints = blocking(move || host.endpoints(&sandbox).map_err(net_error)).await?;
        Ok(endpoints.iter().flat_map(bound_ports).collect())
    }

    /// Removes an endpoint from the sandbox of a running container.
    pub async fn disconnect(&self, sandbox: &str, endpoint: &Endpoint) -> Result<()> {
        let (host, id, network) = (self.host.clone(), sandbox.to_owned(), endpoint.network_id.clone());
        blocking(move || host.disconnect(&id, &network).map_err(net_error)).await?;
        self.plugins
            .leases
            .release(|lease| lease.owner == sandbox && lease.subject == endpoint.network_id);
        if let Ok(entry) = self.find(&endpoint.network_id) {
            addresses_of(endpoint).for_each(|(_, address)| entry.release(address));
        }
        Ok(())
    }

    /// Disconnects a sandbox from networks that are not `known`: the engine was killed while it connected the
    /// container.
    pub async fn disconnect_unknown(&self, sandbox: &str, known: Vec<String>) -> Result<()> {
        self.plugins
            .leases
            .release(|lease| lease.owner == sandbox && !known.contains(&lease.subject));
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
