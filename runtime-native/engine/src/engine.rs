//! The engine: everything that belongs to one node.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use creel_net::{Host, HostConfig};
use creel_runtime::cgroup::prepare_parent;
use creel_runtime::spec::SeccompFilters;
use creel_shim::client::Zygote;
use creel_storage::StorageDriver;
use rustix::fs::{FlockOperation, flock};
use tokio::sync::watch;

use crate::apparmor::AppArmor;
use crate::blocking::blocking;
use crate::build::Builds;
use crate::config::Config;
use crate::container::mounts::etc_files::HOST_RESOLV_CONF;
use crate::container::process::exec_store::Execs;
use crate::container::registry::Registry;
use crate::container::rootfs::base_layer;
use crate::disk_limits::DiskLimits;
use crate::error::{EngineError, ErrorCode, Result};
use crate::events::Events;
use crate::ids;
use crate::images::Images;
use crate::init;
use crate::network::{DataPath, Networks};
use crate::start_limiter::StartLimiter;
use crate::stream_socket::StreamSockets;
use crate::user_namespaces::Remap;
use crate::volume::{Volumes, storage_error};

/// One node's engine.
pub struct Engine {
    pub config: Config,
    pub instance_id: String,
    pub events: Events,
    pub stream_sockets: StreamSockets,
    pub storage: Arc<dyn StorageDriver>,
    pub images: Images,
    pub volumes: Arc<Volumes>,
    pub networks: Networks,
    pub containers: Registry,
    pub execs: Execs,
    pub builds: Builds,
    pub starts: Arc<StartLimiter>,
    pub zygote: Zygote,
    pub filters: SeccompFilters,
    pub apparmor: AppArmor,
    pub disk_limits: DiskLimits,
    /// The id map of containers' user namespaces, if they have their own.
    pub remap: Option<Remap>,
    stopping: watch::Sender<bool>,
    /// Set before all containers are stopped: none is restarted from then on.
    pub(crate) ending_containers: AtomicBool,
    _lock: fs::File,
}

impl Engine {
    /// Opens the data root, restores the containers that an earlier engine left running, and cleans up after it.
    pub async fn open(config: Config) -> Result<Arc<Self>> {
        let lock = prepare_roots(&config)?;
        let disk_limits = DiskLimits::open(&config)?;
        crate::data_format::check(&config.data_root)?;
        let storage: Arc<dyn StorageDriver> =
            creel_storage::open(config.storage_driver.as_deref(), &config.data_root)
                .map_err(storage_error)?
                .into();
        if let Some(base) = storage.base() {
            base_layer::create(&base)
                .map_err(|e| EngineError::io(format_args!("prepare {}", base.display()), e))?;
        }
        let images = Images::open(&config.data_root, storage.clone())?;
        let volumes = Arc::new(Volumes::open(&config.data_root)?);
        let data_path = match config.data_path_addr {
            Some(addr) => Some(DataPath {
                addr,
                port: config.data_path_port,
            }),
            None => DataPath::load(&config.data_root)?,
        };
        let host_config = HostConfig {
            exec_root: config.exec_root.join("net"),
            underlay: data_path.map(|d| d.addr),
            vxlan_port: data_path.map_or(config.data_path_port, |d| d.port),
            resolv_conf: HOST_RESOLV_CONF.into(),
            tunnel_program: "/proc/self/exe".into(),
        };
        let opened =
            || Host::open(host_config).map_err(|e| EngineError::internal(format!("open the network: {e}")));
        let host = blocking(opened).await?;
        let starts = Arc::new(StartLimiter::default());
        let networks = Networks::open(
            config.data_root.join("networks"),
            host,
            config.bridges.clone(),
            starts.clone(),
        )
        .await?;
        init::install(&config.data_root)?;
        prepare_parent(&config.cgroup_parent)
            .map_err(|e| EngineError::io(format_args!("prepare the cgroup {}", config.cgroup_parent), e))?;
        let remap = config
            .userns_remap
            .clone()
            .map(|ids| Remap::open(ids, &config.data_root))
            .transpose()?;
        let apparmor = AppArmor::open().await;
        let shim = shim_program(&config)?;
        let zygote = Zygote::spawn(&shim)
            .map_err(|e| EngineError::internal(format!("start {}: {e}", shim.display())))?;
        let engine = Arc::new(Self {
            stream_sockets: StreamSockets::open(&config.exec_root.join("streams"))?,
            instance_id: ids::random_hex(16),
            events: Events::default(),
            storage,
            images,
            volumes,
            networks,
            containers: Registry::default(),
            execs: Execs::default(),
            builds: Builds::open(&config.data_root)?,
            starts,
            zygote,
            filters: SeccompFilters::new(config.exec_root.join("seccomp")),
            apparmor,
            disk_limits,
            remap,
            stopping: watch::Sender::new(false),
            ending_containers: AtomicBool::new(false),
            _lock: lock,
            config,
        });
        let kept = engine.clone();
        tokio::spawn(async move {
            tokio::select! {
                () = kept.zygote.keep() => {}
                () = kept.stopped() => {}
            }
        });
        engine.restore().await?;
        engine.limit_build_cache();
        Ok(engine)
    }

    /// Asks the engine to shut down. Containers keep running.
    pub fn request_stop(&self) {
        self.stopping.send_replace(true);
    }

    /// Whether the engine is shutting down.
    pub fn is_stopping(&self) -> bool {
        *self.stopping.borrow() || self.has_stopped_containers()
    }

    /// Whether the shutdown includes the containers.
    pub fn has_stopped_containers(&self) -> bool {
        self.ending_containers.load(Ordering::Relaxed)
    }

    /// Returns when the engine is asked to shut down.
    pub async fn stopped(&self) {
        let mut stopping = self.stopping.subscribe();
        // The sender lives in `self`, so this cannot fail.
        let _ = stopping.wait_for(|stopping| *stopping).await;
    }
}

/// Creates the root directories and locks them against other engines.
fn prepare_roots(config: &Config) -> Result<fs::File> {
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
    let path = config.data_root.join("engine.lock");
    let failed = |e| EngineError::io(format_args!("lock {}", path.display()), e);
    let lock = fs::File::create(&path).map_err(failed)?;
    match flock(&lock, FlockOperation::NonBlockingLockExclusive) {
        Ok(()) => Ok(lock),
        Err(rustix::io::Errno::WOULDBLOCK) => Err(EngineError::new(
            ErrorCode::Conflict,
            format!(
                "another creel-engine already uses {}: stop it first, or give creeld another --data-root, --exec-root \
                 and --pidfile",
                config.data_root.display()
            ),
        )),
        Err(error) => Err(failed(error.into())),
    }
}

fn shim_program(config: &Config) -> Result<PathBuf> {
    let path = match &config.shim {
        Some(path) => path.clone(),
        None => {
            let own =
                std::env::current_exe().map_err(|e| EngineError::io("find the path of creel-engine", e))?;
            own.parent().unwrap_or(Path::new("/")).join("creel-shim")
        }
    };
    if path.is_file() {
        return Ok(path);
    }
    Err(EngineError::internal(format!(
        "the program {} does not exist: install creel-shim beside creel-engine, or give its path with --shim",
        path.display()
    )))
}
