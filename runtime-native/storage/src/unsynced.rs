//! Syncs layers to disk in the background, so that pulls need not wait for the disk. Until then, a layer's record
//! contains the id of the boot in which it was unpacked. After a power failure, the layer may be incomplete: the next
//! start removes it, and it is unpacked again from its blob.

use std::path::PathBuf;
use std::sync::OnceLock;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread;
use std::time::{Duration, Instant};

use rustix::fs::{Mode, OFlags};

use crate::error::{Result, StorageError};

/// The delay after the last new layer, so that syncing does not slow down operations that users wait for.
const QUIET: Duration = Duration::from_secs(5);
/// The maximum delay of a layer.
const MAX_DELAY: Duration = Duration::from_secs(30);

/// The id of the kernel's current boot; empty if unavailable.
pub fn boot_id() -> &'static str {
    static ID: OnceLock<String> = OnceLock::new();
    ID.get_or_init(|| {
        let id = std::fs::read_to_string("/proc/sys/kernel/random/boot_id");
        id.unwrap_or_default().trim().to_owned()
    })
}

/// Syncs layers to disk in the background, and calls back for each.
pub(crate) struct Unsynced<T> {
    layers: Sender<T>,
}

impl<T: Send + 'static> Unsynced<T> {
    /// Starts the thread for the file system of `root`. It calls `synced` for each synced layer.
    pub(crate) fn start(root: PathBuf, synced: fn(T)) -> Result<Self> {
        let (layers, receiver) = mpsc::channel();
        thread::Builder::new()
            .name("sync-layers".to_owned())
            .spawn(move || run(&root, &receiver, synced))
            .map_err(|e| StorageError::io("start a thread", e))?;
        Ok(Self { layers })
    }

    /// Schedules a layer to be synced.
    pub(crate) fn add(&self, layer: T) {
        // The thread only ends after this sender is dropped.
        let _ = self.layers.send(layer);
    }
}

fn run<T>(root: &std::path::Path, receiver: &Receiver<T>, synced: fn(T)) {
    while let Ok(first) = receiver.recv() {
        let mut layers = vec![first];
        let latest = Instant::now() + MAX_DELAY;
        let is_last = loop {
            let wait = QUIET.min(latest.saturating_duration_since(Instant::now()));
            match receiver.recv_timeout(wait) {
                Ok(layer) => layers.push(layer),
                Err(RecvTimeoutError::Timeout) => break false,
                Err(RecvTimeoutError::Disconnected) => break true,
            }
        };
        let done = rustix::fs::open(
            root,
            OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC,
            Mode::empty(),
        )
        .and_then(rustix::fs::syncfs);
        match done {
            Ok(()) => layers.into_iter().for_each(synced),
            // The data root may have been removed.
            Err(rustix::io::Errno::NOENT) => {}
            Err(error) => {
                tracing::error!(%error, "cannot sync layers to disk; they will be unpacked again after the next boot");
            }
        }
        if is_last {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::digest::Digest;

    #[test]
    fn unsynced_layer_from_a_previous_boot_is_removed() {
        let base = tempfile::tempdir().unwrap();
        let open = || crate::open(Some("vfs"), base.path()).unwrap();
        let chains = [Digest::of(b"1"), Digest::of(b"2")];
        let archive = [0u8; 1024];
        let store = open();
        for chain in &chains {
            store.apply_layer(chain, None, &mut &archive[..]).unwrap();
        }
        let folder = |chain: &Digest| base.path().join("vfs/layers").join(chain.hex());
        let read = |chain: &Digest| std::fs::read_to_string(folder(chain).join("record.json")).unwrap();
        let records = chains.each_ref().map(read);
        assert!(records.iter().all(|record| record.contains(boot_id())));
        // The store's last sync rewrites the records, so it has to be over before the test writes them.
        drop(store);
        let started = Instant::now();
        while chains.iter().any(|chain| read(chain).contains(boot_id())) {
            assert!(started.elapsed() < 10 * MAX_DELAY);
            thread::sleep(Duration::from_millis(5));
        }
        let directory = folder(&chains[0]);
        let other = records[0].replace(boot_id(), "another boot");
        std::fs::write(directory.join("record.json"), other).unwrap();
        std::fs::write(folder(&chains[1]).join("record.json"), &records[1]).unwrap();
        let store = open();
        assert!(store.layer(&chains[0]).is_none() && !directory.exists());
        assert!(store.layer(&chains[1]).is_some(), "a layer of this boot stays");
        store.apply_layer(&chains[0], None, &mut &archive[..]).unwrap();
    }

    #[test]
    fn callback_runs_for_every_layer() {
        static DONE: std::sync::Mutex<Vec<u32>> = std::sync::Mutex::new(Vec::new());
        let base = tempfile::tempdir().unwrap();
        let unsynced = Unsynced::start(base.path().to_owned(), |n| DONE.lock().unwrap().push(n)).unwrap();
        unsynced.add(1);
        unsynced.add(2);
        drop(unsynced);
        let started = Instant::now();
        while *DONE.lock().unwrap() != [1, 2] {
            assert!(started.elapsed() < 10 * MAX_DELAY);
            thread::sleep(Duration::from_millis(5));
        }
    }
}
