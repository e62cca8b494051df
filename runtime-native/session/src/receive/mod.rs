//! Makes a directory equal to one of the client's, with BuildKit's transfer protocol: the client lists its files, and sends
//! the content of those that it is asked for.

mod entry;
mod finish;
mod lanes;
mod root;
mod transfer;
mod tree;
mod write;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use creel_storage::DiskReserve;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::metadata::MetadataMap;
use tonic::{Status, Streaming};

use crate::Session;
use crate::connection::request;
use crate::error::{ErrorKind, Result, SessionError};
use crate::metadata;
use crate::proto::filesync::Packet;
use crate::proto::filesync::packet::Type;
use lanes::Lanes;
use root::Root;
use transfer::{Done, Transfer};
use tree::{Tree, Wanted};

const DIFF_COPY: &str = "/moby.filesync.v1.FileSync/DiffCopy";
/// How long a client may take to read why the transfer failed.
const FAREWELL: Duration = Duration::from_secs(2);
const MAX_WRITERS: usize = 8;

/// What to receive.
#[derive(Debug, Clone, Default)]
pub struct ReceiveOptions {
    /// The client's name for the directory: `context`, `dockerfile`.
    pub name: String,
    /// Patterns as in .dockerignore; none: all files.
    pub include: Vec<String>,
    pub exclude: Vec<String>,
    /// Paths that are sent together with what they link to.
    pub follow: Vec<String>,
    /// [`Received::summary`] of the last transfer to the target, if nothing has written there since.
    pub summary: Option<String>,
}

/// What a directory holds after it was received. The content of directories that the client did not list is not counted.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Received {
    /// Files, directories and links.
    pub entries: u64,
    /// Bytes of all files.
    pub size: u64,
    /// Bytes that the client sent, its list of files included.
    pub transferred: u64,
    /// Files whose content the client sent.
    pub files: u64,
    /// The first of the files that turned out shorter than the client had announced, because it could not read them or they
    /// changed meanwhile. BuildKit takes them as they are.
    pub incomplete: Vec<String>,
    /// Lets Creel's client omit unchanged directories from its next list.
    pub summary: Option<String>,
}

impl Session {
    /// Makes the existing directory `target` equal to a directory of the client. What `target` already has is not sent again:
    /// files with the same size and time keep their inode. What the client does not list is deleted. All files belong to root.
    ///
    /// `progress` gets the received bytes and files, a few times a second. After an error, `target` holds a part of the files
    /// and can be used for another attempt; nothing is written to it any more. If the returned future is dropped, each thread
    /// still completes the file that it is writing or deleting.
    pub async fn receive(
        &self,
        options: &ReceiveOptions,
        target: &Path,
        progress: impl Fn(u64, u64) + Send,
    ) -> Result<Received> {
        let what = format!("receive the directory {:?}", options.name);
        let connection = self.connection(&what, DIFF_COPY)?;
        let root = Arc::new(Root::open(target)?);
        let stop = StopOnDrop(Arc::clone(&root));
        let (requests, outgoing) = mpsc::unbounded_channel();
        let (mut cancel, outgoing) = request(metadata_of(options)?, UnboundedReceiverStream::new(outgoing));
        let stream = match connection.stream::<Packet, Packet>(DIFF_COPY, outgoing).await {
            Ok(stream) => stream,
            Err(status) => return Err(self.failure(what, status).await),
        };

        let wanted = Arc::new(Wanted::default());
        let writers = std::thread::available_parallelism().map_or(2, usize::from);
        let (lanes, receivers) = Lanes::new(writers.clamp(2, MAX_WRITERS));
        let (listing, listings) = mpsc::channel(4);
        let mut threads = JoinSet::new();
        for batches in receivers {
            let (root, room) = (Arc::clone(&root), DiskReserve::at(target)?);
            threads.spawn_blocking(move || write::write(&root, room, batches).map(Done::Written));
        }
        let (asked, replies) = (Arc::clone(&wanted), requests.clone());
        let (listed, room) = (Arc::clone(&root), DiskReserve::at(target)?);
        threads.spawn_blocking(move || {
            let tree = Tree::new(&listed, room)?;
            tree.run(&listed, listings, &asked, &replies).map(Done::Listed)
        });

        let mut transfer = Transfer::new(self, &what, stream, listing, lanes, wanted, progress);
        let result = transfer.run(&mut threads, &root).await;
        // After an error, some threads still run.
        drop(stop);
        let stream = transfer.into_stream();
        while threads.join_next().await.is_some() {}
        match &result {
            Ok(received) => {
                let _ = requests.send(packet(Type::Fin, ""));
                drop(requests);
                if received.summary.is_some() {
                    // Creel's client has no error to report any more, so the build need not wait for a round trip.
                    tokio::spawn(timeout(FAREWELL, wait_for_end(stream)));
                } else if let Err(status) = wait_for_end(stream).await {
                    return Err(self.failure(what, status).await);
                }
                cancel.complete();
            }
            Err(error) if error.kind() == ErrorKind::Closed => {}
            Err(error) => {
                let _ = requests.send(packet(Type::Err, &error.to_string()));
                let _ = timeout(FAREWELL, wait_for_end(stream)).await;
            }
        }
        result
    }
}

struct StopOnDrop(Arc<Root>);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.stop();
    }
}

fn packet(kind: Type, text: &str) -> Packet {
    Packet {
        r#type: kind.into(),
        data: text.to_owned().into(),
        ..Packet::default()
    }
}

/// Reads until the client has confirmed the end of the transfer, and then until it ends the call, but not for long.
async fn wait_for_end(mut stream: Streaming<Packet>) -> std::result::Result<(), Status> {
    while let Some(packet) = stream.message().await? {
        if packet.r#type() == Type::Fin {
            let _ = timeout(FAREWELL, stream.message()).await;
            break;
        }
    }
    Ok(())
}

fn metadata_of(options: &ReceiveOptions) -> Result<MetadataMap> {
    let mut map = MetadataMap::new();
    metadata::append(&mut map, "dir-name", [&options.name])?;
    metadata::append(&mut map, "include-patterns", &options.include)?;
    metadata::append(&mut map, "exclude-patterns", &options.exclude)?;
    metadata::append(&mut map, "followpaths", &options.follow)?;
    metadata::append(&mut map, "creel-summary", &options.summary)?;
    Ok(map)
}

/// A panic or a stopping runtime.
fn thread_failed(error: &tokio::task::JoinError) -> SessionError {
    SessionError::new(
        ErrorKind::Io,
        format!("a thread that receives files has failed: {error}"),
    )
}
