//! Sends a result's files to the client: `docker build --output`.

use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::PathBuf;
use std::sync::Arc;

use creel_session::SendOptions;
use creel_storage::write_root;

use super::handle::Build;
use super::pipe::pipe;
use super::reply::{BuildReplies, Replies};
use super::session::session_error;
use crate::blocking::{blocking, transferring};
use crate::build::Builds;
use crate::error::{EngineError, Result};
use crate::proto::{BuildTransfer, ExportFilesRequest, FileSource, build_reply::Kind, file_source};

const BUFFER: usize = 128 << 10;

/// Counts written bytes and reports them.
struct Counted<W> {
    inner: W,
    replies: Replies,
    bytes: u64,
    reported: u64,
}

impl<W: Write> Write for Counted<W> {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        let n = self.inner.write(bytes)?;
        self.bytes += n as u64;
        if self.bytes - self.reported >= 1 << 20 {
            self.reported = self.bytes;
            self.replies.progress(self.bytes, 0, 0);
        }
        Ok(n)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        self.inner.flush()
    }
}

impl Builds {
    /// Sends the files of an image: one by one to the client's session, or as an archive to the session or to a socket.
    pub fn export_files(self: &Arc<Self>, request: ExportFilesRequest) -> Result<BuildReplies> {
        if !matches!(request.format.as_str(), "local" | "tar") {
            let text = format!(
                "invalid format {:?} of a build's output: use local or tar",
                request.format
            );
            return Err(EngineError::invalid(text));
        }
        let build = request.build.clone();
        self.operation(&build, |builds, build, replies| async move {
            builds.send_to_client(build, request, replies).await
        })
    }

    async fn send_to_client(
        self: Arc<Self>,
        build: Arc<Build>,
        request: ExportFilesRequest,
        replies: Replies,
    ) -> Result<Kind> {
        let max_mtime = (request.max_mtime_seconds > 0).then_some(request.max_mtime_seconds);
        let (of, image) = (build.clone(), request.image);
        let root = blocking(move || {
            let kind = Some(file_source::Kind::Image(image));
            of.source(Some(&FileSource { kind }))
        })
        .await?;
        let sent = match (request.format.as_str(), request.session.as_str()) {
            ("local", "") => {
                return Err(EngineError::invalid(
                    "files can only be sent one by one to a session",
                ));
            }
            ("local", session) => {
                let client = self.sessions.get(session).await?;
                let options = SendOptions { max_time: max_mtime };
                let progress = |bytes, files| replies.progress(bytes, 0, files);
                let session = client.session;
                let sending = session.send_directory(&request.exporter, &root, &options, progress);
                sending.await.map_err(session_error)?.bytes
            }
            (_, "") => {
                let stream = self.accept_archive(&replies).await?;
                let writing = move || write_tar(root, max_mtime, stream, replies).map(|(bytes, _)| bytes);
                transferring(writing).await?
            }
            (_, session) => {
                let client = self.sessions.get(session).await?;
                let (writer, reader) = pipe();
                let writing = transferring(move || {
                    let (_, writer) = write_tar(root, max_mtime, writer, replies)?;
                    writer
                        .finish()
                        .map_err(|e| EngineError::io("send the build's output", e))
                });
                let sending = client.session.send_file(&request.exporter, reader);
                let (written, sent) = tokio::join!(writing, sending);
                // If both have failed, the session's error is the cause.
                let sent = sent.map_err(session_error)?;
                written?;
                sent
            }
        };
        drop(build);
        Ok(Kind::Transfer(BuildTransfer {
            current: sent as i64,
            total: sent as i64,
            files: 0,
        }))
    }
}

/// Writes the files below `root` as an archive. Returns its size, and `out`.
fn write_tar<W: Write>(root: PathBuf, max_mtime: Option<i64>, out: W, replies: Replies) -> Result<(u64, W)> {
    let failed = |e| EngineError::io("send the build's output", e);
    let counted = Counted {
        inner: out,
        replies,
        bytes: 0,
        reported: 0,
    };
    let mut out = BufWriter::with_capacity(BUFFER, counted);
    let root = File::open(root).map_err(failed)?;
    write_root(&root.into(), None, max_mtime, &mut out).map_err(failed)?;
    let counted = out.into_inner().map_err(|e| failed(e.into_error()))?;
    Ok((counted.bytes, counted.inner))
}
