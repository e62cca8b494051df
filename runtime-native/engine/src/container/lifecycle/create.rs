//! Creates containers. A creation that fails leaves nothing behind.

use std::sync::Arc;

use creel_failure::OrWarn;
use creel_runtime::kernel_features::KernelFeatures;

use crate::blocking::blocking;
use crate::clock::now_nanos;
use crate::container::Container;
use crate::container::Containers;
use crate::container::mounts;
use crate::container::mounts::secrets;
use crate::container::record::{ContainerDir, Definition, State};
use crate::container::spec::kernel_support;
use crate::container::spec::merge;
use crate::container::spec::validate;
use crate::error::{EngineError, Result, storage_error};
use crate::ids;
use crate::images::ResolvedImage;
use crate::logs::driver;
use crate::logs::options;
use crate::network::{DEFAULT_BRIDGE, GATEWAY_BRIDGE};
use crate::proto::{ContainerSpec, CreateContainerRequest, ImageConfig, NetworkAttachment};
use crate::spawn::spawn;

impl Containers {
    /// Creates a container. Returns its id and warnings.
    pub async fn create(self: &Arc<Self>, request: CreateContainerRequest) -> Result<(String, Vec<String>)> {
        let mut spec = request
            .spec
            .ok_or_else(|| EngineError::invalid("a container needs a spec"))?;
        spec.log = Some(self.config.log.fill(spec.log));
        driver::check_exists(
            spec.log.as_ref().map_or("", |log| &log.driver),
            &self.plugins.directory,
        )?;
        validate::check(&spec)?;
        let mut warnings = kernel_support::drop_unsupported_of_spec(&mut spec, &KernelFeatures::detect())?;
        if spec.network_mode == "host" && !spec.ports.is_empty() {
            warnings.push("Published ports are discarded when using host network mode".into());
        }
        warnings.extend(self.apparmor.ignored(&spec));
        self.resolve_namespaces(&mut spec)?;
        self.resolve_hostname(&mut spec);
        self.config.runtimes.program(&spec.runtime)?;
        if spec
            .networks
            .iter()
            .any(|wanted| wanted.network == GATEWAY_BRIDGE)
        {
            self.networks.gateway_bridge().await?;
        }
        let state = State {
            networks: self.attachments(&spec)?,
            links: self.resolve_links(&spec)?,
            ..State::default()
        };
        let name = request.name.trim_start_matches('/');
        if let Some(id) = request.reuse
            && self.reuse(&id, name, &spec, &state).await?
        {
            return Ok((id, warnings));
        }
        let id = ids::new_id();
        let name = self.index.reserve(name, &id)?;
        let under_way = self.starts.begin();
        let created = self.create_named(id.clone(), name.clone(), spec, state).await;
        drop(under_way);
        match created {
            Ok(container) => {
                self.sync_later(container.clone());
                self.emit_container(&container, "create", []);
                Ok((id, warnings))
            }
            Err(error) => {
                self.index.release(&name, &id);
                Err(error)
            }
        }
    }

    /// Syncs a new container to disk in the background, since that can take long. The start of a container with a restart
    /// policy waits for it.
    fn sync_later(self: &Arc<Self>, container: Arc<Container>) {
        let containers = self.clone();
        spawn(async move {
            containers.starts.wait_while_busy().await;
            if let Err(error) = container.sync_definition().await
                && container.dir.path().exists()
            {
                tracing::warn!(container = container.id, %error, "the new container could not be synced to disk; a power cut would lose it");
            }
        });
    }

    /// Creates the container's files and adds it to the index.
    async fn create_named(
        self: &Arc<Self>,
        id: String,
        name: String,
        spec: ContainerSpec,
        state: State,
    ) -> Result<Arc<Container>> {
        let containers = self.clone();
        let (image, container, contents) = blocking(move || {
            let image = containers.images.claim(&spec.image, &id)?;
            let dir = ContainerDir::new(&containers.config.data_root, &id);
            let (definition, contents) =
                containers.define(id, name, spec, image.id.clone(), &image.config)?;
            options::read(&definition)?;
            Ok((
                Arc::new(image),
                Arc::new(Container::new(dir, definition, state)),
                contents,
            ))
        })
        .await?;
        let _claim = self.volumes.claim(&container.definition().mounts);
        let mut volumes = Vec::new();
        let made = self
            .create_parts(&container, image.clone(), contents, &mut volumes)
            .await;
        if let Err(error) = made {
            let containers = self.clone();
            blocking(move || {
                let paths = containers.runtime_paths(&container);
                secrets::unmount(&paths.secrets_dir);
                // Missing if the creation has not come that far.
                let _ = paths.state_dir.parent().map(creel_runtime::remove_state_dir);
                containers
                    .storage
                    .remove(&container.id)
                    .or_warn("remove the root of a failed creation");
                mounts::images::remove(&*containers.storage, &container.definition())
                    .or_warn("remove the mounted images of a failed creation");
                container.dir.remove().or_warn("remove an unfinished container");
                Ok(())
            })
            .await?;
            for volume in &volumes {
                self.volumes
                    .discard(volume)
                    .await
                    .or_warn("remove a volume of a failed creation");
            }
            return Err(error);
        }
        self.index.insert(container.clone());
        for volume in volumes {
            self.volumes.emit("create", &volume, []);
        }
        Ok(container)
    }

