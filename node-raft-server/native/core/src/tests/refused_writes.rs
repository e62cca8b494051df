//! Refuses each of the log's writes in turn, and opens what a crash would leave.

use std::fs;
use std::io::{self, Seek, SeekFrom, Write};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use raft::eraftpb::Entry;
use raft_engine::env::{DefaultFileSystem as Real, FileSystem, Handle, Permission, WriteExt};

use crate::cipher::Cipher;
use crate::disk::{Batch, Disk};
use crate::engine_disk::EngineDisk;
use crate::error::{Code, Result};
use crate::testing::TempDir;

const FILE_BYTES: u64 = 2048;

/// A file system that has no space for the changes with these numbers. It never syncs, which is faster.
#[derive(Clone, Default)]
struct Faults {
    refused: Range<usize>,
    changes: Arc<AtomicUsize>,
}

struct File(Arc<<Real as FileSystem>::Handle>);
struct Writer(<Real as FileSystem>::Writer, Faults);

impl Faults {
    fn change(&self) -> io::Result<()> {
        match self
            .refused
            .contains(&self.changes.fetch_add(1, Ordering::Relaxed))
        {
            // raft-engine recognizes the error by this word.
            true => Err(io::Error::new(io::ErrorKind::StorageFull, "nospace")),
            false => Ok(()),
        }
    }

    fn count(&self) -> usize {
        self.changes.load(Ordering::Relaxed)
    }
}

impl FileSystem for Faults {
    type Handle = File;
    type Reader = <Real as FileSystem>::Reader;
    type Writer = Writer;

    fn create<P: AsRef<Path>>(&self, path: P) -> io::Result<File> {
        self.change()?;
        Ok(File(Arc::new(Real.create(path)?)))
    }
    fn open<P: AsRef<Path>>(&self, path: P, permission: Permission) -> io::Result<File> {
        Ok(File(Arc::new(Real.open(path, permission)?)))
    }
    fn delete<P: AsRef<Path>>(&self, path: P) -> io::Result<()> {
        self.change().and_then(|()| Real.delete(path))
    }
    fn rename<P: AsRef<Path>>(&self, from: P, to: P) -> io::Result<()> {
        self.change().and_then(|()| Real.rename(from, to))
    }
    fn new_reader(&self, file: Arc<File>) -> io::Result<Self::Reader> {
        Real.new_reader(file.0.clone())
    }
    fn new_writer(&self, file: Arc<File>) -> io::Result<Writer> {
        Ok(Writer(Real.new_writer(file.0.clone())?, self.clone()))
    }
}

impl Handle for File {
    fn truncate(&self, offset: usize) -> io::Result<()> {
        Handle::truncate(&*self.0, offset)
    }
    fn file_size(&self) -> io::Result<usize> {
        self.0.file_size()
    }
    fn sync(&self) -> io::Result<()> {
        Ok(())
    }
}

impl Write for Writer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if let Err(full) = self.1.change() {
            // Whole sectors of it may fit.
            self.0.write_all(&bytes[..bytes.len() / 512 * 512])?;
            return Err(full);
        }
        self.0.write(bytes)
    }
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Seek for Writer {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.0.seek(to)
    }
}

impl WriteExt for Writer {
    fn truncate(&mut self, offset: usize) -> io::Result<()> {
        self.1.change().and_then(|()| self.0.truncate(offset))
    }
    fn allocate(&mut self, offset: usize, size: usize) -> io::Result<()> {
        self.1.change().and_then(|()| self.0.allocate(offset, size))
    }
}

fn open(faults: &Faults, dir: &TempDir) -> Result<EngineDisk<Faults>> {
    let cipher = Arc::new(Cipher::new(None));
    EngineDisk::open_on(faults.clone(), FILE_BYTES, dir.path(), cipher, 0)
}

/// Appends an entry, and keeps only the last three.
fn append(disk: &impl Disk, index: u64) -> Result<()> {
    let entry = Entry {
        index,
        data: vec![index as u8; 700].into(),
        ..Entry::default()
    };
    let batch = Batch {
        drop_before: Some(index.saturating_sub(2)),
        entries: &[entry],
        values: if index == 1 {
            vec![(&b"first"[..], vec![1])]
        } else {
            Vec::new()
        },
    };
    disk.write(batch, true)
}

