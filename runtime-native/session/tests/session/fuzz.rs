//! Transfers by chance. What a correct client sends arrives as it is, also on top of what earlier transfers have left. A
//! client that breaks the rules gets an error, and nothing outside of the directory is touched.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use creel_fuzz::Rng;
use creel_session::ErrorKind;
use prost::Message;

use super::script::{DIRECTORY, FILE, Packet, SYMLINK, Script, Stat, data, receive};
use super::support::tree;

/// Seeds that found something once, and a few more.
const KEPT: [u64; 4] = [1, 2, 3, 4];

const NAMES: [&[u8]; 8] = [b"a", b"b", b"a.b", b"a-", b"ab", b"\xc3\xa4", b"\xff", b"B"];
const TARGETS: [&str; 6] = ["a", "..", "../victim", "/", "b/a", "nowhere"];
const PIPE: u32 = 1 << 25 | 0o644;

/// Names by their parts, in the order in which clients list them.
type Files = BTreeMap<Vec<&'static [u8]>, Made>;

#[derive(Clone)]
struct Made {
    mode: u32,
    link: Vec<u8>,
    content: Vec<u8>,
    time: i64,
}

fn files(rng: &mut Rng) -> Files {
    let mut files = Files::new();
    for _ in 0..rng.below(12) {
        let path: Vec<_> = (0..=rng.below(3)).map(|_| *rng.pick(&NAMES)).collect();
        let mut made = Made {
            mode: *rng.pick(&[DIRECTORY, FILE, FILE, FILE, SYMLINK, PIPE]),
            link: Vec::new(),
            content: Vec::new(),
            // Files of the same size and time count as unchanged.
            time: (rng.any() >> 4) as i64,
        };
        let parents = (1..path.len()).map(|depth| path[..depth].to_vec());
        if parents
            .clone()
            .any(|parent| files.get(&parent).is_some_and(|f| f.mode != DIRECTORY))
        {
            continue;
        }
        for parent in parents {
            let directory = || Made {
                mode: DIRECTORY,
                link: Vec::new(),
                content: Vec::new(),
                time: 0,
            };
            files.entry(parent).or_insert_with(directory);
        }
        match made.mode {
            SYMLINK => made.link = rng.pick(&TARGETS).as_bytes().to_vec(),
            FILE if rng.once_in(4) => {
                // A further name of an earlier file.
                let earlier = files.range(..path.clone());
                let mut earlier = earlier.filter(|(_, file)| file.mode == FILE && file.link.is_empty());
                if let Some((name, _)) = earlier.next_back() {
                    made.link = name.join(&b'/');
                }
            }
            FILE => made.content = vec![rng.any() as u8; rng.below(3) * rng.below(200_000)],
            _ => {}
        }
        files.entry(path).or_insert(made);
    }
    files
}

fn script(rng: &mut Rng, files: &Files) -> Script {
    let mut script = Script::default();
    for (id, (path, made)) in files.iter().enumerate() {
        let stat = Stat {
            path: path.join(&b'/').into(),
            mode: made.mode,
            size: made.content.len() as i64,
            mod_time: made.time,
            linkname: made.link.clone().into(),
            ..Stat::default()
        };
        script.packets.push(Packet {
            stat: Some(stat),
            ..Packet::default()
        });
        let id = id as u32;
        let parts = made.content.chunks(1 + rng.below(40_000));
        let answer = parts.map(|part| data(id, part)).chain([data(id, "")]);
        script.content.insert(id, answer.collect());
    }
    script.packets.push(Packet::default());
    script
}

