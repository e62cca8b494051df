//! raft-engine panics if a sync fails, and syncs again in its destructors. A second panic would abort the whole process, so this file
//! system skips syncs while the thread unwinds. Nothing is acknowledged from then on.

use std::io::Result;
use std::path::Path;
use std::sync::Arc;

use raft_engine::env::{DefaultFileSystem as Inner, FileSystem, Handle, Permission};

pub struct LogFiles;

pub struct LogFile(Arc<<Inner as FileSystem>::Handle>);

impl Handle for LogFile {
    fn truncate(&self, offset: usize) -> Result<()> {
        Handle::truncate(&*self.0, offset)
    }

    fn file_size(&self) -> Result<usize> {
        self.0.file_size()
    }

    fn sync(&self) -> Result<()> {
        if std::thread::panicking() {
            Ok(())
        } else {
            self.0.sync()
        }
    }
}

impl FileSystem for LogFiles {
    type Handle = LogFile;
    type Reader = <Inner as FileSystem>::Reader;
    type Writer = <Inner as FileSystem>::Writer;

    fn create<P: AsRef<Path>>(&self, path: P) -> Result<LogFile> {
        Ok(LogFile(Arc::new(Inner.create(path)?)))
    }

    fn open<P: AsRef<Path>>(&self, path: P, permission: Permission) -> Result<LogFile> {
        Ok(LogFile(Arc::new(Inner.open(path, permission)?)))
    }

    fn delete<P: AsRef<Path>>(&self, path: P) -> Result<()> {
        Inner.delete(path)
    }

    fn rename<P: AsRef<Path>>(&self, from: P, to: P) -> Result<()> {
        Inner.rename(from, to)
    }

    fn new_reader(&self, file: Arc<LogFile>) -> Result<Self::Reader> {
        Inner.new_reader(file.0.clone())
    }

    fn new_writer(&self, file: Arc<LogFile>) -> Result<Self::Writer> {
        Inner.new_writer(file.0.clone())
    }
}
