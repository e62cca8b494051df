//! A container's own changes, and archives in and out of directories that somebody else changes meanwhile.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::common::{Layer, each_driver};
use creel_storage::{ChangeKind, Digest, Placement, PrepareOptions, chain_id, place, write_archive};

#[test]
fn changes_list_added_modified_and_deleted_paths() {
    each_driver(|driver| {
        let bytes = Layer::new()
            .file("etc/kept", b"1")
            .file("etc/gone", b"1")
            .file("etc/changed", b"1")
            .file("quiet/file", b"1")
            .file("tree/deep/file", b"1")
            .finish();
        let chain = chain_id(None, &Digest::of(&bytes));
        driver.apply_layer(&chain, None, &mut &bytes[..]).unwrap();
        let root = driver
            .prepare("c1", Some(&chain), &PrepareOptions::default())
            .unwrap();
        assert_eq!(driver.changes("c1").unwrap(), []);
        fs::write(root.join("etc/changed"), "longer").unwrap();
        fs::remove_file(root.join("etc/gone")).unwrap();
        fs::create_dir(root.join("new")).unwrap();
        fs::write(root.join("new/file"), "2").unwrap();
        fs::remove_dir_all(root.join("tree")).unwrap();
        // Here and away again: no change.
        fs::write(root.join("quiet/passing"), "2").unwrap();
        fs::remove_file(root.join("quiet/passing")).unwrap();
        let reported: Vec<_> = driver
            .changes("c1")
            .unwrap()
            .into_iter()
            .map(|change| (change.path.to_string_lossy().into_owned(), change.kind))
            .collect();
        let reported: Vec<_> = reported
            .iter()
            .map(|(path, kind)| (path.as_str(), *kind))
            .collect();
        assert_eq!(
            reported,
            [
                ("etc", ChangeKind::Modified),
                ("etc/changed", ChangeKind::Modified),
                ("etc/gone", ChangeKind::Deleted),
                ("new", ChangeKind::Added),
                ("new/file", ChangeKind::Added),
                ("tree", ChangeKind::Deleted),
            ],
            "{}",
            driver.name()
        );
    });
}

/// While `work` runs, `root/dir` is by turns a directory and a link to `outside`.
fn swapping(root: &Path, outside: &Path, work: impl FnOnce()) {
    let done = AtomicBool::new(false);
    fs::create_dir(root.join("dir")).unwrap();
    symlink(outside, root.join("link")).unwrap();
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let (dir, link, spare) = (root.join("dir"), root.join("link"), root.join("spare"));
            while !done.load(Ordering::Relaxed) {
                let _ = fs::rename(&dir, &spare).and_then(|()| fs::rename(&link, &dir));
                let _ = fs::rename(&dir, &link).and_then(|()| fs::rename(&spare, &dir));
            }
        });
        work();
        done.store(true, Ordering::Relaxed);
    });
}

#[test]
fn unpacking_stays_in_the_root_during_a_symlink_race() {
    let (root, outside) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    fs::set_permissions(outside.path(), fs::Permissions::from_mode(0o700)).unwrap();
    let fd = File::open(root.path()).unwrap().into();
    let bytes = Layer::new()
        .dir("dir", 0o777, 7, 7, 1)
        .file("dir/planted", b"x")
        .dir("dir/sub", 0o777, 7, 7, 1)
        .finish();
    swapping(root.path(), outside.path(), || {
        for _ in 0..2000 {
            // Whether it works depends on the moment.
            let _ = place(&fd, &Placement::default(), &mut &bytes[..]);
        }
    });
    assert_eq!(fs::read_dir(outside.path()).unwrap().count(), 0);
    let stat = fs::metadata(outside.path()).unwrap();
    assert_eq!((stat.mode() & 0o777, stat.uid()), (0o700, 0));
}

#[test]
fn archiving_stays_in_the_root_during_a_symlink_race() {
    let (root, outside) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    fs::write(outside.path().join("secret"), "the host's own").unwrap();
    let fd = File::open(root.path()).unwrap().into();
    swapping(root.path(), outside.path(), || {
        for _ in 0..2000 {
            let mut archive = Vec::new();
            let _ = write_archive(&fd, OsStr::new("."), Path::new("."), None, &mut archive);
            let found = archive.windows(14).any(|w| w == b"the host's own");
            assert!(!found, "a file from outside was archived");
        }
    });
}

#[test]
fn keep_kind_rejects_overwriting_a_directory_with_a_file() {
    let root = tempfile::tempdir().unwrap();
    fs::create_dir(root.path().join("x")).unwrap();
    let fd = File::open(root.path()).unwrap().into();
    let bytes = Layer::new().file("x", b"1").file(".wh.name", b"2").finish();
    let keep = Placement {
        keep_kind: true,
        ..Placement::default()
    };
    let error = place(&fd, &keep, &mut &bytes[..]).unwrap_err();
    assert_eq!(
        error.to_string(),
        "cannot overwrite directory \"x\" with non-directory \"x\""
    );
    let owned = Placement {
        owner: Some((5, 6)),
        ..Placement::default()
    };
    place(&fd, &owned, &mut &bytes[..]).unwrap();
    let stat = fs::metadata(root.path().join("x")).unwrap();
    assert!(stat.is_file() && (stat.uid(), stat.gid()) == (5, 6));
    assert!(
        root.path().join(".wh.name").exists(),
        "it is no layer: the name means nothing"
    );
}

const MARK: &str = "trusted.creel.lineage";

#[test]
fn an_archive_neither_has_nor_changes_creels_marks() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    fs::create_dir(&data).unwrap();
    for name in [MARK, "trusted.own"] {
        rustix::fs::setxattr(&data, name, b"old", rustix::fs::XattrFlags::empty()).unwrap();
    }
    let root = File::open(dir.path()).unwrap().into();
    let mut archive = Vec::new();
    write_archive(&root, OsStr::new("data"), Path::new("data"), None, &mut archive).unwrap();
    let text = String::from_utf8_lossy(&archive);
    let emitted = (text.contains(MARK), text.contains("trusted.own"));

    let attributes: [(&str, &[u8]); 2] = [(MARK, b"new"), ("trusted.own", b"new")];
    let archive = Layer::new().xattr_dir("data", &attributes).finish();
    place(&root, &Placement::default(), &mut &archive[..]).unwrap();
    let mut stored = creel_storage::xattrs(&data, false).unwrap();
    stored.retain(|(name, _)| name.starts_with(b"trusted."));
    let values: Vec<_> = stored.iter().map(|(_, value)| value.as_slice()).collect();
    assert_eq!((emitted, values), ((false, true), vec![&b"old"[..], b"new"]));
}
