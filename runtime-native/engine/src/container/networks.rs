//! Connects containers to networks .

use std::net::IpAddr;

use crate::blocking::blocking;
use crate::container::Container;
use crate::container::Containers;
use crate::container::record::Status;
use crate::error::{EngineError, ErrorCode, Result};
use crate::network::{Attachment, addresses_of, protocol_name};
use crate::proto::{BoundPort, ConnectRequest, DisconnectRequest, Endpoint, NetworkAttachment, PortBinding};

impl Containers {
    /// Connects a container to another network: at once if it runs, otherwise at its next start.
    pub async fn connect(&self, request: ConnectRequest) -> Result<Endpoint> {
        let container = self.index.find(&request.container_id)?;
        let _operation = container.operation.lock().await;
        let entry = self.networks.find(&request.network)?;
        let record = &entry.record;
        let mut state = container.state();
        let mode = container.definition().spec.network_mode.clone();
        if mode == "host" || mode.starts_with("container:") {
            return Err(EngineError::conflict(
                "container sharing network namespace with another container or host cannot be connected to any other network",
            ));
        }
        if !entry.has_interface() {
            let text = format!("container cannot be connected to the network {}", record.name);
            return Err(EngineError::conflict(text));
        }
        let known = state.networks.iter().any(|n| {
            self.networks
                .find(&n.network)
                .is_ok_and(|e| e.record.id == record.id)
        });
        if known {
            let text = format!(
                "endpoint with name {} already exists in network {}",
                container.name(),
                record.name
            );
            return Err(EngineError::new(ErrorCode::Conflict, text));
        }
        let attachment = NetworkAttachment {
            service: None,
            network: record.id.clone(),
            address: request.address,
            aliases: request.aliases,
            links: request.links,
            mac: request.mac,
            default_route: request.default_route,
            gateway_priority: request.gateway_priority,
            address6: request.address6,
            link_local: request.link_local,
            driver_options: request.driver_options,
            network_id: String::new(),
        };
        state.networks.push(attachment.clone());
        self.networks.check(&state.networks)?;
        let running = container.status() == Status::Running && !state.sandbox.is_empty();
        let connected = if running {
            let mut request = self.attach_request(&container)?;
            request.networks.push(attachment.clone());
            let connected = self
                .networks
                .connect(&request, &state.sandbox, state.ports.is_empty())
                .await;
            connected
                .map_err(|error| self.with_owner(error, &container, &request.ports, &request.networks))?
        } else {
            Attachment::default()
        };
        let endpoint = connected.endpoints.first().cloned().unwrap_or_else(|| Endpoint {
            network_id: record.id.clone(),
            network_name: record.name.clone(),
            aliases: attachment.aliases.clone(),
            ..Endpoint::default()
        });
        container.update(|state| {
            state.networks.push(attachment);
            state.endpoints.extend(connected.endpoints);
        })?;
        if running {
            self.update_gateway(&container).await?;
        }
        let dir = container.dir.clone();
        blocking(move || dir.sync_state()).await?;
        if !endpoint.address.is_empty() {
            self.write_etc(&container, &container.state(), false)?;
        }
        self.networks.emit(
            record,
            "connect",
            [("container".to_owned(), container.id.clone())],
        );
        Ok(endpoint)
    }

    /// Disconnects a container from a network.
    pub async fn disconnect(&self, request: DisconnectRequest) -> Result<()> {
        let entry = match self.networks.find(&request.network) {
            Err(error) if error.code == ErrorCode::NoSuchNetwork && request.force => {
                return self.forget_network(&request).await?.then_some(()).ok_or(error);
            }
            other => other?,
        };
        let record = &entry.record;
        let container = match self.index.find(&request.container_id) {
            Err(error) if error.code == ErrorCode::NoSuchContainer && request.force => return Ok(()),
            other => other?,
        };
        let _operation = container.operation.lock().await;
        let state = container.state();
        let same = |n: &NetworkAttachment| {
            self.networks
                .find(&n.network)
                .is_ok_and(|e| e.record.id == record.id)
        };
        if !state.networks.iter().any(same) {
            let text = format!(
                "container {} is not connected to the network {}",
                container.id, record.name
            );
            return Err(EngineError::conflict(text));
        }
        if let Some(endpoint) = state.endpoints.iter().find(|e| e.network_id == record.id) {
            self.networks.disconnect(&state.sandbox, endpoint).await?;
        }
        container.update(|state| {
            state.networks.retain(|n| !same(n));
            state.endpoints.retain(|e| e.network_id != record.id);
        })?;
        if container.status() == Status::Running && !state.sandbox.is_empty() {
            self.update_gateway(&container).await?;
        }
        let dir = container.dir.clone();
        blocking(move || dir.sync_state()).await?;
        if container.status() == Status::Running {
            self.write_etc(&container, &container.state(), false)?;
        }
        self.networks.emit(
            record,
            "disconnect",
            [("container".to_owned(), container.id.clone())],
        );
        Ok(())
    }

