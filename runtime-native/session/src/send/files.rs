use std::collections::HashMap;
use std::fs::File;
use std::io::Read;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use creel_confine::Confinement;
use rustix::fs::{Mode, OFlags};
use tokio::sync::mpsc;

use super::CHUNK;
use crate::error::{Result, SessionError};
use crate::proto::filesync::Packet;
use crate::proto::filesync::packet::Type;

/// The directory that is sent.
pub(super) struct Files {
    pub root: OwnedFd,
    /// Listed files that the client has not asked for, by their numbers.
    listed: Mutex<HashMap<u32, PathBuf>>,
}

impl Files {
    pub fn open(directory: &Path) -> Result<Self> {
        let root = rustix::fs::open(directory, creel_storage::READ_DIR, Mode::empty())
            .map_err(|e| SessionError::file("open the directory", directory, e))?;
        Ok(Self {
            root,
            listed: Mutex::default(),
        })
    }

    /// Allows the client to ask for a file.
    pub fn add(&self, id: u32, path: PathBuf) {
        self.listed
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(id, path);
    }

    /// Sends the content of files until the sender of their numbers is dropped.
    pub fn send(
        &self,
        mut wanted: mpsc::UnboundedReceiver<u32>,
        packets: &mpsc::Sender<Packet>,
    ) -> Result<()> {
        while let Some(id) = wanted.blocking_recv() {
            let path = self
                .listed
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .remove(&id);
            let path = path.ok_or_else(|| {
                SessionError::invalid("the build client asked for a file that does not exist")
            })?;
            let sent = self.send_one(id, &path, packets);
            if !sent.map_err(|e| SessionError::file("read", &path, e))? {
                break;
            }
        }
        Ok(())
    }

    /// Returns false if the call has ended.
    fn send_one(&self, id: u32, path: &Path, packets: &mpsc::Sender<Packet>) -> std::io::Result<bool> {
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW;
        let file = File::from(creel_confine::open(
            &self.root,
            path,
            flags,
            Confinement::Beneath,
        )?);
        let mut left = file.metadata()?.len();
        loop {
            // One byte more than expected, so that the end is found by the same call.
            let mut data = Vec::with_capacity(left.saturating_add(1).min(CHUNK as u64) as usize);
            (&file).take(CHUNK as u64).read_to_end(&mut data)?;
            left = left.saturating_sub(data.len() as u64);
            let last = data.is_empty();
            let packet = Packet {
                r#type: Type::Data.into(),
                id,
                data: data.into(),
                ..Packet::default()
            };
            if packets.blocking_send(packet).is_err() {
                return Ok(false);
            }
            if last {
                return Ok(true);
            }
        }
    }
}
