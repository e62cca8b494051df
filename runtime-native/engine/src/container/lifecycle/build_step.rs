//! The containers of builds' `RUN` steps. They are made and run by the same code as others, but they are in no list, emit no
//! events and have no log.

use std::sync::Arc;

use creel_image::Image;
use creel_runtime::kernel_features::KernelFeatures;
use creel_storage::PrepareOptions;

use crate::container::mounts::secrets;
use crate::container::record::{ContainerDir, Definition, State};
use crate::container::spec::{kernel_support, validate};
use crate::container::{Container, Containers};
use crate::error::{Result, storage_error};
use crate::ids;
use crate::proto::{ContainerSpec, ImageConfig, LogConfig};

/// BuildKit's name for the host of a step.
const HOSTNAME: &str = "buildkitsandbox";

impl Containers {
    /// A step's container without any files, and the content of its secrets. `image` is none for an empty root file system.
    pub fn define_step(
        &self,
        image: Option<&Image>,
        mut spec: ContainerSpec,
    ) -> Result<(Arc<Container>, Vec<Vec<u8>>)> {
        spec.image = image.map_or_else(|| "scratch".to_owned(), |image| image.id.to_string());
        spec.log = Some(LogConfig {
            driver: "none".into(),
            ..LogConfig::default()
        });
        if spec.hostname.is_empty() {
            spec.hostname = HOSTNAME.into();
        }
        spec.auto_remove = false;
        spec.restart = None;
        spec.init = Some(false);
        validate::check(&spec)?;
        kernel_support::drop_unsupported_of_spec(&mut spec, &KernelFeatures::detect())?;
        self.resolve_namespaces(&mut spec)?;
        let networks = self.attachments(&spec)?;
        let id = ids::new_id();
        let (mut definition, contents) = self.define(
            id.clone(),
            id.clone(),
            spec,
            String::new(),
            &ImageConfig::default(),
        )?;
        definition.build = true;
        let state = State {
            networks,
            ..State::default()
        };
        let dir = ContainerDir::new(&self.config.data_root, &id);
        let container = Arc::new(Container::new(dir, definition, state));
        Ok((container, contents))
    }

    /// Creates the files of a step's container. Blocks.
    pub fn create_step(
        &self,
        container: &Container,
        image: Option<&Image>,
        contents: &[Vec<u8>],
    ) -> Result<()> {
        let definition = container.definition();
        container.dir.create(&[])?;
        let options = PrepareOptions {
            temporary: true,
            ..PrepareOptions::default()
        };
        self.storage
            .create(&container.id, image.and_then(Image::top_layer), &options)
            .map_err(storage_error)?;
        if !definition.spec.files.is_empty() {
            let paths = self.runtime_paths(container);
            secrets::write(&paths.secrets_dir, &definition.spec.files, contents)?;
        }
        container.dir.save_state(&container.state())?;
        container.dir.create_definition(&for_cleanup(&definition))?;
        Ok(())
    }
}

/// What the next engine needs to remove the container after a crash. The rest may contain secrets.
fn for_cleanup(definition: &Definition) -> Definition {
    Definition {
        build: true,
        spec: ContainerSpec {
            cgroup_parent: definition.spec.cgroup_parent.clone(),
            ..ContainerSpec::default()
        },
        ..Definition::placeholder(&definition.id, &definition.storage_driver)
    }
}