/// Breaks the rules in a few places.
fn damage(rng: &mut Rng, script: &mut Script) {
    let (long, longer) = ("n".repeat(300), "d/".repeat(3000));
    let names = [
        "",
        ".",
        "..",
        "../victim",
        "/victim",
        "a/../../victim",
        "a//b",
        "a\0",
        &long,
        &longer,
        "a",
        "b/a",
    ];
    for _ in 0..=rng.below(3) {
        if script.packets.is_empty() {
            break;
        }
        let at = rng.below(script.packets.len());
        let other = rng.below(script.packets.len());
        match rng.below(9) {
            0 => script.packets.swap(at, other),
            1 => script.packets.insert(other, script.packets[at].clone()),
            2 => drop(script.packets.remove(at)),
            3 => script.packets.truncate(at),
            4 => {
                let mut bytes = script.packets[at].encode_to_vec();
                creel_fuzz::bytes(rng, &mut bytes);
                if let Ok(packet) = Packet::decode(&bytes[..]) {
                    script.packets[at] = packet;
                }
            }
            5 => {
                let answers = script.content.values_mut();
                let answer: Vec<_> = answers.filter(|answer| !answer.is_empty()).collect();
                for answer in answer {
                    let at = rng.below(answer.len());
                    match rng.below(4) {
                        0 => answer.truncate(at),
                        1 => answer[at].id = rng.below(20) as u32,
                        2 => answer.insert(at, data(answer[at].id, "")),
                        _ => {}
                    }
                }
            }
            kind => {
                let Some(stat) = &mut script.packets[at].stat else {
                    continue;
                };
                let name = rng.pick(&names).as_bytes().to_vec();
                match kind {
                    6 => stat.path = name.into(),
                    7 => stat.linkname = name.into(),
                    _ => {
                        stat.mode = rng.any() as u32;
                        stat.size = rng.any() as i64;
                        stat.devmajor = rng.any() as i64 >> rng.below(64);
                        stat.mod_time = rng.any() as i64;
                    }
                }
            }
        }
    }
    // The receiver waits as long as the client is there.
    script.leave = !script.packets.iter().any(|packet| *packet == Packet::default());
}

fn check(target: &Path, files: &Files) {
    assert_eq!(tree(target).len(), files.len());
    for (path, made) in files {
        let path = target.join(std::ffi::OsStr::from_bytes(&path.join(&b'/')));
        let meta = fs::symlink_metadata(&path).unwrap();
        match made.mode {
            SYMLINK => assert_eq!(fs::read_link(&path).unwrap().as_os_str().as_bytes(), made.link),
            FILE if made.link.is_empty() => assert!(fs::read(&path).unwrap() == made.content, "{path:?}"),
            FILE => {
                let first = target.join(std::ffi::OsStr::from_bytes(&made.link));
                assert_eq!(meta.ino(), fs::symlink_metadata(first).unwrap().ino(), "{path:?}");
            }
            mode => assert_eq!(meta.mode() & 0o777, mode & 0o777, "{path:?}"),
        }
    }
}

#[test]
fn random_transfers_complete_or_are_rejected() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let folder = tempfile::tempdir().unwrap();
    let (target, victim) = (folder.path().join("target"), folder.path().join("victim"));
    fs::create_dir(&target).unwrap();
    fs::write(&victim, "safe").unwrap();
    creel_fuzz::run(&KEPT, |rng| {
        let files = files(rng);
        let mut script = script(rng, &files);
        let is_damaged = rng.once_in(2);
        if is_damaged {
            damage(rng, &mut script);
        }
        let received = runtime.block_on(receive(script, &target));
        match received {
            Ok(_) if is_damaged => {}
            Ok(received) => {
                assert_eq!(received.entries, files.len() as u64);
                check(&target, &files);
            }
            Err(error) => {
                assert!(is_damaged, "{error}");
                assert!(
                    [ErrorKind::InvalidData, ErrorKind::Client, ErrorKind::Closed].contains(&error.kind()),
                    "{:?}: {error}",
                    error.kind()
                );
            }
        }
        assert_eq!(fs::read(&victim).unwrap(), b"safe");
        assert_eq!(fs::metadata(&victim).unwrap().nlink(), 1);
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 2);
    });
}
