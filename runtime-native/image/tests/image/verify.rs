//! Damage that is found, reported and repaired.

use std::fs;

use crate::common::{Node, docker_archive, layer};
use creel_image::ErrorKind;
use creel_storage::{Digest, PrepareOptions};

/// Damages a blob: another byte, or a byte less.
fn damage(node: &Node, digest: &Digest, cut: bool) {
    let path = node.path().join("content/sha256").join(digest.hex());
    let mut bytes = fs::read(&path).unwrap();
    match cut {
        true => drop(bytes.pop()),
        false => bytes[0] ^= 1,
    }
    fs::write(path, bytes).unwrap();
}

#[test]
fn corrupt_blobs_are_reported_and_restored_by_the_next_load() {
    for cut in [true, false] {
        let mut node = Node::new();
        let (base, own) = (layer(&[("base", "1")]), layer(&[("own", "2")]));
        let archive = docker_archive(&[
            (&["app:1"], &[base.clone(), own.clone()], "/app"),
            (&["other:1"], std::slice::from_ref(&base), "/other"),
        ]);
        let app = node.store.load(&archive[..], |_| {}).unwrap()[0].id.clone();
        let sound = node.store.verify(&[], false).unwrap();
        assert_eq!((sound.images, sound.faults.len()), (2, 0));
        let blobs = node.store.content().list().unwrap();
        let sizes = blobs.iter().map(|b| node.store.content().size(b).unwrap());
        assert_eq!(sound.bytes, sizes.sum::<u64>(), "each blob is read once");

        damage(&node, &Digest::of(&own), cut);
        damage(&node, &app, cut);
        let found = node.store.verify(&["app:1".to_owned()], false).unwrap().faults;
        let mut digests: Vec<_> = found.iter().map(|f| f.digest.clone()).collect();
        digests.sort();
        let mut expected = [Digest::of(&own), app.clone()];
        expected.sort();
        assert_eq!(digests, expected, "{found:?}");
        assert!(
            found
                .iter()
                .all(|f| f.image == "app:1" && f.text.contains("is damaged")),
            "{found:?}"
        );
        assert_eq!(
            node.store.verify(&["other:1".to_owned()], false).unwrap().faults,
            []
        );
        let error = match node.store.save(&["app:1".to_owned()], Vec::new()) {
            Err(error) => error.to_string(),
            Ok(()) => panic!("a damaged image was saved"),
        };
        assert!(
            error.contains("damaged") || error.contains("digest mismatch"),
            "{error}"
        );

        assert_eq!(node.store.verify(&[], true).unwrap().faults.len(), 2);
        let left = node.store.verify(&[], false).unwrap().faults;
        assert!(left.iter().all(|f| f.text.ends_with("is missing")), "{left:?}");
        let error = node.store.save(&["app:1".to_owned()], Vec::new()).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::NotFound);
        assert!(error.to_string().contains("pull or load it again"), "{error}");
        if cut {
            node.reopen();
            let error = node.store.resolve("app:1").unwrap_err();
            assert!(
                error.to_string().contains("its configuration is damaged"),
                "{error}"
            );
        }
        node.store.load(&archive[..], |_| {}).unwrap();
        assert_eq!(node.store.verify(&[], false).unwrap().faults, []);
        assert_eq!(node.store.resolve("app:1").unwrap().id, app);
    }
}

#[test]
fn blob_with_the_wrong_size_is_treated_as_corrupt() {
    let node = Node::new();
    let own = layer(&[("own", "2")]);
    let archive = docker_archive(&[(&["app:1"], std::slice::from_ref(&own), "/app")]);
    node.store.load(&archive[..], |_| {}).unwrap();
    damage(&node, &Digest::of(&own), true);
    assert_eq!(node.store.whole_blobs(&[Digest::of(&own)]), [None]);
    let mut saved = Vec::new();
    assert!(node.store.save(&["app:1".to_owned()], &mut saved).is_err());
    assert!(saved.is_empty(), "it is refused before anything is written");
    // Without a repair: the archive's file is taken in the place of the damaged one.
    node.store.load(&archive[..], |_| {}).unwrap();
    assert_eq!(node.store.verify(&[], false).unwrap().faults, []);
}

#[test]
fn unpacking_a_corrupt_blob_fails_until_it_is_loaded_again() {
    let mut node = Node::new();
    let own = layer(&[("own", "2")]);
    let archive = docker_archive(&[(&["app:1"], std::slice::from_ref(&own), "/app")]);
    node.store.load(&archive[..], |_| {}).unwrap();
    damage(&node, &Digest::of(&own), false);
    node.switch_driver("vfs");
    let image = node.store.resolve("app:1").unwrap();
    let error = node.store.ensure_layers(&image, |_| {}).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::NotFound);
    assert!(error.to_string().contains("is damaged"), "{error}");
    node.store.load(&archive[..], |_| {}).unwrap();
    node.store.ensure_layers(&image, |_| {}).unwrap();
}

#[test]
fn damaged_layers_are_unpacked_again() {
    for (driver, content) in [("overlay2", "diff"), ("vfs", "fs")] {
        let mut node = Node::with_driver(driver);
        let layers = [layer(&[("a", "1")]), layer(&[("b", "2")])];
        let archive = docker_archive(&[(&["app:1"], &layers, "/app")]);
        node.store.load(&archive[..], |_| {}).unwrap();
        let image = node.store.resolve("app:1").unwrap();
        let place = |node: &Node, n: usize| {
            node.path()
                .join(driver)
                .join("layers")
                .join(image.layers[n].hex())
        };
        fs::remove_dir_all(place(&node, 0).join(content)).unwrap();
        fs::write(place(&node, 1).join("record.json"), b"{").unwrap();
        let found = node.store.verify(&[], false).unwrap().faults;
        assert_eq!(found.len(), 2, "{found:?}");
        assert_eq!(node.store.verify(&[], true).unwrap().faults.len(), 2);
        assert_eq!(node.store.verify(&[], false).unwrap().faults, []);
        // A record that a restart finds damaged: the layer is unpacked when it is needed, in the same place.
        fs::write(place(&node, 0).join("record.json"), b"{").unwrap();
        node.reopen();
        let image = node.store.resolve("app:1").unwrap();
        node.store.ensure_layers(&image, |_| {}).unwrap();
        let root = node
            .store
            .driver()
            .prepare("c", image.top_layer(), &PrepareOptions::default())
            .unwrap();
        assert_eq!(fs::read(root.join("a")).unwrap(), b"1");
        assert_eq!(fs::read(root.join("b")).unwrap(), b"2");
    }
}
