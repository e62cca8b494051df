//! `docker rmi` and `docker image prune`.

use creel_storage::{Digest, delete_in_background};

use crate::catalog::ImageCatalog;
use crate::error::{ErrorKind, ImageError, Result};
use crate::list::ImageFilter;
use crate::reference::Reference;
use crate::store::ImageStore;

/// The repository whose tags keep the images of deployments for a rollback. The node's agent sets and removes them.
const KEPT: &str = "creel-history";

/// A container that uses an image.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ImageUse {
    pub container: String,
    pub running: bool,
}

/// One step of a removal, in the order it happened.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Removed {
    /// A name was removed.
    Untagged(String),
    /// An image or a layer was deleted; the digest of its configuration or its chain id.
    Deleted(Digest),
}

/// How to remove an image.
#[derive(Debug, Clone, Copy)]
pub struct RemoveOptions {
    /// Also removes an image that a stopped container uses or that has names in several repositories.
    pub force: bool,
    /// Also removes its parents that have no name.
    pub prune_parents: bool,
}

impl Default for RemoveOptions {
    fn default() -> Self {
        Self {
            force: false,
            prune_parents: true,
        }
    }
}

/// What prune removed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Pruned {
    pub removed: Vec<Removed>,
    /// The freed disk space in bytes.
    pub reclaimed: u64,
}

/// Returns which container uses an image, running containers first.
pub type InUse<'a> = &'a dyn Fn(&Digest) -> Option<ImageUse>;

impl ImageStore {
    /// Removes a name, and the image with its last name; given an id, removes the image with all its names.
    /// The files of large layers are deleted in the background.
    pub fn remove(&self, name: &str, options: RemoveOptions, in_use: InUse<'_>) -> Result<Vec<Removed>> {
        let mut removal = Removal::default();
        self.change(|catalog| {
            removal = Removal::default();
            remove_named(catalog, name, options, in_use, &mut removal)
        })?;
        self.finish_removal(removal)
    }

    /// Removes all images without a name, or with `all` those that no container uses, if they match the filter.
    /// The images of a stack's history stay.
    pub fn prune(&self, filter: &ImageFilter, all: bool, in_use: InUse<'_>) -> Result<Pruned> {
        let mut filter = filter.clone();
        if !all {
            filter.dangling = Some(true);
        }
        let before = self.disk_size()?;
        let mut removed = Vec::new();
        for image in self.list(&filter, false)? {
            if in_use(&image.id).is_some() || self.is_kept(&image.id) {
                continue;
            }
            let names = match image.repo_tags.is_empty() && image.repo_digests.is_empty() {
                true => vec![image.id.to_string()],
                false => image.repo_tags.into_iter().chain(image.repo_digests).collect(),
            };
            for name in names {
                match self.remove(&name, RemoveOptions::default(), in_use) {
                    Ok(steps) => removed.extend(steps),
                    // A container or another name was added meanwhile.
                    Err(error) if matches!(error.kind(), ErrorKind::Conflict | ErrorKind::NotFound) => {}
                    Err(error) => return Err(error),
                }
            }
        }
        // Also deletes content kept for another attempt, and layers whose last container was removed.
        self.sweep()?;
        Ok(Pruned {
            removed,
            reclaimed: before.saturating_sub(self.disk_size()?),
        })
    }

    /// Whether a stack's history needs the image.
    pub(crate) fn is_kept(&self, id: &Digest) -> bool {
        let names = self.read_catalog().references_of(id);
        names
            .iter()
            .any(|name| name.tag().is_some() && name.familiar_name() == KEPT)
    }

    /// Removes an image with all its names, unless a container uses it or another image is based on it.
    pub(crate) fn remove_unused(&self, id: &Digest, in_use: InUse<'_>) -> Result<Vec<Removed>> {
        let needed = |catalog: &ImageCatalog| in_use(id).is_some() || catalog.has_children(id);
        if needed(&self.read_catalog()) {
            return Ok(Vec::new());
        }
        let mut removal = Removal::default();
        self.change(|catalog| match needed(catalog) {
            true => Ok(()),
            false => {
                untag_all(catalog, id, &mut removal);
                delete(catalog, id, false, true, true, in_use, &mut removal)
            }
        })?;
        self.finish_removal(removal)
    }

    fn finish_removal(&self, removal: Removal) -> Result<Vec<Removed>> {
        let mut removed = removal.steps;
        let (deleted, large) = self.discard(removal.blobs, removal.layers)?;
        if !large.is_empty() {
            delete_in_background(large);
        }
        removed.extend(deleted.into_iter().map(Removed::Deleted));
        Ok(removed)
    }
}

/// What a removal has deleted from the metadata so far.
#[derive(Default)]
struct Removal {
    steps: Vec<Removed>,
    blobs: Vec<Digest>,
    layers: Vec<(usize, Digest)>,
}

