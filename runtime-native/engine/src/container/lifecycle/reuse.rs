//! Gives a stopped container to the next task of its replica. It keeps its id, writable layer and anonymous volumes, and gets
//! the task's name, labels, addresses and secrets.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use creel_failure::{OrWarn, remove_leftover};

use crate::blocking::blocking;
use crate::container::mounts::secrets;
use crate::container::process::forward_log;
use crate::container::record::{Definition, State, Status};
use crate::container::{Container, Containers};
use crate::error::{EngineError, Result};
use crate::ids;
use crate::logs::driver;
use crate::proto::ContainerSpec;

impl Containers {
    /// Redefines the container, whose status becomes `created`. Returns false and changes nothing if it is missing, running,
    /// damaged or of another image. It can be repeated after a failure.
    pub(super) async fn reuse(
        self: &Arc<Self>,
        id: &str,
        name: &str,
        spec: &ContainerSpec,
        initial: &State,
    ) -> Result<bool> {
        let Ok(container) = self.index.find(id) else {
            return Ok(false);
        };
        let _operation = container.operation.lock().await;
        if !matches!(container.status(), Status::Created | Status::Exited) {
            return Ok(false);
        }
        let old_name = container.name();
        let name = match name == old_name {
            true => old_name.clone(),
            false => self.index.reserve(name, &container.id)?,
        };
        container.end_forwarder(true).await;
        let (containers, own) = (self.clone(), container.clone());
        let (new_name, spec, initial) = (name.clone(), spec.clone(), initial.clone());
        let reused = blocking(move || containers.redefine(&own, new_name, spec, initial)).await;
        for unused in [&old_name, &name] {
            if *unused != container.name() {
                self.index.release(unused, &container.id);
            }
        }
        if container.name() != old_name {
            container.lease.lock().await.lease = None;
            self.emit_container(
                &container,
                "rename",
                [("oldName".to_owned(), format!("/{old_name}"))],
            );
        }
        reused
    }

    fn redefine(
        &self,
        container: &Container,
        name: String,
        spec: ContainerSpec,
        initial: State,
    ) -> Result<bool> {
        let old = container.definition();
        let image = self.images.resolve(&spec.image)?;
        let is_intact =
            self.storage.holds(&old.id) && !self.storage.containers_with_damaged_layers().contains(&old.id);
        if image.id != old.image_id || !is_intact {
            return Ok(false);
        }
        let (mut new, contents) = self.define(old.id.clone(), name, spec, image.id.clone(), &image.config)?;
        if !keep_mounts(&old, &mut new) {
            return Ok(false);
        }
        // The state goes first: after a power cut, the new task must not find the exit and the addresses of the old one.
        container.update(|state| {
            *state = State {
                version: state.version,
                started_nanos: state.started_nanos,
                finished_nanos: state.finished_nanos,
                restart_count: state.restart_count,
                ..initial
            }
        })?;
        container.dir.sync_state()?;
        container.health.lock().expect("no panic while locked").state = Default::default();
        new.created_nanos = old.created_nanos;
        new.log_id.clone_from(&old.log_id);
        // Without kept logs, the lines stay in the container, where they count as the new task's.
        if self.kept_logs.is_enabled() {
            self.keep_log(container, &old)?;
            new.log_id = Some(ids::new_id());
        }
        let secrets_dir = self.runtime_paths(container).secrets_dir;
        secrets::unmount(&secrets_dir);
        if !new.spec.files.is_empty() {
            secrets::write(&secrets_dir, &new.spec.files, &contents)?;
        }
        container.set_definition(new)?;
        Ok(true)
    }

    /// Moves the previous task's log to the kept logs, as if its container had been removed.
    fn keep_log(&self, container: &Container, old: &Definition) -> Result<()> {
        let failed = |e| EngineError::io(format_args!("move the log of {}", old.name), e);
        if !Path::new(&old.log_path).exists() {
            return Ok(());
        }
        let staging = container.dir.child("previous-log");
        staging.remove()?;
        staging.create(&[])?;
        staging.create_definition(old)?;
        let log = driver::file_name(driver::of(old.spec.log.as_ref()), &old.id);
        // A directory, or a file whose rotated versions have suffixes.
        let prefix = log.split('/').next().unwrap_or(&log);
        for entry in fs::read_dir(container.dir.path()).map_err(failed)? {
            let name = entry.map_err(failed)?.file_name().to_string_lossy().into_owned();
            if name.starts_with(prefix) {
                fs::rename(container.dir.file(&name), staging.file(&name)).map_err(failed)?;
            }
        }
        remove_leftover(container.dir.file(forward_log::RECORD));
        let moved = Definition {
            log_path: staging.file(&log).to_string_lossy().into_owned(),
            ..old.clone()
        };
        if !self.kept_logs.take_over(staging.path(), &moved) {
            staging.remove().or_warn("remove the log of a task");
        }
        Ok(())
    }
}

/// Gives `new` the anonymous volumes of `old`. False if it mounts other volumes or images, which only a creation sets up.
fn keep_mounts(old: &Definition, new: &mut Definition) -> bool {
    let unused = std::mem::replace(&mut new.anonymous_volumes, old.anonymous_volumes.clone());
    new.mounts.len() == old.mounts.len()
        && new.mounts.iter_mut().zip(&old.mounts).all(|(mount, before)| {
            if unused.contains(&mount.source) && old.anonymous_volumes.contains(&before.source) {
                mount.source.clone_from(&before.source);
            }
            (&mount.r#type, &mount.target) == (&before.r#type, &before.target)
                && (mount.r#type == "bind" || mount.source == before.source)
        })
}
