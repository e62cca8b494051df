//! The metadata of many images, and on a full disk.

use std::fs;
use std::io::Write;

use crate::common::{Node, docker_archive, layer};
use creel_image::{ErrorKind, ImageFilter, RemoveOptions};
use creel_storage::Digest;

/// Loads `app:0` and so on, each with the same layer of `bytes`.
pub fn load(node: &Node, count: usize, bytes: usize) {
    let names: Vec<_> = (0..count).map(|n| format!("app:{n}")).collect();
    let layers = [layer(&[("file", &"x".repeat(bytes))])];
    for name in &names {
        let archive = docker_archive(&[(&[name], &layers, name)]);
        node.store.load(&archive[..], |_| {}).unwrap();
    }
}

fn names(node: &Node) -> Vec<String> {
    let listed = node.store.list(&ImageFilter::default(), true).unwrap();
    listed.into_iter().flat_map(|image| image.repo_tags).collect()
}

fn remove(node: &Node, name: &str) {
    node.store
        .remove(name, RemoveOptions::default(), &|_| None)
        .unwrap();
}

#[test]
fn journaled_changes_survive_a_restart_and_a_torn_line_is_dropped() {
    let mut node = Node::new();
    load(&node, 60, 1);
    let (main, journal) = (
        node.path().join("image/images.json"),
        node.path().join("image/journal"),
    );
    // Changes fill the journal, until the main file is replaced.
    let mut fillers = 0;
    while fs::read(&journal).unwrap()[0] != 0 {
        node.store.tag("app:0", &format!("filler:{fillers}")).unwrap();
        fillers += 1;
    }
    let whole = fs::read(&main).unwrap();
    remove(&node, "app:1");
    let before = names(&node);
    node.store.tag("app:2", "other:1").unwrap();
    assert_eq!(fs::read(&main).unwrap(), whole);
    let after = names(&node);
    node.reopen();
    assert_eq!(names(&node), after);

    // A line that a power cut has torn is lost, and the next one takes its place.
    let mut bytes = fs::read(&journal).unwrap();
    let end = bytes.iter().position(|byte| *byte == 0).unwrap();
    bytes[end - 20] = 0;
    fs::write(&journal, bytes).unwrap();
    node.reopen();
    assert_eq!(names(&node), before);
    remove(&node, "app:3");
    let last = names(&node);
    node.reopen();
    assert_eq!((last.len(), names(&node)), (58 + fillers, last));
}

#[test]
fn a_refused_removal_changes_nothing() {
    let node = Node::new();
    load(&node, 1, 1);
    let id = node.store.resolve("app:0").unwrap().id;
    // The first question is asked before the name is removed, the second after it.
    let asked = std::cell::Cell::new(false);
    let user = |_: &Digest| {
        asked.replace(true).then(|| creel_image::ImageUse {
            container: "c".into(),
            running: true,
        })
    };
    let error = node
        .store
        .remove(id.as_str(), RemoveOptions::default(), &user)
        .unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Conflict);
    node.store.sweep().unwrap();
    assert_eq!(names(&node), ["app:0"]);
    assert_eq!(node.store.verify(&[], false).unwrap().faults, []);
}

#[test]
fn images_are_removed_from_a_full_disk() {
    for count in [3, 60] {
        let mut node = Node::with_space(8 << 20);
        load(&node, count, 100_000);
        let mut filler = fs::File::create(node.path().join("filler")).unwrap();
        let mut fill = || while filler.write_all(&[1; 4096]).is_ok() {};
        fill();
        remove(&node, "app:0");
        fill();
        node.reopen();
        assert_eq!(names(&node).len(), count - 1);
        let pruned = node
            .store
            .prune(&ImageFilter::default(), true, &|_| None)
            .unwrap();
        assert!(pruned.reclaimed > 200_000 && node.is_empty());
        fill();
        node.reopen();
        assert_eq!(names(&node), [""; 0]);
    }
}
