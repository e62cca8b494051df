//! The containers of managed plugins. They are run, restarted and restored by the same code as others, but they are in no list,
//! emit no events, and have a directory as their root file system.

use std::sync::Arc;

use creel_failure::OrWarn;

use crate::blocking::blocking;
use crate::container::record::{ContainerDir, State};
use crate::container::spec::validate;
use crate::container::{Container, Containers};
use crate::error::{ErrorCode, Result};
use crate::ids;
use crate::plugin::PluginDirs;
use crate::proto::{ContainerSpec, ImageConfig, LogConfig, RestartPolicy, StopRequest};

impl Containers {
    /// Creates the container of a plugin. Its name is the plugin's id.
    pub async fn create_plugin(
        self: &Arc<Self>,
        plugin: String,
        mut spec: ContainerSpec,
        dirs: PluginDirs,
    ) -> Result<Arc<Container>> {
        let options =
            [("max-size", "5m"), ("max-file", "2")].map(|(name, value)| (name.into(), value.into()));
        spec.log = Some(LogConfig {
            driver: "json-file".into(),
            options: options.into(),
        });
        spec.restart = Some(RestartPolicy {
            name: "always".into(),
            max_retries: 0,
        });
        validate::check(&spec)?;
        self.resolve_namespaces(&mut spec)?;
        let state = State {
            networks: self.attachments(&spec)?,
            ..State::default()
        };
        let containers = self.clone();
        blocking(move || {
            dirs.prepare()?;
            let (mut definition, _) = containers.define(
                ids::new_id(),
                plugin,
                spec,
                String::new(),
                &ImageConfig::default(),
            )?;
            definition.plugin = Some(dirs);
            let dir = ContainerDir::new(&containers.config.data_root, &definition.id);
            let created = dir
                .create(&[])
                .and_then(|()| dir.save_state(&state))
                .and_then(|()| dir.create_definition(&definition));
            created.inspect_err(|_| dir.remove().or_warn("remove an unfinished container"))?;
            Ok(Arc::new(Container::new(dir, definition, state)))
        })
        .await
    }

    /// Stops the container of a plugin with its grace period, and removes it.
    pub async fn remove_plugin(self: &Arc<Self>, container: &Arc<Container>) -> Result<()> {
        let operation = container.operation.lock().await;
        match self
            .stop_locked(
                container,
                &StopRequest {
                    default_timeout: true,
                    ..StopRequest::default()
                },
            )
            .await
        {
            Err(error) if error.code == ErrorCode::NotModified => {}
            stopped => stopped?,
        }
        drop(operation);
        self.remove_one(container, true, false).await
    }
}
