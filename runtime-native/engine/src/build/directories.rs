//! Directories that are kept between builds: cache mounts, and contexts as clients sent them.
//!
//! ```text
//! <root>/<id>/record.json    what it is for, and when it was used
//! <root>/<id>/data/          the files
//! ```

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};

use serde::{Deserialize, Serialize};
use tokio::sync::Notify;

use crate::clock::now_nanos;
use crate::error::storage_error;
use crate::error::{EngineError, Result};
use crate::ids::random_hex;
use crate::write_file::write_file;

const RECORD: &str = "record.json";
const DATA: &str = "data";

/// Who may use a directory at the same time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Sharing {
    /// Everybody.
    Shared,
    /// One user; another one gets another directory.
    Private,
    /// One user; another one waits.
    Locked,
}

impl Sharing {
    /// Parses the option `sharing` of a cache mount.
    pub(super) fn parse(text: &str) -> Result<Self> {
        match text {
            "" | "shared" => Ok(Self::Shared),
            "private" => Ok(Self::Private),
            "locked" => Ok(Self::Locked),
            other => Err(EngineError::invalid(format!(
                "invalid sharing {other:?} of a cache mount: use shared, private or locked"
            ))),
        }
    }
}

/// What is recorded of a directory.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct DirectoryRecord {
    /// Who asks for the same key gets the same files.
    pub key: String,
    pub kind: String,
    pub description: String,
    pub created_nanos: i64,
    pub last_used_nanos: i64,
    pub uses: i64,
}

struct Entry {
    record: DirectoryRecord,
    users: usize,
    sharing: Sharing,
    /// The client's summary of a context. It is not stored, because files may be lost in a power failure.
    summary: Option<String>,
}

/// All directories of one kind.
pub(super) struct CacheDirectories {
    root: PathBuf,
    entries: Mutex<BTreeMap<String, Entry>>,
    released: Notify,
}

/// A directory in use, until this is dropped.
pub(super) struct CacheDirectory {
    owner: Arc<CacheDirectories>,
    id: String,
    /// Whether it has just been created.
    pub(super) is_new: bool,
}

impl CacheDirectories {
    /// Opens the directories below `root`. Incomplete ones are deleted.
    pub(super) fn open(root: &Path) -> Result<Self> {
        let failed = |e| EngineError::io(format_args!("prepare {}", root.display()), e);
        fs::create_dir_all(root).map_err(failed)?;
        fs::set_permissions(root, fs::Permissions::from_mode(0o700)).map_err(failed)?;
        let mut entries = BTreeMap::new();
        for entry in fs::read_dir(root).map_err(failed)?.flatten() {
            let record = fs::read(entry.path().join(RECORD)).unwrap_or_default();
            match serde_json::from_slice(&record) {
                Ok(record) if entry.path().join(DATA).is_dir() => {
                    let entry_of = Entry {
                        record,
                        users: 0,
                        sharing: Sharing::Shared,
                        summary: None,
                    };
                    entries.insert(entry.file_name().to_string_lossy().into_owned(), entry_of);
                }
                _ => creel_storage::remove_tree(&entry.path()).map_err(storage_error)?,
            }
        }
        Ok(Self {
            root: root.to_owned(),
            entries: Mutex::new(entries),
            released: Notify::new(),
        })
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Entry>> {
        self.entries.lock().expect("no panic while locked")
    }

    /// The directory for a key, which is created if there is none. Waits for a locked one.
    pub(super) async fn acquire(
        self: &Arc<Self>,
        key: &str,
        sharing: Sharing,
        kind: &str,
        description: &str,
    ) -> Result<CacheDirectory> {
        loop {
            let mut released = std::pin::pin!(self.released.notified());
            released.as_mut().enable();
            if let Some(directory) = self.try_acquire(key, sharing, kind, description)? {
                return Ok(directory);
            }
            released.await;
        }
    }

    fn try_acquire(
        self: &Arc<Self>,
        key: &str,
        sharing: Sharing,
        kind: &str,
        description: &str,
    ) -> Result<Option<CacheDirectory>> {
        let mut entries = self.lock();
        let with_key = |entry: &Entry| entry.record.key == key;
        let free = |entry: &Entry| {
            let both_shared = sharing == Sharing::Shared && entry.sharing == Sharing::Shared;
            entry.users == 0 || both_shared
        };
        let fitting = entries.iter_mut().filter(|(_, e)| with_key(e) && free(e));
        if let Some((id, entry)) = fitting.max_by_key(|(_, entry)| entry.record.last_used_nanos) {
            entry.users += 1;
            entry.sharing = sharing;
            entry.record.uses += 1;
            entry.record.last_used_nanos = now_nanos();
            return Ok(Some(CacheDirectory {
                owner: self.clone(),
                id: id.clone(),
                is_new: false,
            }));
        }
        let is_locked = |entry: &Entry| with_key(entry) && entry.sharing == Sharing::Locked;
        let waits = match sharing {
            Sharing::Locked => entries.values().any(with_key),
            Sharing::Shared => entries.values().any(is_locked),
            Sharing::Private => false,
        };
        if waits {
            return Ok(None);
        }
        let id = random_hex(13)[..25].to_owned();
        let now = now_nanos();
        let record = DirectoryRecord {
            key: key.to_owned(),
            kind: kind.to_owned(),
            description: description.to_owned(),
            created_nanos: now,
            last_used_nanos: now,
            uses: 1,
        };
        let data = self.root.join(&id).join(DATA);
        fs::create_dir_all(&data)
            .map_err(|e| EngineError::io(format_args!("create {}", data.display()), e))?;
        self.save(&id, &record)?;
        let entry = Entry {
            record,
            users: 1,
            sharing,
            summary: None,
        };
        entries.insert(id.clone(), entry);
        Ok(Some(CacheDirectory {
            owner: self.clone(),
            id,
            is_new: true,
        }))
    }

    fn save(&self, id: &str, record: &DirectoryRecord) -> Result<()> {
        let json =
            serde_json::to_vec(record).map_err(|e| EngineError::internal(format!("encode {RECORD}: {e}")))?;
        write_file(&self.root.join(id).join(RECORD), &json, false)
    }

    /// All directories with their ids, records, sizes in bytes, and whether they are in use. Blocks.
    pub(super) fn list(&self) -> Vec<(String, DirectoryRecord, u64, bool)> {
        let entries = self.lock();
        let known: Vec<_> = (entries.iter())
            .map(|(id, entry)| (id.clone(), entry.record.clone(), entry.users > 0))
            .collect();
        drop(entries);
        let with_size = |(id, record, in_use)| {
            let usage = creel_storage::usage(&self.root.join(&id).join(DATA));
            (id, record, usage.map_or(0, |usage| usage.bytes), in_use)
        };
        known.into_iter().map(with_size).collect()
    }

    /// Deletes the directories that were last used before this time, in nanoseconds since 1970. Blocks.
    pub(super) fn remove_unused(&self, since_nanos: i64) -> Result<()> {
        let is_old = |entry: &Entry| entry.users == 0 && entry.record.last_used_nanos < since_nanos;
        let entries = self.lock();
        let old = entries.iter().filter(|(_, entry)| is_old(entry));
        let old: Vec<String> = old.map(|(id, _)| id.clone()).collect();
        drop(entries);
        old.iter().try_for_each(|id| self.remove(id).map(drop))
    }

    /// Deletes a directory, unless it is in use. Returns whether it was deleted. Blocks.
    pub(super) fn remove(&self, id: &str) -> Result<bool> {
        let mut entries = self.lock();
        if entries.get(id).is_none_or(|entry| entry.users > 0) {
            return Ok(false);
        }
        let path = self.root.join(id);
        // Without its record, the next start deletes the rest.
        creel_failure::remove_leftover(path.join(RECORD));
        entries.remove(id);
        drop(entries);
        creel_storage::remove_tree(&path).map_err(storage_error)?;
        Ok(true)
    }
}

impl CacheDirectory {
    /// The directory with the files.
    pub(super) fn path(&self) -> PathBuf {
        self.owner.root.join(&self.id).join(DATA)
    }

