//! Writes the OCI bundle of a container.

use std::fs;
use std::path::{Path, PathBuf};

use creel_runtime::Bundle;
use creel_runtime::spec::SpecInput;

use crate::cdi;
use crate::container::Container;
use crate::container::Containers;
use crate::container::errors::runtime_error;
use crate::error::{EngineError, Result};

/// The file in the state directory with the input from which the spec was built.
pub(crate) const SPEC_INPUT: &str = "input.json";

/// Paths and cgroup of a container outside the data root.
pub struct RuntimePaths {
    /// The shim's socket and exit record, and the bundle.
    pub state_dir: PathBuf,
    /// The tmpfs with secrets and configs.
    pub secrets_dir: PathBuf,
    /// Where volume subpaths are bind-mounted.
    pub subpaths_dir: PathBuf,
    /// The /dev/shm for containers that join its IPC namespace.
    pub shm_dir: PathBuf,
    /// Mount point of the root file system with mapped owners, for storage drivers that mount nothing.
    pub rootfs: PathBuf,
    pub cgroup: String,
}

impl Containers {
    /// Writes the bundle into the state directory of a new run. Runtimes other than Creel's compile the seccomp policy
    /// themselves.
    pub(crate) fn write_bundle(
        &self,
        container: &Container,
        paths: &RuntimePaths,
        mut input: SpecInput,
        own_runtime: bool,
    ) -> Result<Bundle> {
        let hooks = match &container.definition().spec.cdi {
            Some(cdi) => cdi::Devices::read(&self.config.cdi_spec_dirs).add_to(&mut input, &cdi.devices)?,
            None => cdi::Hooks::new(),
        };
        let input = &input;
        let (spec, filter) = match own_runtime {
            true => (
                input.build_without_policy(),
                self.filters.file(input).map_err(runtime_error)?,
            ),
            false => (input.build(), None),
        };
        let mut spec = spec.map_err(runtime_error)?;
        if !hooks.is_empty() {
            let hooks = serde_json::from_value(serde_json::json!(hooks));
            spec.set_hooks(hooks.map_err(|e| EngineError::internal(format!("hooks of a CDI spec: {e}")))?);
        }
        let dir = &paths.state_dir;
        let failed = |e| EngineError::io(format_args!("prepare {}", dir.display()), e);
        fs::create_dir_all(dir).map_err(failed)?;
        put_json(&dir.join("config.json"), &spec)?;
        // An exec is built from this, to have the same confinement.
        put_json(&dir.join(SPEC_INPUT), input)?;
        Ok(Bundle {
            filter,
            ..self.bundle(container, paths)
        })
    }

    /// The bundle of a run that was written before.
    pub(crate) fn bundle(&self, container: &Container, paths: &RuntimePaths) -> Bundle {
        Bundle {
            id: container.id.clone(),
            bundle_dir: paths.state_dir.clone(),
            state_dir: paths.state_dir.clone(),
            filter_cache: self.filters.directory().to_owned(),
            filter: None,
            cgroup: paths.cgroup.clone(),
            keep_fds: 0,
            sub_cgroup: None,
            shown_dir: None,
        }
    }
}

fn put_json(path: &Path, value: &impl serde::Serialize) -> Result<()> {
    let json =
        serde_json::to_vec(value).map_err(|e| EngineError::internal(format!("encode the spec: {e}")))?;
    fs::write(path, json).map_err(|e| EngineError::io(format_args!("write {}", path.display()), e))
}
