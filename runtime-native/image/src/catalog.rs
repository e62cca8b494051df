//! An index of the images in memory: metadata, configurations and names, and how a name or id is resolved.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use creel_storage::Digest;

use crate::config::ImageConfig;
use crate::error::{ErrorKind, ImageError, Result};
use crate::image::Image;
use crate::manifest;
use crate::metadata::{Changes, ImageRecord, Metadata};
use crate::reference::Reference;

/// An image's record, and its configuration unless that is damaged.
type Entry = (ImageRecord, Option<Arc<ImageConfig>>);

/// What an image or a name was before a change.
enum Undo {
    Image(Digest, Option<Box<Entry>>),
    Name(String, Option<Digest>),
}

/// The cost of a lookup or a change does not depend on the number of images.
#[derive(Default)]
pub(crate) struct ImageCatalog {
    /// Changed only by the methods of the catalog, which keep the indexes.
    pub metadata: Metadata,
    /// Images with a damaged configuration have no entry.
    pub configs: HashMap<Digest, Arc<ImageConfig>>,
    /// Images by the digests of their manifests and of the indexes that reference these, newest last.
    manifests: HashMap<Digest, Vec<Digest>>,
    /// The names of each image that has some, by their full text.
    names: HashMap<Digest, BTreeMap<String, Reference>>,
    /// How many images have this parent.
    children: HashMap<Digest, usize>,
    /// How often images reference a blob, or a layer by its chain id.
    needed: HashMap<Digest, usize>,
    unsaved_images: BTreeSet<Digest>,
    unsaved_names: BTreeSet<String>,
    /// Present during [`Self::transaction`].
    undo: Option<Vec<Undo>>,
}

impl ImageCatalog {
    pub(crate) fn new(metadata: Metadata, mut configs: HashMap<Digest, Arc<ImageConfig>>) -> Self {
        let mut catalog = Self::default();
        for (id, record) in metadata.images {
            catalog.put_image(&id, Some((record, configs.remove(&id))));
        }
        for (name, id) in metadata.references {
            catalog.put_name(name, Some(id));
        }
        catalog.mark_saved();
        catalog
    }

    /// Runs `work`, and takes back its changes if it fails.
    pub(crate) fn transaction<T>(&mut self, work: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.undo = Some(Vec::new());
        let result = work(self);
        let steps = self.undo.take().filter(|_| result.is_err());
        for step in steps.into_iter().flatten().rev() {
            match step {
                Undo::Image(id, entry) => drop(self.put_image(&id, entry.map(|entry| *entry))),
                Undo::Name(name, id) => drop(self.put_name(name, id)),
            }
        }
        result
    }

    /// What has changed since [`Self::mark_saved`].
    pub(crate) fn unsaved(&self) -> Changes {
        let Metadata {
            images, references, ..
        } = &self.metadata;
        Changes {
            images: (self.unsaved_images.iter())
                .map(|id| (id.clone(), images.get(id).cloned()))
                .collect(),
            references: (self.unsaved_names.iter())
                .map(|name| (name.clone(), references.get(name).cloned()))
                .collect(),
        }
    }

    pub(crate) fn mark_saved(&mut self) {
        self.unsaved_images.clear();
        self.unsaved_names.clear();
    }

    /// An image by its id. A damaged image is an error.
    pub(crate) fn image(&self, id: &Digest) -> Result<Image> {
        let record = self.metadata.images.get(id);
        let record = record.ok_or_else(|| ImageError::no_such_image(id.as_str()))?;
        let config = self
            .configs
            .get(id)
            .ok_or_else(|| ImageError::damaged(id, "its configuration is damaged"))?;
        Ok(Image {
            id: id.clone(),
            layers: config.chain_ids(),
            config: Arc::clone(config),
            record: record.clone(),
        })
    }

