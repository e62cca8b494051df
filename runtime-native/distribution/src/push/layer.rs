//! Pushes one layer.

use std::io::Read;
use std::sync::{Arc, PoisonError};

use creel_image::Descriptor;
use creel_storage::Digest;
use tokio::sync::Semaphore;

use super::PushContext;
use super::compress::{OffsetReader, compress, is_plain};
use crate::error::{Error, Result};
use crate::progress::layer_id;
use crate::registry::{BlobSource, Uploaded, Wait};
use crate::thread::on_thread;

/// Uploads the layer, unless the registry has it. Returns its descriptor for the manifest.
pub(crate) async fn push(
    context: Arc<PushContext>,
    diff_id: Digest,
    layer: Descriptor,
    as_it_is: bool,
    slots: Arc<Semaphore>,
) -> Result<Descriptor> {
    let id = layer_id(&diff_id).to_owned();
    let _slot = match slots.clone().try_acquire_owned() {
        Ok(slot) => slot,
        Err(_) => {
            context.progress.state(&id, "Waiting");
            slots.acquire_owned().await.map_err(|_| Error::Cancelled)?
        }
    };
    let (layer, source) = match is_plain(&layer) && !as_it_is {
        true => compressed(&context, &id, &layer).await?,
        false => (layer.clone(), stored(&context, &layer)),
    };
    if let Some(source) = source {
        let sent = send(&context, &id, &layer, source).await?;
        context.progress.state(&id, sent);
    }
    Ok(layer)
}

/// The layer in compressed form, with its data if the registry may lack it.
async fn compressed(
    context: &Arc<PushContext>,
    id: &str,
    plain: &Descriptor,
) -> Result<(Descriptor, Option<Arc<dyn BlobSource>>)> {
    if let Some(known) = context.locations.compressed(&plain.digest)
        && context.repository.has_blob(&known.digest).await?.is_some()
    {
        context.progress.state(id, "Layer already exists");
        return Ok((known, None));
    }
    let (thread, plain) = (Arc::clone(context), plain.clone());
    let (layer, file) = on_thread("push-compress", move || {
        let _alone = thread.compressing.lock().unwrap_or_else(PoisonError::into_inner);
        let (layer, file) = compress(thread.store.content(), &plain)?;
        thread.locations.set_compressed(&plain.digest, &layer);
        Ok((layer, file))
    })
    .await?;
    let open = move |offset: u64| {
        let file = Arc::clone(&file);
        Ok(Box::new(OffsetReader { file, offset }) as Box<dyn Read + Send>)
    };
    Ok((layer, Some(Arc::new(open))))
}

/// The data of a blob of the store.
pub(crate) fn stored(context: &Arc<PushContext>, blob: &Descriptor) -> Option<Arc<dyn BlobSource>> {
    let (store, digest) = (Arc::clone(&context.store), blob.digest.clone());
    let open = move |offset: u64| {
        let file = Arc::new(store.content().reader(&digest).map_err(std::io::Error::other)?);
        Ok(Box::new(OffsetReader { file, offset }) as Box<dyn Read + Send>)
    };
    Some(Arc::new(open))
}

/// Returns the result for a layer, with dockerd's texts.
async fn send(
    context: &Arc<PushContext>,
    id: &str,
    layer: &Descriptor,
    source: Arc<dyn BlobSource>,
) -> Result<String> {
    let counter = context.progress.counter(id, "Pushing", layer.size);
    let mounts = context.locations.mounts(&context.target, &layer.digest);
    let waits = {
        let (progress, id) = (context.progress.clone(), id.to_owned());
        move |wait: &Wait| progress.retrying(&id, wait)
    };
    let sent = context
        .repository
        .on_wait(waits)
        .upload_blob(layer, &mounts, source, move |bytes| counter.set(bytes))
        .await?;
    Ok(match sent {
        Uploaded::Exists => "Layer already exists".to_owned(),
        Uploaded::MountedFrom(repository) => format!("Mounted from {repository}"),
        Uploaded::Sent => "Pushed".to_owned(),
    })
}
