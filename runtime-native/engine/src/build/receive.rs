//! Files from outside: the client's directories, and archives.

use std::fs;
use std::io::{self, Read};
use std::net::Shutdown;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use creel_files::unpack_context;
use creel_session::ReceiveOptions;

use super::directories::{CacheDirectory, Sharing};
use super::handle::Build;
use super::pipe::pipe;
use super::reply::{BuildReplies, Replies, Reported};
use super::session::session_error;
use super::write::files_error;
use crate::blocking::transferring;
use crate::build::Builds;
use crate::error::storage_error;
use crate::error::{EngineError, Result};
use crate::proto::{FilesRef, ReceiveArchiveRequest, ReceiveFilesRequest, build_reply::Kind};
use crate::spawn::spawn;

/// The type of contexts in `docker buildx du`.
const CONTEXT_KIND: &str = "source.local";
/// After a transfer was interrupted, its threads may write for another moment.
const LATE_WRITES_DELAY: Duration = Duration::from_secs(1);

/// A kept directory that is being written to. If the transfer is interrupted, it is released later.
struct Receiving(Option<CacheDirectory>);

impl Drop for Receiving {
    fn drop(&mut self) {
        if let Some(directory) = self.0.take() {
            spawn(async move {
                tokio::time::sleep(LATE_WRITES_DELAY).await;
                drop(directory);
            });
        }
    }
}

/// Interrupts reads from a socket when it is dropped.
struct Interrupt(UnixStream);

impl Drop for Interrupt {
    fn drop(&mut self) {
        let _ = self.0.shutdown(Shutdown::Both);
    }
}

impl Builds {
    /// Receives an archive, compressed or not, or a Dockerfile alone.
    pub fn receive_archive(self: &Arc<Self>, request: ReceiveArchiveRequest) -> Result<BuildReplies> {
        let build = request.build.clone();
        self.operation(&build, |builds, build, replies| async move {
            if !request.session.is_empty() {
                return builds
                    .receive_upload(build, request, replies)
                    .await
                    .map(Kind::Files);
            }
            let target = build.new_path();
            let stream = builds.accept_archive(&replies).await?;
            let failed = |e| EngineError::io("use the socket", e);
            let _interrupt = Interrupt(stream.try_clone().map_err(failed)?);
            let reported = Reported::new(stream, replies);
            let files = transferring(move || receive_archive(&build, reported, &target));
            Ok(Kind::Files(files.await?))
        })
    }

    /// Receives an archive that the client uploads on its session.
    async fn receive_upload(
        &self,
        build: Arc<Build>,
        request: ReceiveArchiveRequest,
        replies: Replies,
    ) -> Result<FilesRef> {
        let client = self.sessions.get(&request.session).await?;
        let upload = client
            .session
            .upload(&request.upload)
            .await
            .map_err(session_error)?;
        let (writer, reader) = pipe();
        let target = build.new_path();
        let unpacking =
            transferring(move || receive_archive(&build, Reported::new(reader, replies), &target));
        let (copied, unpacked) = tokio::join!(writer.copy(upload), unpacking);
        match copied {
            // The archive was not read to its end.
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => unpacked,
            Err(error) => Err(EngineError::io("receive the build context", error)),
            Ok(()) => unpacked,
        }
    }

    /// Receives a directory of the client.
    pub fn receive_files(self: &Arc<Self>, request: ReceiveFilesRequest) -> Result<BuildReplies> {
        let build = request.build.clone();
        self.operation(&build, |builds, build, replies| async move {
            let files = builds.receive_from_client(build, request, replies).await;
            files.map(Kind::Files)
        })
    }

    async fn receive_from_client(
        &self,
        build: Arc<Build>,
        request: ReceiveFilesRequest,
        replies: Replies,
    ) -> Result<FilesRef> {
        let client = self.sessions.get(&request.session).await?;
        let keep = !request.keep_as.is_empty() && !client.shared_key.is_empty();
        let mut kept = Receiving(None);
        let target = if keep {
            let key = serde_json::json!([client.shared_key, request.keep_as]).to_string();
            let description = format!("local source for {}", request.keep_as);
            let contexts = &self.contexts;
            // A second build at the same time gets a directory of its own.
            let directory = contexts.acquire(&key, Sharing::Private, CONTEXT_KIND, &description);
            kept.0.insert(directory.await?).path()
        } else {
            let path = build.new_path();
            fs::create_dir(&path)
                .map_err(|e| EngineError::io(format_args!("create {}", path.display()), e))?;
            path
        };
        let options = ReceiveOptions {
            name: request.name,
            include: request.include,
            exclude: request.exclude,
            follow: request.follow,
            // If this transfer fails, no summary describes the files.
            summary: kept.0.as_ref().and_then(|kept| kept.replace_summary(None)),
        };
        let progress = |bytes, files| replies.progress(bytes, 0, files);
        let received = client.session.receive(&options, &target, progress).await;
        let received = received.map_err(session_error)?;
        if let Some(file) = received.incomplete.first() {
            tracing::warn!(
                file,
                "a build client has sent less of a file than it had announced"
            );
        }
        if let Some(kept) = &kept.0 {
            kept.replace_summary(received.summary);
        }
        Ok(build.add_files(&target, received.size, String::new(), kept.0.take()))
    }

    /// Sends the path of a socket and waits for the caller's connection.
    pub(super) async fn accept_archive(&self, replies: &Replies) -> Result<UnixStream> {
        let socket = self.stream_sockets.create()?;
        replies.send(Kind::Socket(socket.path())).await;
        let accepted = socket.accept().await;
        let stream =
            accepted.ok_or_else(|| EngineError::invalid("no client connected to the socket within 10 s"))?;
        let failed = |e| EngineError::io("use the socket", e);
        let stream = stream.into_std().map_err(failed)?;
        stream.set_nonblocking(false).map_err(failed)?;
        Ok(stream)
    }
}

fn receive_archive(build: &Build, stream: impl Read, target: &Path) -> Result<FilesRef> {
    unpack_context(stream, target).map_err(files_error)?;
    let size = creel_storage::usage(target).map_err(storage_error)?.bytes;
    Ok(build.add_files(target, size, String::new(), None))
}
