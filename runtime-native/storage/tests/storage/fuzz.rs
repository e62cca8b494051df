//! Archives by chance, of hostile entries and then damaged: whatever they say, nothing outside is touched, nothing is
//! left of one that is refused, and no reader panics, hangs or takes memory without end.

use std::fs;
use std::io::{self, Read};
use std::os::unix::fs::symlink;
use std::path::Path;

use crate::common::{Root, drivers};
use creel_fuzz::Outside;
use creel_storage::{Digest, Placement, StorageDriver, TarReader, place};
use rustix::fs::{Mode, OFlags};
use tar::{EntryType, Header};

/// Seeds that found something once, and a few more.
const KEPT: [u64; 6] = [1, 2, 3, 4, 5, 6];

#[test]
fn random_layers_never_write_outside_the_root() {
    let outside = Outside::new();
    let drivers = drivers();
    creel_fuzz::run(&KEPT, |rng| {
        let bytes = creel_fuzz::archive(rng, outside.folder());
        for (driver, root) in &drivers {
            let chain = Digest::of(&bytes);
            let applied = driver.apply_layer(&chain, None, &mut &bytes[..]);
            outside.check();
            match applied {
                Ok(_) => drop(driver.remove_layer(&chain).unwrap()),
                Err(_) => assert!(driver.layer(&chain).is_none()),
            }
            assert_eq!(count(&root.path().join(driver.name()).join("staging")), 0);
        }
    });
}

#[test]
fn random_archives_are_never_placed_outside_the_root() {
    let outside = Outside::new();
    creel_fuzz::run(&KEPT, |rng| {
        let inside = Root::new();
        fs::create_dir(inside.path().join("a")).unwrap();
        symlink(outside.folder(), inside.path().join("link")).unwrap();
        let bytes = creel_fuzz::archive(rng, outside.folder());
        let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
        let root = rustix::fs::open(inside.path(), flags, Mode::empty()).unwrap();
        let placement = Placement {
            directory: ["", "a", "link"][rng.below(3)].into(),
            keep_kind: rng.once_in(2),
            owner: None,
            owners: None,
        };
        let _ = place(&root, &placement, &mut &bytes[..]);
        outside.check();
    });
}

fn count(path: &Path) -> usize {
    fs::read_dir(path).map_or(0, Iterator::count)
}

/// One block again and again, without an end.
struct Endless {
    block: Vec<u8>,
    given: u64,
}

impl Read for Endless {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let at = (self.given % self.block.len() as u64) as usize;
        let n = buffer.len().min(self.block.len() - at);
        buffer[..n].copy_from_slice(&self.block[at..at + n]);
        self.given += n as u64;
        Ok(n)
    }
}

#[test]
fn endless_extended_headers_are_rejected_early() {
    for kind in *b"xgLK" {
        let mut header = Header::new_ustar();
        let mut data = b"511 SCHILY.xattr.user.".to_vec();
        data.resize(510, b'k');
        data[500] = b'=';
        data.push(b'\n');
        data.resize(512, 0);
        header.set_entry_type(EntryType::new(kind));
        header.set_size(512);
        header.set_cksum();
        let block = [header.as_bytes().as_slice(), &data].concat();
        let mut endless = TarReader::new(Endless { block, given: 0 });
        let error = endless.next_entry().unwrap_err();
        assert!(
            error.to_string().contains("too large"),
            "{}: {error}",
            kind as char
        );
        assert!(endless.into_inner().given <= 16 << 20);
    }
}

#[test]
fn archive_that_fills_the_disk_fails_and_is_cleaned_up() {
    let root = Root::new();
    let flags = rustix::mount::MountFlags::empty();
    rustix::mount::mount("creel-fuzz", root.path(), "tmpfs", flags, Some(c"size=16m")).unwrap();
    let driver: Box<dyn StorageDriver> = creel_storage::open(Some("vfs"), root.path()).unwrap();
    let mut header = Header::new_ustar();
    header.set_path("bomb").unwrap();
    header.set_mode(0o644);
    header.set_uid(0);
    header.set_gid(0);
    header.set_mtime(0);
    // As much as the disk has, of which none is a hole.
    header.set_size(16 << 20);
    header.set_cksum();
    let bomb = Endless {
        block: vec![7; 4096],
        given: 0,
    };
    let chain = Digest::of(b"bomb");
    let mut stream = header.as_bytes().as_slice().chain(bomb);
    let error = driver.apply_layer(&chain, None, &mut stream).unwrap_err();
    assert!(
        error.to_string().contains("no space left on device: the last"),
        "{error}"
    );
    assert!(driver.layers().is_empty());
    let free = rustix::fs::statvfs(root.path()).unwrap();
    assert!(
        free.f_bavail * free.f_frsize > 15 << 20,
        "what was written is gone"
    );
}