    /// Sets the client's summary of the files, and returns the previous one.
    pub(super) fn replace_summary(&self, summary: Option<String>) -> Option<String> {
        std::mem::replace(&mut self.owner.lock().get_mut(&self.id)?.summary, summary)
    }

    /// Deletes the directory, which could not be filled.
    pub(super) fn discard(self) {
        let (owner, id) = (self.owner.clone(), self.id.clone());
        drop(self);
        if let Err(error) = owner.remove(&id) {
            tracing::warn!(%error, "an incomplete directory of a build could not be removed");
        }
    }
}

impl Drop for CacheDirectory {
    fn drop(&mut self) {
        let mut entries = self.owner.lock();
        if let Some(entry) = entries.get_mut(&self.id) {
            entry.users -= 1;
            entry.record.last_used_nanos = now_nanos();
            if let Err(error) = self.owner.save(&self.id, &entry.record) {
                tracing::warn!(%error, "the last use of a build's directory could not be recorded");
            }
        }
        drop(entries);
        self.owner.released.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test]
    async fn cache_directories_honor_shared_private_and_locked_modes() {
        let root = tempfile::tempdir().unwrap();
        let kept = Arc::new(CacheDirectories::open(root.path()).unwrap());
        let take = |key: &'static str, sharing| kept.acquire(key, sharing, "exec.cachemount", "");
        let (one, two) = (
            take("a", Sharing::Shared).await.unwrap(),
            take("a", Sharing::Shared).await.unwrap(),
        );
        assert!(one.is_new && !two.is_new && one.path() == two.path());
        let private = take("a", Sharing::Private).await.unwrap();
        assert!(private.is_new && private.path() != one.path());
        drop((one, two, private));

        let locked = take("b", Sharing::Locked).await.unwrap();
        fs::write(locked.path().join("f"), b"kept").unwrap();
        let mut waiting = Box::pin(take("b", Sharing::Locked));
        let early = tokio::time::timeout(Duration::from_millis(20), &mut waiting).await;
        assert!(early.is_err(), "a locked directory has one user");
        drop(locked);
        let next = waiting.await.unwrap();
        assert_eq!(fs::read(next.path().join("f")).unwrap(), b"kept");

        let id = next.id.clone();
        assert!(!kept.remove(&id).unwrap(), "one in use stays");
        drop(next);
        let reopened = CacheDirectories::open(root.path()).unwrap();
        assert_eq!(reopened.list().len(), 3);
        assert!(kept.remove(&id).unwrap());
        assert_eq!(kept.list().len(), 2);
        let used = take("a", Sharing::Shared).await.unwrap();
        kept.remove_unused(now_nanos()).unwrap();
        assert_eq!(kept.list().len(), 1, "the one in use stays");
        drop(used);
        kept.remove_unused(0).unwrap();
        assert_eq!(kept.list().len(), 1, "it was used recently");
    }
}
