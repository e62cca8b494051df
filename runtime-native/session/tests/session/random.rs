use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use creel_fuzz::Rng;

use super::support::{Client, assert_same, tree};

const NAMES: [&str; 9] = ["a", "b", "a.b", "a-", "a b", "B", "ab", "\u{e4}", "~"];

/// Changes a random place of the tree in a random way.
fn change(root: &Path, rng: &mut Rng, step: u64) {
    let mut path = PathBuf::new();
    for _ in 0..=rng.below(3) {
        path.push(NAMES[rng.below(NAMES.len())]);
    }
    let full = root.join(&path);
    // A parent that is no directory becomes one.
    let mut above = PathBuf::from(root);
    for part in path.parent().unwrap() {
        above.push(part);
        if !above.symlink_metadata().is_ok_and(|meta| meta.is_dir()) {
            let _ = fs::remove_file(&above);
            fs::create_dir(&above).unwrap();
        }
    }
    let kind = rng.below(6);
    if kind != 0 {
        let _ = fs::remove_file(&full);
        let _ = fs::remove_dir_all(&full);
    }
    match kind {
        0 => {
            let Ok(meta) = full.symlink_metadata() else { return };
            if !meta.is_symlink() {
                fs::set_permissions(&full, fs::Permissions::from_mode(0o700 | rng.below(0o100) as u32))
                    .unwrap();
            }
        }
        1 => {}
        2 => fs::create_dir(&full).unwrap(),
        3 => symlink(NAMES[rng.below(NAMES.len())], &full).unwrap(),
        4 => {
            let files: Vec<_> = tree(root).into_keys().collect();
            let files: Vec<_> = files
                .into_iter()
                .filter(|file| root.join(file).symlink_metadata().unwrap().is_file())
                .collect();
            if !files.is_empty() {
                fs::hard_link(root.join(&files[rng.below(files.len())]), &full).unwrap();
            }
        }
        _ => {
            fs::write(&full, vec![step as u8; rng.below(3) * 40_000 + rng.below(3)]).unwrap();
            // Otherwise, two changes within the clock's tick could look alike.
            let time = SystemTime::UNIX_EPOCH + Duration::from_secs(step);
            fs::File::open(&full).unwrap().set_modified(time).unwrap();
        }
    }
}

#[test]
#[ignore = "compiles BuildKit's client, which takes minutes: npm run test:long"]
fn random_changes_are_synced() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let source = tempfile::tempdir().unwrap();
    let client = runtime.block_on(Client::with_context(source.path()));
    creel_fuzz::run(&[], |rng| {
        for entry in fs::read_dir(source.path()).unwrap() {
            creel_storage::remove_tree(&entry.unwrap().path()).unwrap();
        }
        let target = tempfile::tempdir().unwrap();
        let mut step = 0;
        for _ in 0..6 {
            for _ in 0..rng.below(12) {
                step += 1;
                change(source.path(), rng, step);
            }
            runtime.block_on(client.receive(target.path())).unwrap();
            assert_same(source.path(), target.path());
        }
    });
}
