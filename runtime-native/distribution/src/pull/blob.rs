//! Downloads the blob of one layer into the store.

use std::io::Write;
use std::sync::Arc;

use bytes::Bytes;
use creel_image::Descriptor;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

use super::PullContext;
use super::download::{Download, End};
use crate::error::{Error, Result};
use crate::progress::layer_id;
use crate::thread::on_thread;

/// The maximum number of received pieces that wait to be written to disk.
const QUEUE: usize = 16;

/// Downloads a blob that the store lacks, when the number of concurrent downloads permits it. `arrival` reports the
/// progress to readers of the blob.
pub(crate) async fn receive(
    context: Arc<PullContext>,
    blob: Descriptor,
    download: Arc<Download>,
    slots: Arc<Semaphore>,
) -> Result<()> {
    let _failed = FailIfIncomplete(Arc::clone(&download));
    let slot = tokio::select! {
        slot = free_slot(&context, &blob, slots) => slot?,
        () = context.cancellation.cancelled() => return Err(Error::Cancelled),
    };
    let (pieces, receiver) = mpsc::channel(QUEUE);
    let (begun, begins) = oneshot::channel();
    let writing = {
        let (context, blob) = (Arc::clone(&context), blob.clone());
        on_thread("pull-blob", move || {
            write(&context, &blob, &download, begun, receiver)
        })
    };
    let Ok(offset) = begins.await else {
        // Nothing to download: the store has the blob, or the thread's own result contains the error.
        return writing.await;
    };
    let fetched = tokio::select! {
        fetched = fetch(&context, &blob, offset, &pieces) => fetched,
        () = context.cancellation.cancelled() => Err(Error::Cancelled),
    };
    drop(slot);
    match fetched {
        Ok(()) => {
            let _ = pieces.send(Piece::End).await;
            writing.await
        }
        Err(error) => {
            if !error.can_resume() {
                context.cancellation.discard();
            }
            drop(pieces);
            // An error of the disk is more relevant than the closed channel it causes.
            match writing.await {
                Err(Error::Cancelled) | Ok(()) => Err(error),
                Err(own) => Err(own),
            }
        }
    }
}

async fn free_slot(
    context: &PullContext,
    blob: &Descriptor,
    slots: Arc<Semaphore>,
) -> Result<OwnedSemaphorePermit> {
    if let Ok(slot) = slots.clone().try_acquire_owned() {
        return Ok(slot);
    }
    context.progress.state(layer_id(&blob.digest), "Waiting");
    slots.acquire_owned().await.map_err(|_| Error::Cancelled)
}

async fn fetch(
    context: &PullContext,
    blob: &Descriptor,
    offset: u64,
    pieces: &mpsc::Sender<Piece>,
) -> Result<()> {
    let (progress, id) = (context.progress.clone(), layer_id(&blob.digest).to_owned());
    let source = context.source.on_wait(move |wait| progress.retrying(&id, wait));
    let take = |bytes| async {
        pieces
            .send(Piece::Bytes(bytes))
            .await
            .map_err(|_| Error::Cancelled)
    };
    source.blob(blob, offset, take).await
}

enum Piece {
    Bytes(Bytes),
    End,
}

/// Writes and hashes received data. Returns the offset to download from, unless the store has the blob.
fn write(
    context: &PullContext,
    blob: &Descriptor,
    download: &Download,
    begun: oneshot::Sender<u64>,
    mut pieces: mpsc::Receiver<Piece>,
) -> Result<()> {
    let Some(_locked) = context.blobs.lock(&blob.digest, &context.cancellation) else {
        return Err(Error::Cancelled);
    };
    let content = context.store.content();
    let id = layer_id(&blob.digest);
    if content.size(&blob.digest) == Some(blob.size) {
        download.begin(content.reader(&blob.digest)?, blob.size);
        context.progress.state(id, "Download complete");
        download.end(End::Whole);
        return Ok(());
    }
    let mut writer = content.writer(Some(&blob.digest))?;
    if writer.offset() > blob.size {
        writer.restart()?;
    }
    download.begin(writer.reader()?, writer.offset());
    let counter = context.progress.counter(id, "Downloading", blob.size);
    let _ = begun.send(writer.offset());
    loop {
        match pieces.blocking_recv() {
            Some(Piece::Bytes(bytes)) => {
                if writer.offset() + bytes.len() as u64 > blob.size {
                    return Err(wrong_size(blob));
                }
                writer
                    .write_all(&bytes)
                    .map_err(|e| Error::io("write layer", e))?;
                download.grow(writer.offset());
                counter.set(writer.offset());
            }
            Some(Piece::End) => break,
            None => {
                if !context.cancellation.is_discarded() {
                    writer.suspend();
                }
                return Err(Error::Cancelled);
            }
        }
    }
    if writer.offset() != blob.size {
        return Err(wrong_size(blob));
    }
    context.progress.state(id, "Verifying Checksum");
    writer.verify()?;
    // Reported first, since the end lets another thread report the next steps.
    context.progress.state(id, "Download complete");
    // The layer can be unpacked before the blob is synced to disk.
    download.end(End::Whole);
    writer.finish()?.publish()?;
    Ok(())
}

fn wrong_size(blob: &Descriptor) -> Error {
    Error::damaged(format!(
        "layer {} does not have the {} bytes that its manifest states",
        blob.digest, blob.size
    ))
}

/// Reports a failure to readers if the download ends without a result.
struct FailIfIncomplete(Arc<Download>);

impl Drop for FailIfIncomplete {
    fn drop(&mut self) {
        self.0.end(End::Failed);
    }
}
