//! Layers that an earlier release unpacked incorrectly.

use std::fs;
use std::io::{self, Cursor};
use std::path::{Path, PathBuf};

use creel_storage::{Digest, PrepareOptions, StorageDriver, open};

use crate::common::{Layer, drivers};

fn long_path() -> String {
    format!("{}/file", "d".repeat(99))
}

fn with_file() -> Vec<u8> {
    Layer::new()
        .file("other", b"1")
        .file(&long_path(), b"content")
        .finish()
}

fn with_directory() -> Vec<u8> {
    Layer::new()
        .file("other", b"1")
        .dir(&long_path(), 0o644, 0, 0, 1)
        .finish()
}

/// Stores a layer without the mark of this release.
fn old_layer(driver: &dyn StorageDriver, root: &Path, archive: &[u8]) -> Digest {
    let chain = Digest::of(archive);
    driver.apply_layer(&chain, None, &mut &archive[..]).unwrap();
    let directory = root.join(driver.name()).join("layers").join(chain.hex());
    fs::remove_file(directory.join("intact")).unwrap();
    chain
}

fn upgrade(driver: &dyn StorageDriver, chain: &Digest, archive: &[u8]) -> creel_storage::Result<()> {
    driver.upgrade_layer(chain, &|| Ok(Box::new(Cursor::new(archive.to_vec()))))
}

fn start(driver: &dyn StorageDriver, id: &str, top: &Digest) -> PathBuf {
    driver.prepare(id, Some(top), &PrepareOptions::default()).unwrap()
}

#[test]
fn damaged_layers_are_replaced_without_disturbing_containers() {
    for (driver, root) in drivers() {
        let base = old_layer(&*driver, root.path(), &with_directory());
        let (top, archive) = (Digest::of(b"top"), Layer::new().file("top", b"2").finish());
        driver.apply_layer(&top, Some(&base), &mut &archive[..]).unwrap();
        let running = start(&*driver, "running", &top);
        fs::write(running.join("own"), "3").unwrap();
        upgrade(&*driver, &base, &with_file()).unwrap();

        // The engine restarts in the middle.
        let name = driver.name();
        drop(driver);
        let driver = open(Some(name), root.path()).unwrap();
        upgrade(&*driver, &top, &archive).unwrap();
        let new = start(&*driver, "new", &top);
        assert_eq!(fs::read(new.join(long_path())).unwrap(), b"content", "{name}");
        assert_eq!(driver.containers_with_damaged_layers(), ["running"]);
        driver.remove("new").unwrap();
        assert_eq!(fs::read(running.join("other")).unwrap(), b"1");
        assert_eq!(fs::read(running.join("top")).unwrap(), b"2");

        driver.release("running").unwrap();
        let restarted = driver.mount("running").unwrap();
        assert_eq!(fs::read(restarted.join("own")).unwrap(), b"3");
        let is_repaired = restarted.join(long_path()).is_file();
        assert_eq!(is_repaired, name == "overlay2");
        assert_eq!(driver.containers_with_damaged_layers().is_empty(), is_repaired);
        assert!(!root.path().join(name).join("replaced").exists());
        driver.remove("running").unwrap();
    }
}

#[test]
fn intact_layers_are_kept_and_examined_once() {
    for (driver, root) in drivers() {
        let unreadable = |chain| driver.upgrade_layer(chain, &|| Err(io::Error::other("not needed")));
        let plain = old_layer(&*driver, root.path(), &with_file());
        unreadable(&plain).unwrap();
        let suspect = old_layer(&*driver, root.path(), &with_directory());
        start(&*driver, "running", &suspect);
        upgrade(&*driver, &suspect, &with_directory()).unwrap();
        driver.upgrade_layer(&suspect, &|| unreachable!()).unwrap();
        assert!(driver.containers_with_damaged_layers().is_empty());
        driver.remove("running").unwrap();
    }
}

#[test]
fn a_failed_repair_keeps_the_layer_and_reports_its_containers() {
    for (driver, root) in drivers() {
        let chain = old_layer(&*driver, root.path(), &with_directory());
        let archive = with_file();
        let inside_last_file = archive.len() - 3 * 512 + 1;
        upgrade(&*driver, &chain, &archive[..inside_last_file]).unwrap_err();
        assert!(start(&*driver, "first", &chain).join("other").is_file());
        assert_eq!(driver.containers_with_damaged_layers(), ["first"]);
        driver.remove("first").unwrap();
        upgrade(&*driver, &chain, &archive).unwrap();
        assert!(start(&*driver, "second", &chain).join(long_path()).is_file());
        driver.remove("second").unwrap();
    }
}
