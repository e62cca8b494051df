//! Removes containers and everything that belongs to them.

use std::fs;
use std::sync::Arc;
use std::time::Duration;

use creel_failure::OrWarn;

use crate::blocking::blocking;
use crate::container::Container;
use crate::container::Containers;
use crate::container::mounts::{images, secrets};
use crate::container::record::Status;
use crate::error::storage_error;
use crate::error::{EngineError, Result};
use crate::logs::options;
use crate::spawn::spawn;

impl Containers {
    /// Removes a container; a running one only with `force`. `volumes` also removes its anonymous volumes.
    pub async fn remove(self: &Arc<Self>, reference: &str, force: bool, volumes: bool) -> Result<()> {
        let container = self.index.find(reference)?;
        self.remove_one(&container, force, volumes).await
    }

    pub(crate) async fn remove_one(
        self: &Arc<Self>,
        container: &Arc<Container>,
        force: bool,
        volumes: bool,
    ) -> Result<()> {
        if container.status() == Status::Removing {
            return Err(in_progress(container));
        }
        let _operation = container.operation.lock().await;
        if container.watch().borrow().removed {
            return Err(in_progress(container));
        }
        let _turn = self.starts.removal_turn().await;
        let status = container.status();
        if status.has_process() || status == Status::Restarting {
            if !force {
                let why = match status {
                    Status::Paused => "container is paused and must be unpaused first".to_owned(),
                    _ => format!(
                        "container is {}: stop the container before removing or force remove",
                        status.name()
                    ),
                };
                let text = format!("cannot remove container \"/{}\": {why}", container.name());
                return Err(EngineError::conflict(text));
            }
            container.update_even_if_unsaved(|state| state.manually_stopped = true);
            self.cancel_restart(container);
            self.end(container, libc::SIGKILL, Duration::from_secs(10))
                .await?;
            self.cancel_restart(container);
        }
        container.update(|state| {
            state.status = Status::Removing;
            state.remove_volumes = volumes;
        })?;
        let removed = self.remove_parts(container, volumes).await;
        if let Err(error) = removed {
            container
                .update(|state| {
                    state.status = Status::Dead;
                    state.error.clone_from(&error.text);
                })
                .or_warn("save a container's state");
            return Err(error.context(format_args!("cannot remove container \"/{}\"", container.name())));
        }
        if let Ok(image) = container.definition().image_id.parse() {
            self.images.store().note_use(&image);
        }
        self.index.remove(&container.id);
        self.emit_container(container, "destroy", []);
        container.notify_removal();
        Ok(())
    }

    /// Removes everything of a container except its entry in the index. Can be repeated after a failure.
    pub(crate) async fn remove_parts(
        self: &Arc<Self>,
        container: &Arc<Container>,
        volumes: bool,
    ) -> Result<()> {
        container
            .pending_attaches
            .lock()
            .expect("no panic while locked")
            .clear();
        self.execs.forget_container(&container.id);
        container.end_forwarder(true).await;
        let paths = self.runtime_paths(container);
        let storage = self.storage.clone();
        let (id, dir) = (container.id.clone(), container.dir.clone());
        let anonymous = if volumes {
            container.definition().anonymous_volumes.clone()
        } else {
            Vec::new()
        };
        let definition = container.definition();
        blocking(move || {
            storage.remove(&id).map_err(storage_error)?;
            images::remove(&*storage, &definition)?;
            secrets::unmount_and_remove(&paths.secrets_dir);
            if let Some(own) = paths.state_dir.parent() {
                remove_empty(own)?;
            }
            Ok(())
        })
        .await?;
        for name in anonymous {
            if let Err(error) = self.volumes.discard(&name).await {
                tracing::warn!(volume = name, %error, "the volume could not be removed with its container");
            }
        }
        // The record goes last: as long as it exists, a restarted engine resumes the removal.
        let (kept_logs, definition) = (self.kept_logs.clone(), container.definition());
        let container = container.clone();
        blocking(move || {
            if let Ok(log) = options::source(&definition) {
                container.log_readers.before_removal(&log.path);
            }
            match kept_logs.take_over(dir.path(), &definition) {
                true => Ok(()),
                false => dir.remove(),
            }
        })
        .await
    }

    /// Removes, in the background, an exited container that was started with `--rm`.
    pub(crate) fn remove_later(self: &Arc<Self>, container: Arc<Container>) {
        let containers = self.clone();
        spawn(async move {
            match containers.remove_one(&container, true, true).await {
                Ok(()) => {}
                // Somebody else is removing it.
                Err(error) if error.code == crate::error::ErrorCode::Conflict => {}
                Err(error) => {
                    tracing::warn!(container = container.id, %error, "the container could not be removed")
                }
            }
        });
    }

    /// Renames a container.
    pub async fn rename(&self, reference: &str, name: &str) -> Result<()> {
        let container = self.index.find(reference)?;
        let name = name.strip_prefix('/').unwrap_or(name);
        if name.is_empty() {
            return Err(EngineError::invalid("Neither old nor new names may be empty"));
        }
        let _operation = container.operation.lock().await;
        let old = container.name();
        if old == name {
            return Err(EngineError::invalid(
                "Renaming a container with the same name as its current name",
            ));
        }
        self.index.reserve(name, &container.id)?;
        if let Err(error) = container.set_name(name) {
            self.index.release(name, &container.id);
            return Err(error);
        }
        self.index.release(&old, &container.id);
        let state = container.state();
        let request = self.attach_request(&container)?;
        for endpoint in &state.endpoints {
            if let Err(error) = self.networks.rename(&request, &state.sandbox, endpoint).await {
                tracing::warn!(container = container.id, %error, "other containers cannot resolve the container's new name");
            }
        }
        self.emit_container(&container, "rename", [("oldName".to_owned(), format!("/{old}"))]);
        Ok(())
    }
}

fn in_progress(container: &Container) -> EngineError {
    EngineError::conflict(format!(
        "removal of container {} is already in progress",
        container.id
    ))
}

/// A directory with content belongs to an orphaned run, and is removed with that.
fn remove_empty(dir: &std::path::Path) -> Result<()> {
    use std::io::ErrorKind::{DirectoryNotEmpty, NotFound};
    match fs::remove_dir(dir) {
        Err(e) if !matches!(e.kind(), DirectoryNotEmpty | NotFound) => {
            Err(EngineError::io(format_args!("remove {}", dir.display()), e))
        }
        _ => Ok(()),
    }
}
