//! Contexts, archives and trees by chance.

use std::fs;
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use creel_files::{ContentCache, CopyOptions, ErrorKind, FilesError, checksum, unpack_context};
use creel_fuzz::{Outside, Rng};

use crate::support::{Fixture, make, selection};

/// Seeds that found something once, and a few more.
const KEPT: [u64; 4] = [1, 2, 3, 4];

fn archive(rng: &mut Rng, outside: &Outside) -> Vec<u8> {
    let bytes = creel_fuzz::archive(rng, outside.folder());
    if rng.once_in(3) {
        let mut compressed = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        compressed.write_all(&bytes).unwrap();
        let mut bytes = compressed.finish().unwrap();
        if rng.once_in(3) {
            creel_fuzz::bytes(rng, &mut bytes);
        }
        return bytes;
    }
    bytes
}

fn check_refusal(error: &FilesError) {
    let known = [
        ErrorKind::InvalidArchive,
        ErrorKind::InvalidArgument,
        ErrorKind::NoSpace,
    ];
    assert!(known.contains(&error.kind()), "{:?}: {error}", error.kind());
}

#[test]
fn random_contexts_never_write_outside_the_target() {
    let outside = Outside::new();
    creel_fuzz::run(&KEPT, |rng| {
        let folder = tempfile::tempdir().unwrap();
        let context = archive(rng, &outside);
        if let Err(error) = unpack_context(&context[..], &folder.path().join("context")) {
            check_refusal(&error);
        }
        outside.check();
    });
}

#[test]
fn random_archives_never_write_outside_the_target() {
    let outside = Outside::new();
    creel_fuzz::run(&KEPT, |rng| {
        let link = format!("link->{}", outside.folder());
        let fixture = Fixture::new(&[]).with_target(&["a/", &link]);
        fs::write(fixture.source("archive"), archive(rng, &outside)).unwrap();
        let options = CopyOptions {
            unpack: true,
            ..CopyOptions::default()
        };
        let target = *rng.pick(&["/", "/a", "/a/", "/link/", "/new/"]);
        if let Err(error) = fixture.copy_with(&selection(&["archive"]), target, options) {
            check_refusal(&error);
        }
        outside.check();
    });
}

/// A few files, directories and links.
fn tree(rng: &mut Rng) -> Fixture {
    let fixture = Fixture::new(&["a/", "b=text"]);
    for _ in 0..rng.below(10) {
        let path: PathBuf = (0..=rng.below(3))
            .map(|_| *rng.pick(&["a", "c", "d e", "\u{e4}"]))
            .collect();
        let path = path.to_str().unwrap();
        let parents = Path::new(path)
            .ancestors()
            .skip(1)
            .filter(|p| !p.as_os_str().is_empty());
        let source = fixture.source("");
        if source.join(path).symlink_metadata().is_ok()
            || parents
                .into_iter()
                .any(|p| source.join(p).symlink_metadata().is_ok_and(|m| !m.is_dir()))
        {
            continue;
        }
        let rest = *rng.pick(&["=1", "=22", "", "/", "->b", "->nowhere"]);
        make(&source, &format!("{path}{rest}"));
    }
    fixture
}

/// Changes what `COPY` would copy.
fn change(rng: &mut Rng, source: &Path) {
    let file = source.join("b");
    match rng.below(6) {
        // With the same size and time.
        0 | 1 => {
            let time = fs::metadata(&file).unwrap().modified().unwrap();
            fs::write(&file, "TEXT").unwrap();
            fs::File::open(&file).unwrap().set_modified(time).unwrap();
        }
        2 => fs::set_permissions(&file, fs::Permissions::from_mode(0o600)).unwrap(),
        3 => fs::rename(&file, source.join("renamed")).unwrap(),
        4 => fs::rename(&file, source.join("a/b")).unwrap(),
        _ => std::os::unix::fs::chown(&file, Some(7), None).unwrap(),
    }
}

#[test]
fn a_checksum_stays_the_same_until_something_is_changed() {
    let cache = ContentCache::new(100);
    creel_fuzz::run(&KEPT, |rng| {
        let fixture = tree(rng);
        let all = selection(&["/"]);
        let sum = |root: &Path, cache: &ContentCache| checksum(root, &all, cache).unwrap();
        let before = sum(&fixture.source(""), &cache);
        for file in ["a", "b"] {
            let file = fs::File::open(fixture.source(file)).unwrap();
            file.set_modified(SystemTime::UNIX_EPOCH).unwrap();
        }
        assert_eq!(sum(&fixture.source(""), &cache), before, "times do not count");
        fixture.copy(&["/"], "/").unwrap();
        assert_eq!(
            sum(&fixture.target(""), &ContentCache::default()),
            before,
            "copies are equal"
        );
        change(rng, &fixture.source(""));
        assert_ne!(sum(&fixture.source(""), &cache).digest, before.digest);
    });
}

#[test]
fn a_context_is_an_archive_or_a_dockerfile() {
    let base = tempfile::tempdir().unwrap();
    let unpack = |bytes: &[u8], name: &str| unpack_context(bytes, &base.path().join(name));
    let mut archive = tar::Builder::new(Vec::new());
    let mut header = tar::Header::new_gnu();
    header.set_size(1);
    header.set_mode(0o644);
    archive.append_data(&mut header, "a/f", &b"1"[..]).unwrap();
    let archive = archive.into_inner().unwrap();
    // Also without the padding at its end.
    for (name, length) in [("whole", archive.len()), ("unpadded", 513)] {
        unpack(&archive[..length], name).unwrap();
        assert_eq!(fs::read(base.path().join(name).join("a/f")).unwrap(), b"1");
    }
    assert!(unpack(&archive[..512], "torn").is_err());
    unpack(&[0; 1024], "empty").unwrap();
    assert_eq!(fs::read_dir(base.path().join("empty")).unwrap().count(), 0);

    let long = format!("FROM scratch\n{}", "# comment\n".repeat(100));
    for (name, text) in [("short", "FROM scratch\n"), ("long", &long)] {
        unpack(text.as_bytes(), name).unwrap();
        assert_eq!(
            fs::read_to_string(base.path().join(name).join("Dockerfile")).unwrap(),
            text
        );
    }
    let endless = std::io::repeat(b'#');
    let error = unpack_context(endless, &base.path().join("endless")).unwrap_err();
    assert!(
        error
            .to_string()
            .contains("neither a tar archive nor a Dockerfile"),
        "{error}"
    );
    assert_eq!(fs::read_dir(base.path().join("endless")).unwrap().count(), 0);
}