fn remove_named(
    catalog: &mut ImageCatalog,
    name: &str,
    options: RemoveOptions,
    in_use: InUse<'_>,
    removal: &mut Removal,
) -> Result<()> {
    let id = catalog.find(name)?;
    let references = catalog.references_of(&id);
    let asked = Reference::parse(name).map(Reference::with_default_tag);
    let is_name = asked.as_ref().is_ok_and(|asked| references.contains(asked));
    let by_id = !is_name
        && (name.parse::<Digest>().is_ok() || id.hex().starts_with(name) || id.as_str().starts_with(name));
    if by_id {
        if is_single(&references) {
            check(catalog, &id, options.force, true, in_use)?;
            untag_all(catalog, &id, removal);
        }
        return delete(
            catalog,
            &id,
            options.force,
            options.prune_parents,
            false,
            in_use,
            removal,
        );
    }
    if !options.force
        && is_single(&references)
        && let Some(user) = in_use(&id)
    {
        let text = format!(
            "conflict: unable to remove repository reference \"{name}\" (must force) - container {} is using its \
             referenced image {}",
            short(&user.container),
            id.short()
        );
        return Err(ImageError::new(ErrorKind::Conflict, text));
    }
    let asked = asked?;
    // A digest also finds an image through names that do not contain it.
    let same = || references.iter().find(|r| r.same_repository(&asked));
    let exact = references.iter().find(|r| **r == asked).or_else(same);
    let Some(reference) = exact.cloned() else {
        return Err(ImageError::no_such_image(name));
    };
    untag(catalog, &reference, removal);
    let rest = catalog.references_of(&id);
    let tag_left = rest
        .iter()
        .any(|r| r.digest().is_none() && r.same_repository(&reference));
    if reference.digest().is_none() && !tag_left {
        // Names by digest are removed with the last tag of the same repository.
        for other in rest.iter().filter(|r| r.same_repository(&reference)) {
            untag(catalog, other, removal);
        }
    }
    if !catalog.references_of(&id).is_empty() {
        return Ok(());
    }
    delete(
        catalog,
        &id,
        options.force,
        options.prune_parents,
        true,
        in_use,
        removal,
    )
}

/// Deletes an image from the metadata. With `quiet`, an image that is still needed is kept without an error.
fn delete(
    catalog: &mut ImageCatalog,
    id: &Digest,
    force: bool,
    prune: bool,
    quiet: bool,
    in_use: InUse<'_>,
    removal: &mut Removal,
) -> Result<()> {
    if let Err(error) = check(catalog, id, force, false, in_use) {
        let dangling = catalog.references_of(id).is_empty() && !catalog.has_children(id);
        if quiet && (!dangling || in_use(id).is_some()) {
            return Ok(());
        }
        return Err(error);
    }
    untag_all(catalog, id, removal);
    let Some((record, config)) = catalog.remove(id) else {
        return Ok(());
    };
    removal.blobs.extend(record.blobs(id).cloned());
    if let Some(config) = config {
        removal.layers.extend(config.chain_ids().into_iter().enumerate());
    }
    removal.steps.push(Removed::Deleted(id.clone()));
    match record.parent {
        Some(parent) if prune && catalog.metadata.images.contains_key(&parent) => {
            delete(catalog, &parent, false, true, true, in_use, removal)
        }
        _ => Ok(()),
    }
}

/// Returns why an image must be kept. Names count as a reason unless `names_go` or `force` is set.
fn check(catalog: &ImageCatalog, id: &Digest, force: bool, names_go: bool, in_use: InUse<'_>) -> Result<()> {
    let conflict = |hard: bool, why: String| {
        let how = if hard {
            "cannot be forced"
        } else {
            "must be forced"
        };
        let text = format!("conflict: unable to delete {} ({how}) - {why}", id.short());
        Err(ImageError::new(ErrorKind::Conflict, text))
    };
    if catalog.has_children(id) {
        return conflict(true, "image has dependent child images".to_owned());
    }
    match in_use(id) {
        Some(user) if user.running => {
            return conflict(
                true,
                format!(
                    "image is being used by running container {}",
                    short(&user.container)
                ),
            );
        }
        Some(user) if !force => {
            return conflict(
                false,
                format!(
                    "image is being used by stopped container {}",
                    short(&user.container)
                ),
            );
        }
        _ => {}
    }
    if !force && !names_go && !catalog.references_of(id).is_empty() {
        return conflict(false, "image is referenced in multiple repositories".to_owned());
    }
    Ok(())
}

fn untag(catalog: &mut ImageCatalog, reference: &Reference, removal: &mut Removal) {
    if catalog.remove_reference(reference) {
        removal.steps.push(Removed::Untagged(reference.familiar()));
    }
}

fn untag_all(catalog: &mut ImageCatalog, id: &Digest, removal: &mut Removal) {
    for reference in catalog.references_of(id) {
        untag(catalog, &reference, removal);
    }
}

/// Whether the names belong to one repository: at most one tag, and any number of digests.
fn is_single(references: &[Reference]) -> bool {
    let Some(first) = references.first() else {
        return true;
    };
    references.iter().filter(|r| r.digest().is_none()).count() <= 1
        && references.iter().all(|r| r.same_repository(first))
}

fn short(container: &str) -> &str {
    container.get(..12).unwrap_or(container)
}
