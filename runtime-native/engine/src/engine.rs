//! The engine: opens its parts, and gives each what it needs of the others.

use std::fs;
use std::sync::Arc;

use creel_storage::StorageDriver;

use crate::build::{self, Builds};
use crate::config::Config;
use crate::container::rootfs::base_layer;
use crate::container::{self, ContainerIndex, Containers};
use crate::data_root::DataRootLock;
use crate::disk_limits::DiskLimits;
use crate::error::{EngineError, Result, storage_error};
use crate::events::Events;
use crate::ids;
use crate::images::Images;
use crate::logs::driver;
use crate::managed_plugins::Plugins;
use crate::network::Networks;
use crate::plugin::{PluginAccess, PluginStore};
use crate::shutdown::Shutdown;
use crate::start_limiter::StartLimiter;
use crate::stream_socket::StreamSockets;
use crate::volume::Volumes;

/// The parts of one node's engine, for the server. No part knows this type.
pub struct Engine {
    pub config: Arc<Config>,
    pub instance_id: String,
    pub events: Arc<Events>,
    pub shutdown: Arc<Shutdown>,
    pub starts: Arc<StartLimiter>,
    pub storage: Arc<dyn StorageDriver>,
    pub images: Arc<Images>,
    pub volumes: Arc<Volumes>,
    pub networks: Arc<Networks>,
    pub containers: Arc<Containers>,
    pub builds: Arc<Builds>,
    pub plugins: Arc<Plugins>,
    pub(crate) stream_sockets: Arc<StreamSockets>,
    pub(crate) lock: DataRootLock,
}

impl Engine {
    /// Opens the data root, restores the containers that an earlier engine left running, and cleans up after it.
    pub async fn open(config: Config) -> Result<Arc<Self>> {
        let config = Arc::new(config);
        let root = &config.data_root;
        let lock = prepare_roots(&config)?;
        let disk_limits = DiskLimits::open(&config)?;
        let cache_limit = disk_limits.build_cache;
        crate::data_format::check(root)?;
        let storage = open_storage(&config)?;
        let events = Arc::new(Events::default());
        let shutdown = Arc::new(Shutdown::default());
        let starts = Arc::new(StartLimiter::default());
        let index = Arc::new(ContainerIndex::default());
        let stream_sockets = Arc::new(StreamSockets::open(&config.exec_root.join("streams"))?);

        let plugin_store = Arc::new(PluginStore::open(root, &config.exec_root)?);
        let access = PluginAccess::open(root, plugin_store.clone())?;
        if !access.directory.is_installed(&config.log.driver) {
            driver::check_exists(&config.log.driver, &access.directory)?;
        }
        let images = Images::open(
            root,
            storage.clone(),
            index.clone(),
            events.clone(),
            stream_sockets.clone(),
        );
        let images = Arc::new(images?);
        let volumes = Arc::new(Volumes::open(
            root,
            access.clone(),
            index.clone(),
            events.clone(),
        )?);
        let networks = Arc::new(
            Networks::open(
                root,
                &config.exec_root,
                &config.network,
                access.clone(),
                index.clone(),
                events.clone(),
                starts.clone(),
            )
            .await?,
        );
        let needed = container::Dependencies {
            config: config.clone(),
            index,
            storage: storage.clone(),
            images: images.clone(),
            volumes: volumes.clone(),
            networks: networks.clone(),
            events: events.clone(),
            stream_sockets: stream_sockets.clone(),
            starts: starts.clone(),
            shutdown: shutdown.clone(),
            plugins: access.clone(),
            disk_limits,
        };
        let containers = Containers::open(needed).await?;
        let needed = build::Dependencies {
            images: images.clone(),
            storage: storage.clone(),
            containers: containers.clone(),
            stream_sockets: stream_sockets.clone(),
            shutdown: shutdown.clone(),
        };
        let builds = Arc::new(Builds::open(root, cache_limit, needed)?);

        let leases = access.leases.clone();
        let plugins = Arc::new(Plugins::new(
            plugin_store,
            access,
            containers.clone(),
            volumes.clone(),
            stream_sockets.clone(),
        ));

        plugins.restore(containers.restore().await?).await;
        leases.release_inherited(|owner| containers.is_running(owner) || networks.has(owner));
        builds.limit_cache();
        let (data_root, store) = (root.clone(), images.store().clone());
        tokio::task::spawn_blocking(move || crate::migrations::run(&data_root, &store));
        Ok(Arc::new(Self {
            config,
            instance_id: ids::random_hex(16),
            events,
            shutdown,
            starts,
            storage,
            images,
            volumes,
            networks,
            containers,
            builds,
            plugins,
            stream_sockets,
            lock,
        }))
    }
}

fn open_storage(config: &Config) -> Result<Arc<dyn StorageDriver>> {
    let storage =
        creel_storage::open(config.storage_driver.as_deref(), &config.data_root).map_err(storage_error)?;
    if let Some(base) = storage.base() {
        base_layer::create(&base)
            .map_err(|e| EngineError::io(format_args!("prepare {}", base.display()), e))?;
    }
    Ok(storage.into())
}

/// Creates the root directories and locks them against other engines.
fn prepare_roots(config: &Config) -> Result<DataRootLock> {
    use std::os::unix::fs::PermissionsExt;
    for (root, mode) in [(&config.data_root, 0o711), (&config.exec_root, 0o711)] {
        let failed = |e| EngineError::io(format_args!("prepare {}", root.display()), e);
        fs::create_dir_all(root).map_err(failed)?;
        fs::set_permissions(root, fs::Permissions::from_mode(mode)).map_err(failed)?;
    }
    for folder in [
        config.data_root.join("containers"),
        config.exec_root.join("containers"),
        config.exec_root.join("seccomp"),
        config.exec_root.join("net"),
    ] {
        fs::create_dir_all(&folder)
            .map_err(|e| EngineError::io(format_args!("create {}", folder.display()), e))?;
        fs::set_permissions(&folder, fs::Permissions::from_mode(0o700))
            .map_err(|e| EngineError::io(format_args!("prepare {}", folder.display()), e))?;
    }
    creel_storage::spread_directories(&config.data_root.join("containers"));
    DataRootLock::take(&config.data_root)
}
