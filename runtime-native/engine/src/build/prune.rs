//! Disk usage of the build cache, and its removal: `docker builder prune`.

use std::collections::{HashMap, HashSet};

use creel_storage::Digest;
use regex::Regex;

use crate::build::Builds;
use crate::error::{EngineError, ErrorCode, Result};
use crate::images::image_error;
use crate::proto::{
    BuildCacheFilter, BuildCacheRecord, BuildDiskUsageReply, BuildDiskUsageRequest, PruneBuildsRequest,
};

/// As long as BuildKit's ids.
const ID_LENGTH: usize = 25;

/// What a record of the build cache stands for.
enum Entry {
    Step(Digest),
    CacheMount,
    Context,
}

/// Which records are wanted.
struct CacheFilter {
    ids: Vec<Regex>,
    wanted: BuildCacheFilter,
}

impl CacheFilter {
    fn new(filter: Option<BuildCacheFilter>) -> Result<Self> {
        let wanted = filter.unwrap_or_default();
        let compile = |id: &String| {
            Regex::new(id)
                .map_err(|_| EngineError::new(ErrorCode::InvalidFilter, format!("invalid filter 'id={id}'")))
        };
        let ids = wanted.ids.iter().map(compile).collect::<Result<_>>()?;
        Ok(Self { ids, wanted })
    }

    fn matches(&self, record: &BuildCacheRecord) -> bool {
        let any = |wanted: &[String], own: &str| wanted.is_empty() || wanted.iter().any(|w| w == own);
        (self.ids.is_empty() || self.ids.iter().any(|id| id.is_match(&record.id)))
            && any(&self.wanted.kinds, &record.kind)
            && any(&self.wanted.descriptions, &record.description)
            && (self.wanted.parents.is_empty()
                || record.parents.iter().any(|p| self.wanted.parents.contains(p)))
            && self.wanted.in_use.is_none_or(|wanted| wanted == record.in_use)
            && self.wanted.shared.is_none_or(|wanted| wanted == record.shared)
            && self
                .wanted
                .unused_since_seconds
                .is_none_or(|since| record.last_used_nanos / 1_000_000_000 < since)
    }
}

/// The bytes that no image shares.
fn own_size(record: &BuildCacheRecord) -> i64 {
    if record.shared { 0 } else { record.size }
}

/// Chooses what to remove, in this order: what nothing else is based on first, then the least recently used. With
/// `keep_bytes`, only as much as necessary. Without `all`, steps that share their layer with an image stay.
fn choose(records: &[BuildCacheRecord], filter: &CacheFilter, all: bool, keep_bytes: i64) -> Vec<usize> {
    let mut children: HashMap<&str, usize> = HashMap::new();
    for parent in records.iter().flat_map(|record| &record.parents) {
        *children.entry(parent).or_default() += 1;
    }
    let mut left: i64 = records.iter().map(own_size).sum();
    let removable =
        |record: &BuildCacheRecord| !record.in_use && (all || !record.shared) && filter.matches(record);
    let mut candidates: HashSet<usize> = (0..records.len())
        .filter(|index| removable(&records[*index]))
        .collect();
    let mut chosen = Vec::new();
    while keep_bytes <= 0 || left > keep_bytes {
        let order = |index: &&usize| {
            let record = &records[**index];
            let is_needed = children.get(record.id.as_str()).is_some_and(|count| *count > 0);
            (is_needed, record.last_used_nanos, **index)
        };
        let Some(next) = candidates.iter().min_by_key(order).copied() else {
            break;
        };
        candidates.remove(&next);
        left -= own_size(&records[next]);
        for parent in &records[next].parents {
            if let Some(count) = children.get_mut(parent.as_str()) {
                *count -= 1;
            }
        }
        chosen.push(next);
    }
    chosen
}

impl Builds {
    /// What the build cache contains. Blocks.
    pub fn disk_usage(&self, request: &BuildDiskUsageRequest) -> Result<BuildDiskUsageReply> {
        let filter = CacheFilter::new(request.filter.clone())?;
        let records = self.cache_records().into_iter().map(|(record, _)| record);
        Ok(reply(records.filter(|record| filter.matches(record)).collect()))
    }