    /// The definition of a new container, with `defaults` from its image. Returns it with the content of its secrets and
    /// configs, which must not get into the record.
    pub(crate) fn define(
        &self,
        id: String,
        name: String,
        mut spec: ContainerSpec,
        image_id: String,
        defaults: &ImageConfig,
    ) -> Result<(Definition, Vec<Vec<u8>>)> {
        self.apparmor.choose(&mut spec);
        let merged = merge::merge(&id, &spec, defaults)?;
        let mut resolved = mounts::resolve(&spec, defaults)?;
        self.resolve_mounted_images(&mut resolved.mounts)?;
        let contents = (spec.files.iter_mut())
            .map(|file| std::mem::take(&mut file.data))
            .collect();
        let log = driver::file_name(driver::of(spec.log.as_ref()), &id);
        let dir = ContainerDir::new(&self.config.data_root, &id);
        let definition = Definition {
            format: Definition::FORMAT,
            log_path: dir.file(&log).to_string_lossy().into_owned(),
            storage_driver: self.storage.name().to_owned(),
            image_id,
            created_nanos: now_nanos(),
            mounts: resolved.mounts,
            anonymous_volumes: resolved.anonymous,
            log_id: None,
            build: false,
            plugin: None,
            merged,
            spec,
            id,
            name,
        };
        Ok((definition, contents))
    }

    /// `made` collects the volumes created here, for the caller to remove if the creation fails.
    async fn create_parts(
        self: &Arc<Self>,
        container: &Arc<Container>,
        image: Arc<ResolvedImage>,
        contents: Vec<Vec<u8>>,
        made: &mut Vec<String>,
    ) -> Result<()> {
        let definition = container.definition();
        container.dir.create(&definition.anonymous_volumes)?;
        self.volumes.create_missing(&definition.mounts, made).await?;
        let to_fill: Vec<_> = (definition.mounts.iter())
            .filter(|mount| mounts::needs_image_content(mount))
            .cloned()
            .collect();
        let created = async {
            self.volumes.acquire(&to_fill, &container.id).await?;
            let (containers, container) = (self.clone(), container.clone());
            blocking(move || containers.create_files(&container, &image, &contents)).await
        };
        let created = created.await;
        self.volumes.release(&to_fill, &container.id).await;
        created
    }

    /// Creates the root file system and the records, and fills the volumes, which are mounted. Blocks.
    fn create_files(&self, container: &Container, image: &ResolvedImage, contents: &[Vec<u8>]) -> Result<()> {
        let definition = container.definition();
        self.images.prepare_rootfs(&container.id, image)?;
        self.create_mounted_images(&definition)?;
        if !definition.spec.files.is_empty() {
            secrets::write(
                &self.runtime_paths(container).secrets_dir,
                &definition.spec.files,
                contents,
            )?;
        }
        if definition.mounts.iter().any(mounts::needs_image_content) {
            let rootfs = self.storage.mount(&container.id).map_err(storage_error)?;
            let copied = mounts::copy_image_content(&definition, &rootfs, &self.volumes);
            self.storage.release(&container.id).map_err(storage_error)?;
            copied?;
        }
        container.dir.save_state(&container.state())?;
        container.dir.create_definition(&definition)
    }

    /// A container that shares another's network also has its host name.
    fn resolve_hostname(&self, spec: &mut ContainerSpec) {
        let other = spec.network_mode.strip_prefix("container:");
        let Some(other) = other.and_then(|other| self.index.find(other).ok()) else {
            return;
        };
        let other = other.definition();
        if spec.hostname.is_empty() && spec.uts_mode != "host" {
            spec.hostname.clone_from(&other.merged.hostname);
            spec.domainname.clone_from(&other.spec.domainname);
        }
    }

    /// The networks to attach the container to, checked.
    pub(crate) fn attachments(&self, spec: &ContainerSpec) -> Result<Vec<NetworkAttachment>> {
        if spec.network_mode.starts_with("container:") {
            if !spec.networks.is_empty() {
                return Err(EngineError::conflict(
                    "conflicting options: container type network can't be used with other networks",
                ));
            }
            if !spec.ports.is_empty() {
                return Err(EngineError::conflict(
                    "conflicting options: port publishing and the container type network mode",
                ));
            }
        }
        let networks = requested_networks(spec);
        self.networks.check(&networks)?;
        Ok(networks)
    }
}

/// The networks that a spec asks for.
pub(crate) fn requested_networks(spec: &ContainerSpec) -> Vec<NetworkAttachment> {
    let on = |network: &str| NetworkAttachment {
        network: network.into(),
        ..NetworkAttachment::default()
    };
    match spec.network_mode.as_str() {
        mode @ ("host" | "none") => vec![on(mode)],
        mode if mode.starts_with("container:") => Vec::new(),
        "" | "default" | "bridge" if spec.networks.is_empty() => vec![on(DEFAULT_BRIDGE)],
        other if spec.networks.is_empty() => vec![on(other)],
        _ => spec.networks.clone(),
    }
}