    /// Resolves a reference, an id or a prefix of an id to an image id.
    pub(crate) fn find(&self, name: &str) -> Result<Digest> {
        if let Ok(id) = name.parse::<Digest>() {
            return self.by_digest(&id).ok_or_else(|| ImageError::no_such_image(name));
        }
        let by_name = match Reference::parse(name) {
            Ok(reference) => self.by_reference(&reference.with_default_tag()),
            Err(error) if !is_id_prefix(name) => return Err(error),
            Err(_) => None,
        };
        if let Some(id) = by_name {
            return Ok(id);
        }
        let prefix = name.strip_prefix("sha256:").unwrap_or(name);
        if is_id_prefix(name) {
            let lowest = Digest::from_hex(&format!("{prefix:0<64}"))?;
            let mut found = (self.metadata.images.range(lowest..))
                .take_while(|(id, _)| id.hex().starts_with(prefix))
                .filter(|(_, record)| record.step.is_none());
            if let Some((id, _)) = found.next() {
                if found.next().is_some() {
                    let text = format!("No such image: {name}: several images have an id with this prefix");
                    return Err(ImageError::new(ErrorKind::NotFound, text));
                }
                return Ok(id.clone());
            }
        }
        // Like Docker, error messages show the default tag for a name without one.
        let shown = match Reference::parse(name) {
            Ok(reference) => reference.with_default_tag().familiar(),
            Err(_) => name.to_owned(),
        };
        Err(ImageError::no_such_image(&shown))
    }

    /// All images except the results of build steps.
    pub(crate) fn listed(&self) -> impl Iterator<Item = (&Digest, &ImageRecord)> {
        let images = self.metadata.images.iter();
        images.filter(|(_, record)| record.step.is_none())
    }

    fn by_reference(&self, reference: &Reference) -> Option<Digest> {
        if let Some(id) = self.metadata.references.get(&reference.to_string()) {
            return Some(id.clone());
        }
        // A digest identifies the image on its own, whatever name and tag precede it.
        let wanted = reference.digest()?;
        self.by_digest(wanted).or_else(|| {
            let mut references = self.metadata.references.iter();
            let found = references.find(|(name, _)| name.ends_with(wanted.as_str()));
            found.map(|(_, id)| id.clone())
        })
    }

    /// The image with this id, or with a manifest or index that has this digest.
    fn by_digest(&self, digest: &Digest) -> Option<Digest> {
        if let Some(record) = self.metadata.images.get(digest) {
            return record.step.is_none().then(|| digest.clone());
        }
        self.manifests.get(digest)?.last().cloned()
    }

    /// All references with the ids of their images.
    pub(crate) fn references(&self) -> impl Iterator<Item = (Reference, &Digest)> {
        self.metadata
            .references
            .iter()
            .filter_map(|(name, id)| Some((Reference::parse(name).ok()?, id)))
    }

    /// The references to one image.
    pub(crate) fn references_of(&self, id: &Digest) -> Vec<Reference> {
        let names = self.names.get(id).into_iter().flat_map(BTreeMap::values);
        names.cloned().collect()
    }

    pub(crate) fn has_children(&self, id: &Digest) -> bool {
        self.children.contains_key(id)
    }

    /// Adds a name to an image. Returns the image that had the name before, if it was another one.
    pub(crate) fn set_reference(&mut self, reference: &Reference, id: &Digest) -> Option<Digest> {
        if let Some(record) = self.touch(id) {
            record.tagged_at = Some(crate::time::now().0);
        }
        let before = self.put_name(reference.to_string(), Some(id.clone()));
        before.filter(|before| before != id)
    }

    /// Removes a name. Returns whether an image had it.
    pub(crate) fn remove_reference(&mut self, reference: &Reference) -> bool {
        self.put_name(reference.to_string(), None).is_some()
    }

    /// An image's record, to change its times and counts and nothing else. Such changes are never taken back.
    pub(crate) fn touch(&mut self, id: &Digest) -> Option<&mut ImageRecord> {
        let record = self.metadata.images.get_mut(id)?;
        self.unsaved_images.insert(id.clone());
        Some(record)
    }

