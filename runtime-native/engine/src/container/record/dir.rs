//! The directory of a container below the data root, and the records in it.

use std::fs;
use std::path::{Path, PathBuf};

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::state_file::{self, StoredState};
use super::{Definition, State};
use crate::error::{EngineError, Result};
use crate::write_file::write_file;

const FORMAT: u32 = Definition::FORMAT;
const DEFINITION: &str = "container.json";
const STATE: &str = "state.json";
const PENDING_VOLUMES: &str = "volumes.json";

/// A record as it was read.
pub enum Loaded<T> {
    Valid(T),
    /// Says what is wrong.
    Corrupt(String),
    Missing,
}

/// The directory of one container below the data root.
#[derive(Debug, Clone)]
pub struct ContainerDir(PathBuf);

impl ContainerDir {
    /// The directory of container `id`. Does not touch the disk.
    pub fn new(data_root: &Path, id: &str) -> Self {
        Self(data_root.join("containers").join(id))
    }

    /// The path of the directory.
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// A directory of the same layout in it.
    pub fn child(&self, name: &str) -> Self {
        Self(self.file(name))
    }

    /// The path of a file in it.
    pub fn file(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    /// Creates the directory and records the anonymous volumes about to be created, so that they can be removed if the
    /// creation does not finish.
    pub fn create(&self, anonymous_volumes: &[String]) -> Result<()> {
        fs::create_dir_all(&self.0)
            .map_err(|e| EngineError::io(format_args!("create {}", self.0.display()), e))?;
        if anonymous_volumes.is_empty() {
            return Ok(());
        }
        self.save(PENDING_VOLUMES, &anonymous_volumes)
    }

    /// The anonymous volumes of a creation that did not finish.
    pub fn pending_volumes(&self) -> Vec<String> {
        match read(&self.file(PENDING_VOLUMES)) {
            Ok(Loaded::Valid(volumes)) => volumes,
            _ => Vec::new(),
        }
    }

    /// Removes the directory. The record goes first: as long as it exists, a restarted engine resumes what was begun.
    pub fn remove(&self) -> Result<()> {
        for name in [PENDING_VOLUMES, DEFINITION] {
            creel_failure::remove_leftover(self.file(name));
        }
        match creel_runtime::remove_state_dir(&self.0) {
            Err(e) if e.kind() != std::io::ErrorKind::NotFound => {
                Err(EngineError::io(format_args!("remove {}", self.0.display()), e))
            }
            _ => Ok(()),
        }
    }

    /// Writes the first definition. It survives the engine, but not yet a power cut.
    pub fn create_definition(&self, definition: &Definition) -> Result<()> {
        let path = self.file(DEFINITION);
        let text = encode(DEFINITION, definition)?;
        fs::File::create_new(&path)
            .and_then(|mut file| std::io::Write::write_all(&mut file, &text))
            .map_err(|e| EngineError::io(format_args!("write {}", path.display()), e))
    }

    /// Syncs the first definition to disk. It is a new file, so one fsync is enough.
    pub fn sync_definition(&self) -> Result<()> {
        let path = self.file(DEFINITION);
        fs::File::open(&path)
            .and_then(|file| file.sync_all())
            .map_err(|e| EngineError::io(format_args!("write {}", path.display()), e))
    }

    /// Replaces the definition and syncs it to disk.
    pub fn save_definition(&self, definition: &Definition) -> Result<()> {
        self.save(DEFINITION, definition)
    }

    /// Writes the state. It survives the engine, but not yet a power cut.
    pub fn save_state(&self, state: &State) -> Result<()> {
        state_file::write(&self.file(STATE), state.version, &encode(STATE, state)?)
    }

    /// Syncs the last written state to disk.
    pub fn sync_state(&self) -> Result<()> {
        state_file::sync(&self.file(STATE))
    }

    fn save(&self, name: &str, value: &impl Serialize) -> Result<()> {
        write_file(&self.0.join(name), &encode(name, value)?, true)
    }

    /// Reads the definition.
    pub fn load_definition(&self) -> Result<Loaded<Definition>> {
        let loaded = read::<Definition>(&self.file(DEFINITION))?;
        if let Loaded::Valid(definition) = &loaded
            && definition.format > FORMAT
        {
            let found = definition.format;
            let text = format!(
                "{} was written by a newer Creel (format {found}; this version supports {FORMAT}): start the newer version",
                self.0.display()
            );
            return Err(EngineError::internal(text));
        }
        Ok(loaded)
    }

    /// Reads the newest intact state.
    pub fn load_state(&self) -> Result<Loaded<State>> {
        let path = self.file(STATE);
        Ok(match state_file::read(&path)? {
            StoredState::Missing => Loaded::Missing,
            StoredState::Corrupt => Loaded::Corrupt(format!("{} is damaged", path.display())),
            StoredState::Version { text, torn } => {
                if torn {
                    tracing::warn!(file = %path.display(), "the last write of the state is damaged; using the one before it");
                }
                parse(&path, &text)
            }
        })
    }
}

fn encode(name: &str, value: &impl Serialize) -> Result<Vec<u8>> {
    serde_json::to_vec(value).map_err(|e| EngineError::internal(format!("encode {name}: {e}")))
}

fn read<T: DeserializeOwned>(path: &Path) -> Result<Loaded<T>> {
    match fs::read(path) {
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => Ok(Loaded::Missing),
        Err(e) => Err(EngineError::io(format_args!("read {}", path.display()), e)),
        // Created, but never written.
        Ok(bytes) if bytes.is_empty() => Ok(Loaded::Missing),
        Ok(bytes) => Ok(parse(path, &bytes)),
    }
}

fn parse<T: DeserializeOwned>(path: &Path, bytes: &[u8]) -> Loaded<T> {
    match serde_json::from_slice(bytes) {
        Ok(value) => Loaded::Valid(value),
        Err(error) => Loaded::Corrupt(format!("{} is damaged: {error}", path.display())),
    }
}

/// The definition in the directory of a removed container, wherever that has been moved; none if it cannot be read.
pub fn removed_definition(dir: &Path) -> Option<Definition> {
    match read(&dir.join(DEFINITION)) {
        Ok(Loaded::Valid(definition)) => Some(definition),
        _ => None,
    }
}
