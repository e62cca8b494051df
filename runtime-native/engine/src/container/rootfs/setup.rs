//! Sets up what a container needs before it has a process: its root file system and its network.

use std::path::PathBuf;
use std::sync::Arc;

use creel_net::netns::Netns;
use creel_runtime::spec::NamespaceMode;

use crate::blocking::blocking;
use crate::container::Container;
use crate::container::Containers;
use crate::container::rootfs::base_layer;
use crate::container::spec::namespaces::RemappedUsers;
use crate::error::storage_error;
use crate::error::{EngineError, Result};
use crate::network::{Attachment, addresses};

pub(crate) struct RootfsAndNetwork {
    pub(crate) rootfs: PathBuf,
    pub(crate) network: NetworkSetup,
}

/// The network namespace a container starts with.
pub(crate) struct NetworkSetup {
    pub(crate) attachment: Attachment,
    pub(crate) mode: NamespaceMode,
    /// The container whose network it shares.
    pub(crate) of: Option<Arc<Container>>,
}

impl Containers {
    /// Mounts the root file system and sets up the network, both at once. If this fails, the caller tears down.
    pub(crate) async fn set_up_rootfs_and_network(
        self: &Arc<Self>,
        container: &Container,
        users: Option<&RemappedUsers>,
    ) -> Result<RootfsAndNetwork> {
        let (rootfs, network) = tokio::join!(
            self.mount_rootfs(container, users.is_some()),
            self.set_up_network(container, users)
        );
        let network = network.map_err(|error| error.context("failed to set up container networking"))?;
        match rootfs {
            Ok(rootfs) => Ok(RootfsAndNetwork { rootfs, network }),
            Err(error) => {
                self.release_network(&network.attachment);
                Err(error)
            }
        }
    }

    /// Releases a network that is not recorded in the container's state yet.
    fn release_network(&self, attachment: &Attachment) {
        let urgent = !attachment.ports.is_empty();
        self.networks
            .detach(&attachment.sandbox, addresses(attachment), urgent);
    }

    async fn mount_rootfs(self: &Arc<Self>, container: &Container, remapped: bool) -> Result<PathBuf> {
        let (containers, id) = (self.clone(), container.id.clone());
        let (definition, place) = (container.definition(), self.runtime_paths(container).rootfs);
        let first = container.state().started_nanos == 0;
        self.volumes.acquire(&definition.mounts, &id).await?;
        blocking(move || {
            let remap = containers.remap.as_ref().filter(|_| remapped);
            let rootfs = match (&definition.plugin, remap) {
                (Some(dirs), _) => dirs.prepare().map(|()| dirs.rootfs.clone())?,
                (None, Some(remap)) => remap.mount(&*containers.storage, &id, &place)?,
                (None, None) => containers.storage.mount(&id).map_err(storage_error)?,
            };
            if first {
                base_layer::create_missing(&rootfs, remap.map(|remap| &remap.ids))
                    .map_err(|e| EngineError::io(format_args!("prepare {}", rootfs.display()), e))?;
            }
            Ok(rootfs)
        })
        .await
    }

    async fn set_up_network(
        &self,
        container: &Container,
        users: Option<&RemappedUsers>,
    ) -> Result<NetworkSetup> {
        let definition = container.definition();
        let none = |mode, of| NetworkSetup {
            attachment: Attachment::default(),
            mode,
            of,
        };
        match definition.spec.network_mode.as_str() {
            "host" => return Ok(none(NamespaceMode::Host, None)),
            mode if mode.starts_with("container:") => {
                let reference = &mode["container:".len()..];
                if self
                    .index
                    .find(reference)
                    .is_ok_and(|other| other.id == container.id)
                {
                    return Err(EngineError::invalid("cannot join own network namespace"));
                }
                // Not "not found", which clients would take to mean the container that they start.
                let failed = |error| {
                    EngineError::conflict(format!("cannot join network of a non running container: {error}"))
                };
                let other = self.running_container(reference).map_err(failed)?;
                let path = format!("/proc/{}/ns/net", other.state().pid);
                return Ok(none(NamespaceMode::Path(path.into()), Some(other)));
            }
            _ => {}
        }
        let mut request = self.attach_request(container)?;
        request.namespace = users.map(RemappedUsers::network).transpose()?.map(Netns::from_fd);
        if let Some(only) = request.networks.first()
            && self.networks.find(&only.network)?.is_host()
        {
            return Ok(none(NamespaceMode::Host, None));
        }
        let (ports, networks) = (request.ports.clone(), request.networks.clone());
        let attached = self.networks.attach(request).await;
        let attachment = attached.map_err(|error| self.with_owner(error, container, &ports, &networks))?;
        let mode = NamespaceMode::Path(attachment.path.clone());
        Ok(NetworkSetup {
            attachment,
            mode,
            of: None,
        })
    }
}