/// The files as a crash would leave them now.
fn copy_of(dir: &TempDir) -> TempDir {
    let copy = TempDir::new();
    let log = copy.path().join("log");
    fs::create_dir(&log).unwrap();
    for file in fs::read_dir(dir.path().join("log")).unwrap().flatten() {
        fs::copy(file.path(), log.join(file.file_name())).unwrap();
    }
    copy
}

fn assert_opens_with(dir: &TempDir, last: u64, case: &str) {
    // raft-engine caches a block for each thread, whatever its log.
    let check = || {
        let disk = open(&Faults::default(), dir).unwrap_or_else(|error| panic!("{case}: {error}"));
        assert_eq!(disk.bounds().map_or(0, |(_, last)| last), last, "{case}");
        assert_eq!(disk.value(b"first").is_some(), last > 0, "{case}");
        for index in last.saturating_sub(2).max(1)..=last {
            assert_eq!(
                disk.entry(index).unwrap().unwrap().data,
                vec![index as u8; 700],
                "{case}"
            );
        }
        append(&disk, last + 1).unwrap();
    };
    std::thread::scope(|scope| drop(scope.spawn(check)));
}

/// Writes and purges through the faults. Returns how many changes were asked for.
fn run(refused: Range<usize>) -> usize {
    let case = format!("changes {refused:?} were refused");
    let faults = Faults {
        refused,
        ..Faults::default()
    };
    let dir = TempDir::new();
    let disk = loop {
        match open(&faults, &dir) {
            Ok(disk) => break disk,
            Err(error) => assert_eq!(error.code, Code::DiskFull, "{case}: {error}"),
        }
    };
    let mut last = 0;
    let mut was_checked = false;
    while last < 14 {
        let is_repaired = faults.count() >= faults.refused.end;
        match append(&disk, last + 1) {
            Ok(()) => last += 1,
            Err(error) => assert_eq!(error.code, Code::DiskFull, "{case}: {error}"),
        }
        disk.purge();
        if faults.count() > faults.refused.start && !was_checked {
            assert_opens_with(&copy_of(&dir), last, &case);
            was_checked = is_repaired;
        }
    }
    assert_opens_with(&copy_of(&dir), last, &case);
    faults.count()
}

#[test]
fn the_log_opens_after_any_refused_write() {
    for first in 0..run(0..0) {
        for count in [1, 2, 7] {
            // A thread of its own, for the cache.
            std::thread::spawn(move || run(first..first + count))
                .join()
                .unwrap();
        }
    }
}

#[test]
fn an_unfinished_rotation_excuses_no_damage() {
    let dir = TempDir::new();
    let disk = open(&Faults::default(), &dir).unwrap();
    (1..=2).for_each(|index| append(&disk, index).unwrap());
    let file = |dir: &TempDir, number: u32| dir.path().join(format!("log/{number:016}.raftlog"));
    fs::write(file(&dir, 2), b"").unwrap();
    let code = |dir: &TempDir| open(&Faults::default(), dir).err().map(|error| error.code);
    assert_eq!(code(&dir), Some(Code::Conflict));
    assert!(
        file(&dir, 2).exists(),
        "the file may be that of a rotation under way"
    );
    assert_opens_with(&copy_of(&dir), 2, "as 0.8.0 has left it");

    let flipped = copy_of(&dir);
    let mut bytes = fs::read(file(&flipped, 1)).unwrap();
    bytes[300] ^= 1;
    fs::write(file(&flipped, 1), bytes).unwrap();
    assert_eq!(code(&flipped), Some(Code::StorageDamaged));
    assert!(file(&flipped, 2).exists(), "a damaged log is not changed");

    let two_blank = copy_of(&dir);
    fs::write(file(&two_blank, 3), b"").unwrap();
    assert_eq!(code(&two_blank), Some(Code::StorageDamaged));
}
