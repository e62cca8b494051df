//! Layers made of a container's own files, as builds make them.

use super::*;

fn temporary() -> PrepareOptions {
    PrepareOptions {
        temporary: true,
        ..PrepareOptions::default()
    }
}

/// Commits a container; gives the layer's chain id and its archive.
fn commit(
    driver: &dyn StorageDriver,
    id: &str,
    parent: Option<&Digest>,
    max_mtime: Option<i64>,
) -> (Digest, Vec<u8>) {
    driver.release(id).unwrap();
    let mut archive = Vec::new();
    let size = driver.write_layer(id, max_mtime, &mut archive).unwrap();
    let chain = chain_id(parent, &Digest::of(&archive));
    let layer = driver.commit(id, &chain, size, max_mtime).unwrap();
    assert_eq!((&layer.chain, layer.parent.as_ref()), (&chain, parent));
    assert!(!driver.holds(id));
    (chain, archive)
}

#[test]
fn a_committed_container_is_the_layer_of_its_archive() {
    each_driver(|driver| {
        let base = apply(
            driver,
            None,
            Layer::new()
                .file("gone", b"1")
                .file("kept", b"1")
                .file("swap/old", b"1"),
        );
        let root = driver.prepare("step", Some(&base), &temporary()).unwrap();
        fs::remove_file(root.join("gone")).unwrap();
        fs::remove_dir_all(root.join("swap")).unwrap();
        fs::create_dir(root.join("swap")).unwrap();
        fs::write(root.join("swap/new"), b"12345").unwrap();
        fs::hard_link(root.join("swap/new"), root.join("also")).unwrap();
        let (chain, archive) = commit(driver, "step", Some(&base), None);
        assert_eq!(driver.layer(&chain).unwrap().size, 5);

        let unpacked = chain_id(Some(&base), &Digest::of(b"the same files"));
        driver
            .apply_layer(&unpacked, Some(&base), &mut &archive[..])
            .unwrap();
        let options = PrepareOptions::default();
        let roots = [("one", &chain), ("two", &unpacked)]
            .map(|(id, top)| driver.prepare(id, Some(top), &options).unwrap());
        for root in &roots {
            assert_eq!(names(root), ["also", "kept", "swap"]);
            assert_eq!(names(&root.join("swap")), ["new"]);
            assert_eq!(fs::read(root.join("also")).unwrap(), b"12345");
        }

        // The same result once more: the layer is there already.
        driver.prepare("again", Some(&base), &temporary()).unwrap();
        let again = driver.commit("again", &chain, 0, None).unwrap();
        assert_eq!(again.size, 5);
        assert_eq!(driver.containers().len(), 2);
    });
}

#[test]
fn mtimes_are_clamped_on_disk_and_in_the_archive() {
    const LIMIT: i64 = 1_600_000_000;
    each_driver(|driver| {
        let first = driver.prepare("first", None, &temporary()).unwrap();
        fs::write(first.join("f"), b"a").unwrap();
        std::os::unix::fs::symlink("f", first.join("link")).unwrap();
        let (base, _) = commit(driver, "first", None, Some(LIMIT));
        let second = driver.prepare("second", Some(&base), &temporary()).unwrap();
        assert_eq!(fs::symlink_metadata(second.join("link")).unwrap().mtime(), LIMIT);
        fs::write(second.join("f"), b"b").unwrap();
        let (top, archive) = commit(driver, "second", Some(&base), Some(LIMIT));
        let mut archive = tar::Archive::new(&archive[..]);
        let times: Vec<_> = (archive.entries().unwrap())
            .map(|entry| entry.unwrap().header().mtime().unwrap())
            .collect();
        assert_eq!(times, [LIMIT as u64], "{}", driver.name());
        let root = driver
            .prepare("third", Some(&top), &PrepareOptions::default())
            .unwrap();
        assert_eq!(fs::read(root.join("f")).unwrap(), b"b");
        assert_eq!(fs::metadata(root.join("f")).unwrap().mtime(), LIMIT);
    });
}

#[test]
fn a_temporary_root_is_mounted_again_and_needs_no_base() {
    each_driver(|driver| {
        if let Some(base) = driver.base() {
            fs::write(base.join("given"), b"").unwrap();
        }
        let options = PrepareOptions {
            without_base: true,
            ..temporary()
        };
        for times in 0..3 {
            let root = driver.prepare("files", None, &options).unwrap();
            assert_eq!(names(&root).len(), times);
            fs::write(root.join(times.to_string()), b"").unwrap();
            driver.release("files").unwrap();
        }
    });
}