    /// Removes entries of the build cache. Returns them. Blocks.
    pub fn prune(&self, request: &PruneBuildsRequest) -> Result<BuildDiskUsageReply> {
        let filter = CacheFilter::new(request.filter.clone())?;
        let (records, entries): (Vec<_>, Vec<_>) = self.cache_records().into_iter().unzip();
        let chosen = choose(&records, &filter, request.all, request.keep_bytes);
        let steps: Vec<Digest> = chosen
            .iter()
            .filter_map(|index| match &entries[*index] {
                Entry::Step(id) => Some(id.clone()),
                _ => None,
            })
            .collect();
        let removed: HashSet<Digest> = match steps.is_empty() {
            true => HashSet::new(),
            false => {
                let removed = self.images.store().remove_steps(&steps).map_err(image_error)?;
                removed.into_iter().collect()
            }
        };
        let mut gone = Vec::new();
        for index in chosen {
            let record = &records[index];
            // A build may have started to use it meanwhile.
            let is_gone = match &entries[index] {
                Entry::Step(id) => removed.contains(id),
                Entry::CacheMount => self.caches.remove(&record.id)?,
                Entry::Context => self.contexts.remove(&record.id)?,
            };
            if is_gone {
                gone.push(record.clone());
            }
        }
        Ok(reply(gone))
    }

    /// All entries of the build cache, newest last.
    fn cache_records(&self) -> Vec<(BuildCacheRecord, Entry)> {
        let short = |id: &Digest| id.hex()[..ID_LENGTH].to_owned();
        let steps = self.images.store().steps();
        let known: HashSet<Digest> = steps.iter().map(|step| step.id.clone()).collect();
        let mut records: Vec<_> = steps
            .into_iter()
            .map(|cached| {
                let parent = cached.step.parent.filter(|parent| known.contains(parent));
                let record = BuildCacheRecord {
                    id: short(&cached.id),
                    parents: parent.iter().map(short).collect(),
                    kind: match cached.step.kind.as_str() {
                        "" => "regular".into(),
                        kind => kind.to_owned(),
                    },
                    description: cached.step.description,
                    in_use: cached.in_use,
                    shared: cached.shared,
                    size: cached.size as i64,
                    created_nanos: cached.step.created_nanos,
                    last_used_nanos: cached.step.last_used_nanos,
                    uses: cached.step.uses as i64,
                };
                (record, Entry::Step(cached.id))
            })
            .collect();
        for (directories, is_cache) in [(&self.caches, true), (&self.contexts, false)] {
            for (id, directory, size, in_use) in directories.list() {
                let record = BuildCacheRecord {
                    id,
                    kind: directory.kind,
                    description: directory.description,
                    in_use,
                    size: size as i64,
                    created_nanos: directory.created_nanos,
                    last_used_nanos: directory.last_used_nanos,
                    uses: directory.uses,
                    ..BuildCacheRecord::default()
                };
                let entry = if is_cache {
                    Entry::CacheMount
                } else {
                    Entry::Context
                };
                records.push((record, entry));
            }
        }
        records.sort_by_key(|(record, _)| record.created_nanos);
        records
    }
}

fn reply(records: Vec<BuildCacheRecord>) -> BuildDiskUsageReply {
    BuildDiskUsageReply {
        size: records.iter().map(own_size).sum(),
        records,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Records `a` to `e`: `b` is based on `a`, an image shares `c`, a build uses `d`.
    fn records() -> Vec<BuildCacheRecord> {
        let record = |id: &str, last_used_nanos| BuildCacheRecord {
            id: id.into(),
            kind: "regular".into(),
            size: 10,
            last_used_nanos,
            ..BuildCacheRecord::default()
        };
        let mut records = [("a", 1), ("b", 5), ("c", 2), ("d", 3), ("e", 4)].map(|(id, at)| record(id, at));
        records[1].parents = vec!["a".into()];
        records[2].shared = true;
        records[3].in_use = true;
        records.into()
    }

    fn chosen(narrow: fn(&mut BuildCacheFilter), all: bool, keep_bytes: i64) -> String {
        let mut filter = BuildCacheFilter::default();
        narrow(&mut filter);
        let (records, filter) = (records(), CacheFilter::new(Some(filter)).unwrap());
        let chosen = choose(&records, &filter, all, keep_bytes);
        chosen
            .into_iter()
            .map(|index| records[index].id.clone())
            .collect()
    }

    #[test]
    fn prunes_in_lru_order_and_respects_dependencies_and_filters() {
        assert_eq!(chosen(|_| {}, false, 0), "eba");
        assert_eq!(chosen(|_| {}, true, 0), "ceba");
        assert_eq!(chosen(|_| {}, false, 25), "eb");
        assert_eq!(chosen(|_| {}, false, 100), "");
        assert_eq!(chosen(|f| f.ids.push("^b".into()), false, 0), "b");
        assert_eq!(chosen(|f| f.kinds.push("exec.cachemount".into()), true, 0), "");
        assert_eq!(chosen(|f| f.shared = Some(true), true, 0), "c");
        assert_eq!(chosen(|f| f.unused_since_seconds = Some(1), false, 0), "eba");
        assert_eq!(chosen(|f| f.unused_since_seconds = Some(0), false, 0), "");
    }
}