    pub(crate) fn insert(&mut self, id: &Digest, config: ImageConfig, record: ImageRecord) {
        let mut record = record.with_oci_layers().unwrap_or(record);
        if let Some(mut known) = self.metadata.images.get(id).cloned() {
            known.update(id, record);
            record = known;
        }
        self.put_image(id, Some((record, Some(Arc::new(config)))));
    }

    /// Removes an image. Its names must have been removed.
    pub(crate) fn remove(&mut self, id: &Digest) -> Option<Entry> {
        self.put_image(id, None)
    }

    /// Sets or removes an image. Returns what it was.
    fn put_image(&mut self, id: &Digest, entry: Option<Entry>) -> Option<Entry> {
        let before = self.metadata.images.remove(id);
        let before = before.map(|record| (record, self.configs.remove(id)));
        if let Some(before) = &before {
            self.index(id, before, false);
        }
        if let Some(entry) = entry {
            self.index(id, &entry, true);
            self.metadata.images.insert(id.clone(), entry.0);
            self.configs.extend(entry.1.map(|config| (id.clone(), config)));
        }
        self.unsaved_images.insert(id.clone());
        if let Some(undo) = &mut self.undo {
            undo.push(Undo::Image(id.clone(), before.clone().map(Box::new)));
        }
        before
    }

    /// Sets or removes a name. Returns the image that had it.
    fn put_name(&mut self, name: String, id: Option<Digest>) -> Option<Digest> {
        let before = self.metadata.references.remove(&name);
        if let Some(before) = &before
            && let Some(names) = self.names.get_mut(before)
        {
            names.remove(&name);
            if names.is_empty() {
                self.names.remove(before);
            }
        }
        if let Some(id) = id {
            if let Ok(reference) = Reference::parse(&name) {
                let names = self.names.entry(id.clone()).or_default();
                names.insert(name.clone(), reference);
            }
            self.metadata.references.insert(name.clone(), id);
        }
        if let Some(undo) = &mut self.undo {
            undo.push(Undo::Name(name.clone(), before.clone()));
        }
        self.unsaved_names.insert(name);
        before
    }

    /// Adds an image to the indexes, or takes it out.
    fn index(&mut self, id: &Digest, (record, config): &Entry, add: bool) {
        let layers = config.iter().flat_map(|config| config.chain_ids());
        for digest in record.blobs(id).cloned().chain(layers) {
            count(&mut self.needed, digest, add);
        }
        if let Some(parent) = &record.parent {
            count(&mut self.children, parent.clone(), add);
        }
        if record.step.is_some() {
            return;
        }
        for digest in manifest::digests(id, record) {
            let images = self.manifests.entry(digest.clone()).or_default();
            images.retain(|other| other != id);
            if add {
                images.push(id.clone());
            } else if images.is_empty() {
                self.manifests.remove(&digest);
            }
        }
    }

    /// Whether [`Self::needs`] knows the layers of all images. The layers of a damaged configuration are unknown.
    pub(crate) fn all_layers_known(&self) -> bool {
        self.configs.len() == self.metadata.images.len()
    }

    /// Whether an image references this blob, or the layer with this chain id.
    pub(crate) fn needs(&self, digest: &Digest) -> bool {
        self.needed.contains_key(digest)
    }
}

/// Counts up or down. What reaches zero is removed.
fn count(counts: &mut HashMap<Digest, usize>, digest: Digest, up: bool) {
    if up {
        *counts.entry(digest).or_default() += 1;
    } else if let Some(count @ 2..) = counts.remove(&digest) {
        counts.insert(digest, count - 1);
    }
}

fn is_id_prefix(name: &str) -> bool {
    let hex = name.strip_prefix("sha256:").unwrap_or(name);
    !hex.is_empty()
        && hex.len() <= 64
        && hex
            .bytes()
            .all(|b| b.is_ascii_digit() || (b'a'..=b'f').contains(&b))
}
