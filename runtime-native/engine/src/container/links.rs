//! Links of containers on the default bridge, `docker run --link`: the linked container has names in /etc/hosts and
//! environment variables. On other networks links are DNS names.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use crate::container::Container;
use crate::container::Containers;
use crate::container::record::{Definition, Link, Status};
use crate::error::{EngineError, ErrorCode, Result};
use crate::network::{DEFAULT_BRIDGE, parse_link};
use crate::proto::ContainerSpec;

const HOST_NETWORK_CONFLICT: &str = "conflicting options: host type networking can't be used with links. This would result in undefined behavior";

/// A link whose container runs.
struct Linked {
    link: Link,
    definition: Arc<Definition>,
    address: String,
}

impl Containers {
    /// The containers that a spec links to. Of two links with the same alias, the first counts.
    pub(crate) fn resolve_links(&self, spec: &ContainerSpec) -> Result<Vec<Link>> {
        let mut links: Vec<Link> = Vec::new();
        for link in &spec.links {
            let (name, alias) = parse_link(link)?;
            let find = |name: &str| {
                let missing = |e: EngineError| {
                    EngineError::invalid(format!("could not get container for {name}: {}", e.text))
                };
                self.index.find(name).map_err(missing)
            };
            let mut target = find(name)?;
            // Containers that join each other's network by name can form a circle.
            let mut seen = HashSet::new();
            while let Some(other) = target.definition().spec.network_mode.strip_prefix("container:")
                && seen.insert(target.id.clone())
            {
                target = find(other)?;
            }
            let networks = target.state().networks;
            if target.definition().spec.network_mode == "host" || networks.iter().any(|n| n.network == "host")
            {
                return Err(EngineError::invalid(HOST_NETWORK_CONFLICT));
            }
            if links.iter().all(|link| link.alias != alias) {
                links.push(Link {
                    alias: alias.into(),
                    container_id: target.id.clone(),
                    name: target.name(),
                });
            }
        }
        Ok(links)
    }

    fn linked(&self, container: &Container, link: Link) -> Result<Linked> {
        let target = self.index.linked(&link);
        let name = target.as_ref().map_or(link.name.clone(), |target| target.name());
        let failed = |text| Err(EngineError::new(ErrorCode::ContainerFailed, text));
        let Some(target) = target.filter(|target| target.status().has_process()) else {
            return failed(format!(
                "Cannot link to a non running container: /{name} AS /{}/{}",
                container.name(),
                link.alias
            ));
        };
        let endpoints = target.state().endpoints;
        let Some(endpoint) = endpoints.into_iter().find(|e| e.network_name == DEFAULT_BRIDGE) else {
            return failed(format!(
                "Cannot link to /{name}, as it does not belong to the default network"
            ));
        };
        Ok(Linked {
            link,
            definition: target.definition(),
            address: endpoint.address,
        })
    }

    /// The links of a container that is on the default bridge. The others have no effect.
    fn effective_links(&self, container: &Container) -> Vec<Link> {
        if container.definition().spec.links.is_empty() {
            return Vec::new();
        }
        let state = container.state();
        let default = |network: &str| {
            self.networks
                .find(network)
                .is_ok_and(|n| n.record.name == DEFAULT_BRIDGE)
        };
        match state.networks.iter().any(|n| default(&n.network)) {
            true => state.links,
            false => Vec::new(),
        }
    }

    /// Rejects the start of a container that links to one that does not run.
    pub(crate) fn check_links(&self, container: &Container) -> Result<()> {
        let links = self.effective_links(container);
        links
            .into_iter()
            .try_for_each(|link| self.linked(container, link).map(drop))
    }

    fn running_links(&self, container: &Container) -> impl Iterator<Item = Linked> {
        let links = self.effective_links(container).into_iter();
        links.filter_map(|link| self.linked(container, link).ok())
    }

    /// The address and names of each linked container, for /etc/hosts.
    pub(crate) fn link_hosts(&self, container: &Container) -> Vec<(String, String)> {
        let entry = |Linked {
                         link,
                         definition,
                         address,
                     }| {
            let mut names = format!("{} {}", link.alias, definition.merged.hostname);
            if definition.name != link.alias {
                names = format!("{names} {}", definition.name);
            }
            (address, names)
        };
        self.running_links(container).map(entry).collect()
    }

