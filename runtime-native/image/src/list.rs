//! `docker images`, `docker image inspect` and `docker history`.

use std::sync::Arc;

use creel_storage::Digest;
use globset::GlobBuilder;

use crate::catalog::ImageCatalog;
use crate::config::ImageConfig;
use crate::error::{ImageError, Result};
use crate::image::Image;
use crate::reference::Reference;
use crate::store::ImageStore;
use crate::time;

/// One line of `docker images`.
#[derive(Debug, Clone)]
pub struct ImageSummary {
    pub id: Digest,
    pub parent: Option<Digest>,
    /// For example `app:1`; with a reference filter, only the matching names.
    pub repo_tags: Vec<String>,
    /// `app@sha256:…`
    pub repo_digests: Vec<String>,
    /// Seconds since 1970.
    pub created: i64,
    /// Bytes of the unpacked layers.
    pub size: u64,
    pub config: Arc<ImageConfig>,
}

/// What `docker image inspect` shows in addition to the configuration.
#[derive(Debug, Clone)]
pub struct ImageDetail {
    pub image: Image,
    pub repo_tags: Vec<String>,
    pub repo_digests: Vec<String>,
    /// RFC 3339; empty if the image does not state it.
    pub created: String,
    /// RFC 3339; when the image was last tagged on this node, empty if never.
    pub last_tagged: String,
}

/// One line of `docker history`, newest first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HistoryLine {
    /// The image's id in the newest entry, `<missing>` in all others.
    pub id: String,
    /// Seconds since 1970.
    pub created: i64,
    pub created_by: String,
    pub comment: String,
    pub size: u64,
    pub tags: Vec<String>,
}

/// The filters of `docker images`. An image must match one value of each kind of filter, but every label.
#[derive(Debug, Clone, Default)]
pub struct ImageFilter {
    /// Patterns as `app`, `app:1.*`, `reg.example/*/app`.
    pub references: Vec<String>,
    pub dangling: Option<bool>,
    /// `name` or `name=value`.
    pub labels: Vec<String>,
    /// Like `labels`; matches images without any of them.
    pub without_labels: Vec<String>,
    /// An image id or name; matches images created before it.
    pub before: Vec<String>,
    /// An image id or name; matches images created after it.
    pub since: Vec<String>,
    /// Seconds since 1970; matches images created before this time.
    pub until: Option<i64>,
}

impl ImageStore {
    /// The matching images, newest first. Without `all`, untagged parents of other images are left out.
    pub fn list(&self, filter: &ImageFilter, all: bool) -> Result<Vec<ImageSummary>> {
        let catalog = self.read_catalog();
        let patterns = filter
            .references
            .iter()
            .map(|p| Pattern::new(p))
            .collect::<Result<Vec<_>>>()?;
        let created_of = |name: &String| catalog.find(name).map(|id| catalog.created(&id));
        let before = filter
            .before
            .iter()
            .map(created_of)
            .collect::<Result<Vec<_>>>()?
            .into_iter()
            .min();
        let since = filter
            .since
            .iter()
            .map(created_of)
            .collect::<Result<Vec<_>>>()?
            .into_iter()
            .max();
        let mut list = Vec::new();
        for (id, record) in catalog.listed() {
            let Some(config) = catalog.configs.get(id) else {
                continue;
            };
            let created = catalog.created(id);
            let in_time = before.is_none_or(|b| created < b)
                && since.is_none_or(|s| created > s)
                && filter.until.is_none_or(|u| created.0 < u);
            let labels = &config.config.labels;
            let has = |label: &String| match label.split_once('=') {
                Some((key, value)) => labels.get(key).is_some_and(|v| v == value),
                None => labels.contains_key(label),
            };
            let labelled = filter.labels.iter().all(has) && !filter.without_labels.iter().any(has);
            let mut references = catalog.references_of(id);
            let dangling = references.is_empty();
            let is_step = dangling && catalog.has_children(id);
            if !patterns.is_empty() {
                references.retain(|reference| patterns.iter().any(|p| p.fits(reference)));
                if references.is_empty() {
                    continue;
                }
            }
            if !in_time
                || !labelled
                || filter
                    .dangling
                    .is_some_and(|wanted| wanted != (dangling && !is_step))
                || (is_step && !all)
            {
                continue;
            }
            let (repo_tags, repo_digests) = split_names(&references);
            list.push(ImageSummary {
                id: id.clone(),
                parent: record.parent.clone(),
                repo_tags,
                repo_digests,
                created: created.0,
                size: record.size,
                config: Arc::clone(config),
            });
        }
        list.sort_by(|a, b| b.created.cmp(&a.created).then_with(|| a.id.cmp(&b.id)));
        Ok(list)
    }

