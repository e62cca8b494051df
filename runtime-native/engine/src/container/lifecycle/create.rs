//! Creates containers. A creation that fails leaves nothing behind.

use std::fs;
use std::sync::Arc;

use creel_runtime::kernel_features::KernelFeatures;

use crate::blocking::blocking;
use crate::clock::now_nanos;
use crate::container::Container;
use crate::container::mounts;
use crate::container::mounts::secrets;
use crate::container::record::{ContainerDir, Definition, State};
use crate::container::spec::kernel_support;
use crate::container::spec::merge;
use crate::container::spec::validate;
use crate::engine::Engine;
use crate::error::{EngineError, Result};
use crate::ids;
use crate::images::ResolvedImage;
use crate::logs::driver;
use crate::logs::options;
use crate::network::{DEFAULT_BRIDGE, GATEWAY_BRIDGE};
use crate::proto::{ContainerSpec, CreateContainerRequest, ImageConfig, NetworkAttachment};

impl Engine {
    /// Creates a container. Returns its id and warnings.
    pub async fn create(self: &Arc<Self>, request: CreateContainerRequest) -> Result<(String, Vec<String>)> {
        let mut spec = request
            .spec
            .ok_or_else(|| EngineError::invalid("a container needs a spec"))?;
        spec.log = Some(self.config.log.fill(spec.log));
        validate::check(&spec)?;
        let mut warnings = kernel_support::drop_unsupported_of_spec(&mut spec, &KernelFeatures::detect())?;
        if spec.network_mode == "host" && !spec.ports.is_empty() {
            warnings.push("Published ports are discarded when using host network mode".into());
        }
        warnings.extend(self.apparmor.ignored(&spec));
        self.resolve_namespaces(&mut spec)?;
        self.resolve_hostname(&mut spec)?;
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
        let id = ids::new_id();
        let name = self
            .containers
            .reserve(request.name.trim_start_matches('/'), &id)?;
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
                self.containers.release(&name, &id);
                Err(error)
            }
        }
    }

    /// Syncs a new container to disk in the background, since that can take long. The start of a container with a restart
    /// policy waits for it.
    fn sync_later(self: &Arc<Self>, container: Arc<Container>) {
        let engine = self.clone();
        tokio::spawn(async move {
            engine.starts.wait_while_busy().await;
            if let Err(error) = container.sync_definition().await
                && container.dir.path().exists()
            {
                tracing::warn!(container = container.id, %error, "the new container could not be synced to disk; a power cut would lose it");
            }
        });
    }

    /// Creates the container's files and adds it to the registry.
    async fn create_named(
        self: &Arc<Self>,
        id: String,
        name: String,
        spec: ContainerSpec,
        state: State,
    ) -> Result<Arc<Container>> {
        let engine = self.clone();
        blocking(move || {
            let image = engine.images.claim(&spec.image, &id)?;
            let dir = ContainerDir::new(&engine.config.data_root, &id);
            let (definition, contents) = engine.define(id, name, spec, image.id.clone(), &image.config)?;
            let container = Arc::new(Container::new(dir, definition, state));
            let _claim = engine.volumes.claim(&container.definition().mounts);
            let mut volumes = Vec::new();
            let made = engine.create_files(&container, &image, &contents, &mut volumes);
            if let Err(error) = made {
                let paths = engine.runtime_paths(&container);
                secrets::unmount(&paths.secrets_dir);
                let _ = paths.state_dir.parent().map(fs::remove_dir_all);
                let _ = engine.storage.remove(&container.id);
                let _ = mounts::images::remove(&*engine.storage, &container.definition());
                let _ = fs::remove_dir_all(container.dir.path());
                for volume in &volumes {
                    let _ = engine.volumes.remove(volume);
                }
                return Err(error);
            }
            engine.containers.insert(container.clone());
            for volume in volumes {
                let attributes = [("driver".to_owned(), "local".to_owned())];
                engine.events.emit("volume", "create", &volume, attributes);
            }
            Ok(container)
        })
        .await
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
            build: false,
            merged,
            spec,
            id,
            name,
        };
        Ok((definition, contents))
    }

    /// `made` collects the volumes created here, for the caller to remove if the creation fails.
    fn create_files(
        &self,
        container: &Container,
        image: &ResolvedImage,
        contents: &[Vec<u8>],
        made: &mut Vec<String>,
    ) -> Result<()> {
        let definition = container.definition();
        options::read(&definition)?;
        let paths = self.runtime_paths(container);
        container.dir.create(&definition.anonymous_volumes)?;
        mounts::create_volumes(&definition.mounts, &self.volumes, made)?;
        self.images.prepare_rootfs(&*self.storage, &container.id, image)?;
        self.create_mounted_images(&definition)?;
        if !definition.spec.files.is_empty() {
            secrets::write(&paths.secrets_dir, &definition.spec.files, contents)?;
        }
        if definition.mounts.iter().any(mounts::needs_image_content) {
            let rootfs = self
                .storage
                .mount(&container.id)
                .map_err(crate::volume::storage_error)?;
            let acquired = self.volumes.acquire(&definition.mounts, &container.id);
            let copied = acquired
                .and_then(|()| mounts::copy_image_content(&definition.mounts, &rootfs, &self.volumes));
            self.volumes.release(&container.id);
            self.storage
                .release(&container.id)
                .map_err(crate::volume::storage_error)?;
            copied?;
        }
        container.dir.save_state(&container.state())?;
        container.dir.create_definition(&definition)
    }

    /// A container that shares another's network also has its host name.
    fn resolve_hostname(&self, spec: &mut ContainerSpec) -> Result<()> {
        let Some(other) = spec.network_mode.strip_prefix("container:") else {
            return Ok(());
        };
        let other = self.containers.find(other)?.definition();
        if spec.hostname.is_empty() && spec.uts_mode != "host" {
            spec.hostname.clone_from(&other.merged.hostname);
            spec.domainname.clone_from(&other.spec.domainname);
        }
        Ok(())
    }

    /// The networks to attach the container to, checked.
    pub(crate) fn attachments(&self, spec: &ContainerSpec) -> Result<Vec<NetworkAttachment>> {
        if let Some(other) = spec.network_mode.strip_prefix("container:") {
            self.containers.find(other)?;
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