    /// The environment variables that describe linked containers.
    pub(crate) fn link_env(&self, container: &Container) -> Vec<String> {
        let name = container.name();
        self.running_links(container)
            .flat_map(|linked| env_of(&name, &linked))
            .collect()
    }

    /// What the containers that link to others call them (`web/db`), by their ids.
    pub(crate) fn link_names(&self) -> HashMap<String, Vec<String>> {
        let mut names: HashMap<String, Vec<String>> = HashMap::new();
        for container in self.index.linking() {
            for link in container.state().links {
                if let Some(target) = self.index.linked(&link) {
                    let name = format!("{}/{}", container.name(), link.alias);
                    names.entry(target.id.clone()).or_default().push(name);
                }
            }
        }
        names
    }

    /// Updates /etc/hosts of the running containers that link to this one, which has another address than before, and
    /// its own: a container that it links to may have been restarted during its start.
    pub(crate) fn update_linking(&self, target: &Container) {
        for container in self.index.linking() {
            let links = container.state().links;
            let to_target = |link| self.index.linked(link).is_some_and(|found| found.id == target.id);
            let concerned = container.id == target.id || links.iter().any(to_target);
            if !concerned || !container.status().has_process() {
                continue;
            }
            if let Err(error) = self.write_etc(&container, &container.state(), false) {
                tracing::warn!(container = container.id, %error, "the address of a linked container could not be updated");
            }
        }
    }

    /// Removes the link `CONTAINER/ALIAS`.
    pub async fn remove_link(&self, reference: &str) -> Result<()> {
        let reference = reference.trim_start_matches('/');
        let Some((parent, alias)) = reference.rsplit_once('/') else {
            self.index.find(reference)?;
            let text = "Conflict, cannot remove the default link name of the container";
            return Err(EngineError::conflict(text));
        };
        let container = self.index.find(parent)?;
        let _operation = container.operation.lock().await;
        if container.state().links.iter().all(|link| link.alias != alias) {
            let text = format!("No such container: {reference}");
            return Err(EngineError::new(ErrorCode::NoSuchContainer, text));
        }
        container.update(|state| state.links.retain(|link| link.alias != alias))?;
        if container.status() == Status::Running {
            self.write_etc(&container, &container.state(), false)?;
        }
        Ok(())
    }
}

fn env_of(container: &str, linked: &Linked) -> Vec<String> {
    let Linked {
        link,
        definition,
        address,
    } = linked;
    let alias = link.alias.to_uppercase().replace('-', "_");
    let port = |exposed: &String| {
        let (port, protocol) = exposed.split_once('/').unwrap_or((exposed, "tcp"));
        Some((protocol != "tcp", protocol.to_owned(), port.parse::<u32>().ok()?))
    };
    let mut ports: Vec<_> = definition.merged.exposed_ports.iter().filter_map(port).collect();
    ports.sort();
    let mut env = Vec::new();
    if let Some((_, protocol, port)) = ports.first() {
        env.push(format!("{alias}_PORT={protocol}://{address}:{port}"));
    }
    let prefix = |protocol: &str, port| format!("{alias}_PORT_{port}_{}", protocol.to_uppercase());
    for (_, protocol, port) in &ports {
        let prefix = prefix(protocol, port);
        env.extend([
            format!("{prefix}={protocol}://{address}:{port}"),
            format!("{prefix}_ADDR={address}"),
            format!("{prefix}_PORT={port}"),
            format!("{prefix}_PROTO={protocol}"),
        ]);
    }
    for range in ports.chunk_by(|(_, a, first), (_, b, second)| a == b && first + 1 == *second) {
        let [(_, protocol, first), .., (_, _, last)] = range else {
            continue;
        };
        let prefix = prefix(protocol, first);
        env.extend([
            format!("{prefix}_START={protocol}://{address}:{first}"),
            format!("{prefix}_PORT_START={first}"),
            format!("{prefix}_END={protocol}://{address}:{last}"),
            format!("{prefix}_PORT_END={last}"),
        ]);
    }
    env.push(format!("{alias}_NAME=/{container}/{}", link.alias));
    let own = definition
        .merged
        .env
        .iter()
        .filter_map(|entry| entry.split_once('='));
    env.extend(
        own.filter(|(name, _)| !matches!(*name, "HOME" | "PATH"))
            .map(|(name, value)| format!("{alias}_ENV_{name}={value}")),
    );
    env
}
