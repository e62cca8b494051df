//! A blob that one thread downloads into the store while another reads it.

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::FileExt;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};

/// The progress of a download. The writer updates it; a [`Follower`] waits for more data.
#[derive(Default)]
pub(crate) struct Download {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    file: Option<Arc<File>>,
    written: u64,
    end: Option<End>,
}

/// The result of a download.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum End {
    /// The blob is complete and verified.
    Whole,
    /// The download failed.
    Failed,
}

impl Download {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The file with the blob, of which `written` bytes have been downloaded.
    pub(crate) fn begin(&self, file: File, written: u64) {
        let mut state = self.lock();
        state.file = Some(Arc::new(file));
        state.written = written;
        self.changed.notify_all();
    }

    pub(crate) fn grow(&self, written: u64) {
        self.lock().written = written;
        self.changed.notify_all();
    }

    /// Only the first result counts.
    pub(crate) fn end(&self, end: End) {
        self.lock().end.get_or_insert(end);
        self.changed.notify_all();
    }

    pub(crate) fn is_whole(&self) -> bool {
        self.lock().end == Some(End::Whole)
    }

    pub(crate) fn is_failed(&self) -> bool {
        self.lock().end == Some(End::Failed)
    }

    /// Waits until the blob is complete and verified.
    pub(crate) fn wait_for_end(&self) -> io::Result<()> {
        self.wait(u64::MAX).map(drop)
    }

    /// Waits until there are bytes after `offset`. None at the blob's end.
    fn wait(&self, offset: u64) -> io::Result<Option<Arc<File>>> {
        let mut state = self.lock();
        loop {
            match (&state.file, state.end) {
                (_, Some(End::Failed)) => return Err(io::Error::other("the download of the layer failed")),
                (Some(file), _) if state.written > offset => return Ok(Some(Arc::clone(file))),
                (_, Some(End::Whole)) => return Ok(None),
                _ => state = self.changed.wait(state).unwrap_or_else(PoisonError::into_inner),
            }
        }
    }
}

/// Reads a blob while it is downloaded. Reports the end only after the blob was verified.
pub(crate) struct Follower<F> {
    download: Arc<Download>,
    offset: u64,
    report: F,
}

impl<F: FnMut(u64) -> io::Result<()>> Follower<F> {
    /// Calls `report` with the number of bytes read so far; an error from it ends the reading.
    pub(crate) fn new(download: Arc<Download>, report: F) -> Self {
        Self {
            download,
            offset: 0,
            report,
        }
    }
}

impl<F: FnMut(u64) -> io::Result<()>> Read for Follower<F> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if buffer.is_empty() {
            return Ok(0);
        }
        let Some(file) = self.download.wait(self.offset)? else {
            return Ok(0);
        };
        let n = file.read_at(buffer, self.offset)?;
        self.offset += n as u64;
        (self.report)(self.offset)?;
        Ok(n)
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    fn follower_reads_all_bytes_and_gets_eof_only_when_the_download_ends() {
        let mut file = tempfile::tempfile().unwrap();
        let download = Arc::new(Download::default());
        let mut follower = Follower::new(download.clone(), |_| Ok(()));
        let reader = std::thread::spawn(move || {
            let mut all = Vec::new();
            follower.read_to_end(&mut all).map(|_| all)
        });
        download.begin(file.try_clone().unwrap(), 0);
        let mut expected = Vec::new();
        for n in 0..100u32 {
            file.write_all(&n.to_be_bytes()).unwrap();
            expected.extend(n.to_be_bytes());
            download.grow(expected.len() as u64);
        }
        assert!(!reader.is_finished());
        download.end(End::Whole);
        assert_eq!(reader.join().unwrap().unwrap(), expected);
    }

    #[test]
    fn a_follower_of_a_failed_blob_ends_with_an_error() {
        let download = Arc::new(Download::default());
        download.end(End::Failed);
        download.end(End::Whole);
        let mut follower = Follower::new(download, |_| Ok(()));
        assert!(follower.read(&mut [0; 8]).is_err());
    }
}