    /// Takes a removed network from a stopped container. False if it has none of this name.
    async fn forget_network(&self, request: &DisconnectRequest) -> Result<bool> {
        let container = self.index.find(&request.container_id)?;
        let _operation = container.operation.lock().await;
        let same = |n: &NetworkAttachment| n.network == request.network || n.network_id == request.network;
        if container.status().has_process() || !container.state().networks.iter().any(same) {
            return Ok(false);
        }
        container.update(|state| state.networks.retain(|n| !same(n)))?;
        let dir = container.dir.clone();
        blocking(move || dir.sync_state()).await?;
        Ok(true)
    }

    /// After a running container was connected or disconnected: gives it the gateway bridge if it has no other way out,
    /// and records where its ports are published.
    async fn update_gateway(&self, container: &Container) -> Result<()> {
        let state = container.state();
        let mut ports = self.networks.ports(&state.sandbox).await?;
        let mut gateway = state.gateway_endpoint;
        if gateway.is_none() {
            let request = self.attach_request(container)?;
            let connected = self
                .networks
                .connect_gateway_bridge(&request, &state.sandbox, ports.is_empty());
            gateway = connected.await?;
            ports = self.networks.ports(&state.sandbox).await?;
        }
        container.update(|state| {
            state.ports = ports;
            state.gateway_endpoint = gateway;
        })
    }

    /// Adds to an error about a port or an address in use which other container has it.
    pub(crate) fn with_owner(
        &self,
        error: EngineError,
        container: &Container,
        ports: &[PortBinding],
        networks: &[NetworkAttachment],
    ) -> EngineError {
        let is_wanted_port = |bound: &BoundPort| {
            ports.iter().any(|p| {
                p.host_port == bound.host_port && protocol_name(&p.protocol) == protocol_name(&bound.protocol)
            })
        };
        let is_wanted_address = |(_, address): (String, IpAddr)| {
            let mut wanted = networks.iter().flat_map(|n| [&n.address, &n.address6]);
            wanted.any(|text| text.parse() == Ok(address))
        };
        let owner = self.index.all().into_iter().find(|other| {
            other.id != container.id
                && match error.code {
                    ErrorCode::PortTaken => other.state().ports.iter().any(is_wanted_port),
                    ErrorCode::Conflict => {
                        let endpoints = other.state().endpoints;
                        endpoints.iter().flat_map(addresses_of).any(is_wanted_address)
                    }
                    _ => false,
                }
        });
        match owner {
            Some(owner) => error.owned_by(format_args!("container {}", owner.name())),
            None => error,
        }
    }

    /// Emits events for the networks and volumes that a container uses now, or no longer uses.
    pub(crate) fn emit_attachments(&self, container: &Container, begun: bool) {
        if container.definition().is_hidden() {
            return;
        }
        let (joined, mounted) = if begun {
            ("connect", "mount")
        } else {
            ("disconnect", "unmount")
        };
        let of = || ("container".to_owned(), container.id.clone());
        for endpoint in container.state().endpoints {
            if let Ok(entry) = self.networks.find(&endpoint.network_id) {
                self.networks.emit(&entry.record, joined, [of()]);
            }
        }
        for mount in &container.definition().mounts {
            if mount.r#type != "volume" {
                continue;
            }
            let attributes = [
                of(),
                ("destination".to_owned(), mount.target.clone()),
                ("read/write".to_owned(), (!mount.read_only).to_string()),
            ];
            self.volumes.emit(mounted, &mount.source, attributes);
        }
    }
}
