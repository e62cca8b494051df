//! All containers of the node, found by id, by a prefix of it, or by name.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, RwLock};

use crate::container::Container;
use crate::container::record::Link;
use crate::error::{EngineError, ErrorCode, Result};
use crate::ids;

/// The containers of the node and the names in use.
#[derive(Default)]
pub struct ContainerIndex {
    inner: RwLock<Inner>,
}

#[derive(Default)]
struct Inner {
    by_id: BTreeMap<String, Arc<Container>>,
    names: HashMap<String, String>,
}

impl ContainerIndex {
    /// Reserves `name` for the container `id`. An empty name stands for a random one.
    pub fn reserve(&self, name: &str, id: &str) -> Result<String> {
        let mut inner = self.inner.write().expect("no panic while locked");
        if !name.is_empty() {
            ids::check_name(name)?;
            if let Some(owner) = inner.names.get(name) {
                return Err(name_in_use(name, owner));
            }
            inner.names.insert(name.into(), id.into());
            return Ok(name.into());
        }
        for attempt in 0..100 {
            let name = ids::random_name(attempt);
            if !inner.names.contains_key(&name) {
                inner.names.insert(name.clone(), id.into());
                return Ok(name);
            }
        }
        inner.names.insert(id.into(), id.into());
        Ok(id.into())
    }

    /// Releases a name, if `id` still has it.
    pub fn release(&self, name: &str, id: &str) {
        let mut inner = self.inner.write().expect("no panic while locked");
        if inner.names.get(name).is_some_and(|owner| owner == id) {
            inner.names.remove(name);
        }
    }

    /// Adds a container.
    pub fn insert(&self, container: Arc<Container>) {
        self.inner
            .write()
            .expect("no panic while locked")
            .by_id
            .insert(container.id.clone(), container);
    }

    /// Removes a container and releases its name.
    pub fn remove(&self, id: &str) {
        let mut inner = self.inner.write().expect("no panic while locked");
        if let Some(container) = inner.by_id.remove(id) {
            let name = container.name();
            if inner.names.get(&name).is_some_and(|owner| owner == id) {
                inner.names.remove(&name);
            }
        }
    }

    /// Finds a container by id, by name (a leading slash is allowed), by a unique prefix of its id, or by what another
    /// one that links to it calls it (`web/db`).
    pub fn find(&self, reference: &str) -> Result<Arc<Container>> {
        let missing = || {
            EngineError::new(
                ErrorCode::NoSuchContainer,
                format!("No such container: {reference}"),
            )
        };
        let name = reference.strip_prefix('/').unwrap_or(reference);
        if let Some((linking, alias)) = name.rsplit_once('/') {
            let links = self.find(linking).map_err(|_| missing())?.state().links;
            let link = links.iter().find(|link| link.alias == alias);
            return link.and_then(|link| self.linked(link)).ok_or_else(missing);
        }
        let inner = self.inner.read().expect("no panic while locked");
        if let Some(container) = inner.by_id.get(reference) {
            return Ok(container.clone());
        }
        if let Some(id) = inner.names.get(name) {
            return inner.by_id.get(id).cloned().ok_or_else(missing);
        }
        if reference.is_empty() {
            return Err(missing());
        }
        let mut matching = inner
            .by_id
            .range(reference.to_owned()..)
            .take_while(|(id, _)| id.starts_with(reference));
        let Some((_, first)) = matching.next() else {
            return Err(missing());
        };
        if matching.next().is_some() {
            let text = format!("multiple IDs found with provided prefix: {reference}");
            return Err(EngineError::new(ErrorCode::AmbiguousId, text));
        }
        Ok(first.clone())
    }

    /// The container of a link. One that was removed is replaced by a new one with its name.
    pub fn linked(&self, link: &Link) -> Option<Arc<Container>> {
        let by_id = self.find(&link.container_id);
        by_id.or_else(|_| self.find(&link.name)).ok()
    }

    /// All containers that link to others.
    pub fn linking(&self) -> impl Iterator<Item = Arc<Container>> {
        let all = self.all().into_iter();
        all.filter(|container| !container.definition().spec.links.is_empty())
    }

    /// All containers.
    pub fn all(&self) -> Vec<Arc<Container>> {
        self.inner
            .read()
            .expect("no panic while locked")
            .by_id
            .values()
            .cloned()
            .collect()
    }
}

fn name_in_use(name: &str, owner: &str) -> EngineError {
    EngineError::new(
        ErrorCode::NameInUse,
        format!(
            "Conflict. The container name \"/{name}\" is already in use by container \"{owner}\". You have to remove \
             (or rename) that container to be able to reuse that name."
        ),
    )
}
