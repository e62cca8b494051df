use std::fs;
use std::os::unix::fs::symlink;
use std::sync::Arc;

use creel_session::ErrorKind;

use super::script::{DIRECTORY, FILE, Packet, SYMLINK, Script, data, file, receive};

/// A file's content in one piece, with its end.
fn whole(id: u32, text: &str) -> Vec<Packet> {
    vec![data(id, text), data(id, "")]
}

#[tokio::test]
async fn invalid_file_lists_are_rejected_and_the_error_is_sent_to_the_client() {
    let cases: [(&[Packet], &str); 13] = [
        (&[file("../x", FILE, "")], "invalid file name"),
        (&[file("/etc/x", FILE, "")], "invalid file name"),
        (&[file("a/../../x", FILE, "")], "invalid file name"),
        (&[file("b", FILE, ""), file("a", FILE, "")], "out of order"),
        (&[file("a", FILE, ""), file("a", FILE, "")], "out of order"),
        (
            &[
                file("a", DIRECTORY, ""),
                file("b", FILE, ""),
                file("a/x", FILE, ""),
            ],
            "out of order",
        ),
        (&[file("a/x", FILE, "")], "without its directory"),
        // A link is no directory, wherever it leads.
        (
            &[file("a", SYMLINK, "/tmp"), file("a/x", FILE, "")],
            "without its directory",
        ),
        (&[file("a", FILE, "/etc/passwd")], "invalid file name"),
        (
            &[file("a", FILE, "b"), file("b", FILE, "")],
            "not an earlier file",
        ),
        (
            &[
                file("a", SYMLINK, "/etc/passwd"),
                file("b", FILE, "a"),
                Packet::default(),
            ],
            "not an earlier file",
        ),
        (&[file("a", 1 << 19, "")], "type that Linux does not have"),
        (&[data(0, "x")], "was not asked for"),
    ];
    for (packets, expected) in cases {
        let folder = tempfile::tempdir().unwrap();
        let target = folder.path().join("target");
        fs::create_dir(&target).unwrap();
        let script = Script {
            packets: packets.to_vec(),
            content: (0..9).map(|id| (id, whole(id, "abc"))).collect(),
            ..Script::default()
        };
        let reported = Arc::clone(&script.error);
        let error = receive(script, &target).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::InvalidData, "{error}");
        assert!(error.to_string().contains(expected), "{expected}: {error}");
        assert_eq!(*reported.lock().unwrap(), error.to_string());
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1, "{expected}");
    }
}

#[tokio::test]
async fn a_link_that_was_here_before_is_not_followed() {
    let (target, outside) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    fs::write(outside.path().join("x"), "kept").unwrap();
    symlink(outside.path(), target.path().join("a")).unwrap();
    symlink(outside.path().join("x"), target.path().join("b")).unwrap();
    let script = Script {
        packets: vec![
            file("a", DIRECTORY, ""),
            file("a/x", FILE, ""),
            file("b", FILE, ""),
            Packet::default(),
        ],
        content: [1, 2].map(|id| (id, whole(id, "new"))).into(),
        ..Script::default()
    };
    receive(script, target.path()).await.unwrap();
    assert_eq!(fs::read(outside.path().join("x")).unwrap(), b"kept");
    assert_eq!(fs::read(target.path().join("a/x")).unwrap(), b"new");
    assert_eq!(fs::read(target.path().join("b")).unwrap(), b"new");
}

#[tokio::test]
async fn file_with_an_unexpected_size_is_accepted_and_requested_again() {
    let target = tempfile::tempdir().unwrap();
    let script = Script {
        packets: vec![file("long", FILE, ""), file("short", FILE, ""), Packet::default()],
        content: [(0, whole(0, "12345")), (1, whole(1, "1"))].into(),
        ..Script::default()
    };
    for _ in 0..2 {
        // The second time, both are asked for again, because their sizes differ.
        let received = receive(script.clone(), target.path()).await.unwrap();
        assert_eq!((received.size, received.files), (6, 2));
        assert_eq!(received.incomplete, ["short"]);
        assert_eq!(fs::read(target.path().join("long")).unwrap(), b"12345");
    }
}

#[tokio::test]
async fn a_call_that_ends_early_is_an_error() {
    let target = tempfile::tempdir().unwrap();
    let script = Script {
        packets: vec![file("a", FILE, ""), Packet::default()],
        leave: true,
        ..Script::default()
    };
    let error = receive(script, target.path()).await.unwrap_err();
    assert!(error.to_string().contains("ended the transfer early"), "{error}");
}
