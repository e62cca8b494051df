//! A client that sends scripted messages.

use std::collections::HashMap;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use creel_session::{ReceiveOptions, Received, Result, Session};
use tokio::net::UnixStream;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use protocol::file_sync_server::{FileSync, FileSyncServer};
pub use protocol::packet::Type;
pub use protocol::{Packet, Stat};

/// The services of proto/, as a client serves them.
mod protocol {
    include!(concat!(env!("OUT_DIR"), "/services/moby.filesync.v1.rs"));
}

pub const DIRECTORY: u32 = 1 << 31 | 0o755;
pub const SYMLINK: u32 = 1 << 27 | 0o777;
pub const FILE: u32 = 0o644;

/// What a client sends.
#[derive(Clone, Default)]
pub struct Script {
    /// The list of files.
    pub packets: Vec<Packet>,
    /// The answers to requests for files. The call ends where there is none, and after one that does not end its file.
    pub content: HashMap<u32, Vec<Packet>>,
    /// Ends the call after `packets`.
    pub leave: bool,
    /// Why the receiver gave up.
    pub error: Arc<Mutex<String>>,
}

impl Script {
    async fn play(
        self,
        mut requests: Streaming<Packet>,
        sender: mpsc::Sender<std::result::Result<Packet, Status>>,
    ) {
        for packet in self.packets {
            // The receiver may have given up.
            let _ = sender.send(Ok(packet)).await;
        }
        while !self.leave
            && let Ok(Some(packet)) = requests.message().await
        {
            match packet.r#type() {
                Type::Req => {
                    let Some(answer) = self.content.get(&packet.id) else {
                        return;
                    };
                    for packet in answer.iter().cloned() {
                        let _ = sender.send(Ok(packet)).await;
                    }
                    if answer.last().is_none_or(|last| !last.data.is_empty()) {
                        return;
                    }
                }
                Type::Fin => {
                    let _ = sender.send(Ok(packet)).await;
                    return;
                }
                _ => {
                    *self.error.lock().unwrap() = String::from_utf8(packet.data.to_vec()).unwrap();
                    return;
                }
            }
        }
    }
}

#[tonic::async_trait]
impl FileSync for Script {
    type DiffCopyStream = ReceiverStream<std::result::Result<Packet, Status>>;

    async fn diff_copy(
        &self,
        request: Request<Streaming<Packet>>,
    ) -> std::result::Result<Response<Self::DiffCopyStream>, Status> {
        let (sender, receiver) = mpsc::channel(1024);
        tokio::spawn(self.clone().play(request.into_inner(), sender));
        Ok(Response::new(ReceiverStream::new(receiver)))
    }
}

/// A part of a file's content; an empty one is its end.
pub fn data(id: u32, content: impl Into<Vec<u8>>) -> Packet {
    Packet {
        r#type: Type::Data.into(),
        id,
        data: content.into().into(),
        ..Packet::default()
    }
}

/// An entry of the list.
pub fn file(path: &str, mode: u32, linkname: &str) -> Packet {
    let stat = Stat {
        path: path.to_owned().into(),
        mode,
        size: 3,
        linkname: linkname.to_owned().into(),
        ..Stat::default()
    };
    Packet {
        stat: Some(stat),
        ..Packet::default()
    }
}

/// Receives the client's directory.
pub async fn receive(script: Script, target: &Path) -> Result<Received> {
    let (ours, theirs) = UnixStream::pair().unwrap();
    let streams = tokio_stream::iter([Ok::<_, std::io::Error>(theirs)]).chain(tokio_stream::pending());
    let server =
        tonic::transport::Server::builder().serve_with_incoming(FileSyncServer::new(script), streams);
    let server = tokio::spawn(server);
    let session = Session::connect(ours, Vec::new()).await.unwrap();
    let options = ReceiveOptions::default();
    let received = session.receive(&options, target, |_, _| {});
    let received = timeout(Duration::from_secs(20), received)
        .await
        .expect("the transfer ends");
    server.abort();
    received
}
