//! Paths that do not fit into the 100 bytes of a tar header.

use std::fs::{self, File};

use creel_storage::{Placement, place, write_root};

use crate::common::Layer;

fn paths() -> impl Iterator<Item = String> {
    (95..105).map(|length| format!("{}/file", "d".repeat(length)))
}

#[test]
fn a_file_stays_a_file_wherever_its_name_is_truncated() {
    let root = tempfile::tempdir().unwrap();
    let layer = paths().fold(Layer::new(), |layer, path| layer.file(&path, b"content"));
    // Before POSIX, a trailing slash made a file a directory.
    let old_style = format!("{}/", "o".repeat(120));
    let archive = layer.file(&old_style, b"").file("short/", b"").finish();
    let fd = File::open(root.path()).unwrap().into();
    place(&fd, &Placement::default(), &mut &archive[..]).unwrap();
    for path in paths() {
        assert_eq!(fs::read(root.path().join(path)).unwrap(), b"content");
    }
    assert!(root.path().join(old_style).is_dir() && root.path().join("short").is_dir());
}

#[test]
fn the_truncated_name_of_a_file_never_ends_with_a_slash() {
    let root = tempfile::tempdir().unwrap();
    for path in paths().map(|path| root.path().join(path)) {
        fs::create_dir(path.parent().unwrap()).unwrap();
        fs::write(path, "content").unwrap();
    }
    let mut archive = Vec::new();
    write_root(&File::open(root.path()).unwrap().into(), None, None, &mut archive).unwrap();
    let mut files = 0;
    for entry in tar::Archive::new(&archive[..]).entries().unwrap() {
        let header = entry.unwrap().header().clone();
        if header.entry_type().is_file() {
            assert!(!header.path_bytes().ends_with(b"/"));
            files += 1;
        }
    }
    assert_eq!(files, paths().count());
}