    /// The number of images.
    pub fn count(&self) -> usize {
        self.read_catalog().listed().count()
    }

    /// The details of one image.
    pub fn inspect(&self, name: &str) -> Result<ImageDetail> {
        let catalog = self.read_catalog();
        let id = catalog.find(name)?;
        let image = catalog.image(&id)?;
        let (repo_tags, repo_digests) = split_names(&catalog.references_of(&id));
        Ok(ImageDetail {
            repo_tags,
            repo_digests,
            created: image.config.created.clone().unwrap_or_default(),
            last_tagged: image
                .record
                .tagged_at
                .map(|at| time::format((at, 0)))
                .unwrap_or_default(),
            image,
        })
    }

    /// The history of an image, newest step first.
    pub fn history(&self, name: &str) -> Result<Vec<HistoryLine>> {
        let detail = self.inspect(name)?;
        let image = &detail.image;
        let mut layers = image.layers.iter();
        let mut lines: Vec<HistoryLine> = Vec::new();
        for step in &image.config.history {
            let layer = if step.empty_layer { None } else { layers.next() };
            let size = layer
                .and_then(|chain| self.driver.layer(chain))
                .map_or(0, |layer| layer.size);
            lines.push(HistoryLine {
                id: "<missing>".to_owned(),
                created: step.created.as_deref().and_then(time::parse).map_or(0, |t| t.0),
                created_by: step.created_by.clone().unwrap_or_default(),
                comment: step.comment.clone().unwrap_or_default(),
                size,
                tags: Vec::new(),
            });
        }
        lines.reverse();
        if let Some(newest) = lines.first_mut() {
            newest.id = image.id.to_string();
            newest.tags = detail.repo_tags;
        }
        Ok(lines)
    }
}

impl ImageCatalog {
    /// When the image was created according to its configuration, to the nanosecond.
    fn created(&self, id: &Digest) -> (i64, u32) {
        let created = self.configs.get(id).and_then(|config| config.created.as_deref());
        created.and_then(time::parse).unwrap_or((0, 0))
    }
}

/// The names with a tag, and the names with a digest.
fn split_names(references: &[Reference]) -> (Vec<String>, Vec<String>) {
    let (digests, tags): (Vec<_>, Vec<_>) = references.iter().partition(|r| r.digest().is_some());
    let names = |list: Vec<&Reference>| list.into_iter().map(Reference::familiar).collect();
    (names(tags), names(digests))
}

/// A `reference=` filter: a pattern for the familiar name, with or without its tag.
struct Pattern(globset::GlobMatcher);

impl Pattern {
    fn new(text: &str) -> Result<Self> {
        GlobBuilder::new(text)
            .literal_separator(true)
            .build()
            .map(|glob| Self(glob.compile_matcher()))
            .map_err(|e| ImageError::invalid(format!("invalid reference pattern {text:?}: {}", e.kind())))
    }

    fn fits(&self, reference: &Reference) -> bool {
        self.0.is_match(reference.familiar()) || self.0.is_match(reference.familiar_name())
    }
}
