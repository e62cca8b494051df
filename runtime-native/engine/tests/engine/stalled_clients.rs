//! Clients that stop reading or give up hold up nobody else.

use std::io::{Read, Write};

use creel_engine::proto::{self, progress::Kind};
use tokio::net::UnixStream;

use crate::requests::spec;
use crate::test_engine::{LIMIT, TestEngine};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn containers_start_while_transfers_stall() {
    let engine = TestEngine::start().await;
    engine.create("stopped", spec(&["exit", "0"])).await.unwrap();
    let mut stalled = Vec::new();
    for number in 0..140 {
        let copy = proto::WriteArchiveRequest {
            id: "stopped".into(),
            path: "/".into(),
            ..Default::default()
        };
        let transfer = match number % 2 {
            0 => engine.images().load(proto::LoadRequest::default()).await,
            _ => engine.containers().write_archive(copy).await,
        };
        let mut progress = transfer.unwrap().into_inner();
        let Some(Kind::Socket(path)) = progress.message().await.unwrap().unwrap().kind else {
            panic!("the first message names the socket");
        };
        stalled.push((UnixStream::connect(path).await.unwrap(), progress));
    }
    let run = tokio::time::timeout(LIMIT, engine.run(spec(&["echo", "ran"])));
    assert_eq!(run.await.expect("it does not wait"), (0, "ran\n".into()));
}

/// What a paused engine finds on its connection: many small requests, some of them cancelled.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backlog_of_cancelled_calls_leaves_the_connection_open() {
    let (data, headers, reset, settings, go_away) = (0, 1, 3, 4, 7);
    let engine = TestEngine::start().await;
    let mut backlog = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
    let mut frame = |kind: u8, flags: u8, stream: u32, payload: &[u8]| {
        backlog.extend(&(payload.len() as u32).to_be_bytes()[1..]);
        backlog.extend([&[kind, flags], &stream.to_be_bytes()[..], payload].concat());
    };
    frame(settings, 0, 0, &[]);
    let last: u32 = 5_001;
    for stream in (1..=last).step_by(2) {
        // POST, http and the path /, from HPACK's static table
        frame(headers, 4, stream, &[0x83, 0x86, 0x84]);
        frame(data, 1, stream, &[0; 5]);
        if stream < 100 {
            frame(reset, 0, stream, &8u32.to_be_bytes());
        }
    }
    let mut socket =
        std::os::unix::net::UnixStream::connect(engine.dir.path().join("exec/engine.sock")).unwrap();
    socket.set_read_timeout(Some(LIMIT)).unwrap();
    socket.write_all(&backlog).unwrap();
    loop {
        let mut head = [0; 9];
        socket.read_exact(&mut head).unwrap();
        let mut payload = vec![0; u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize];
        socket.read_exact(&mut payload).unwrap();
        assert_ne!(head[3], go_away, "{}", String::from_utf8_lossy(&payload));
        if head[3] == headers && head[5..] == last.to_be_bytes() {
            break;
        }
    }
}
