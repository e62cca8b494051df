//! Unpacks the layers of an image in order, each while it is downloaded.

use std::io;
use std::sync::Arc;

use creel_storage::Digest;

use super::PullContext;
use super::download::{Download, Follower};
use super::verified::Verified;
use crate::error::{Error, Result};
use crate::progress::layer_id;

/// A layer that may have to be unpacked.
pub(crate) struct Layer {
    /// The digest of its blob.
    pub(crate) blob: Digest,
    pub(crate) size: u64,
    pub(crate) diff_id: Digest,
    pub(crate) chain: Digest,
    pub(crate) parent: Option<Digest>,
    pub(crate) download: Arc<Download>,
}

/// Unpacks the layers, bottom first.
pub(crate) fn unpack(context: &Arc<PullContext>, layers: Vec<Layer>) -> Result<()> {
    for layer in layers {
        let Some(locked) = context.layers.lock(&layer.chain, &context.cancellation) else {
            return Err(Error::Cancelled);
        };
        if context.store.driver().layer(&layer.chain).is_none() {
            apply(context, &layer)?;
        }
        drop(locked);
        // The blob of a layer that was unpacked before may still be on its way.
        layer.download.wait_for_end().map_err(|_| Error::Cancelled)?;
        context.progress.state(layer_id(&layer.blob), "Pull complete");
    }
    Ok(())
}

fn apply(context: &Arc<PullContext>, layer: &Layer) -> Result<()> {
    let counter = context
        .progress
        .counter(layer_id(&layer.blob), "Extracting", layer.size);
    let (pull, download) = (Arc::downgrade(context), Arc::clone(&layer.download));
    // Clients expect the progress of a layer's steps one after the other, so this one is shown after the download.
    let follower = Follower::new(Arc::clone(&download), move |bytes| {
        if pull.upgrade().is_none_or(|pull| pull.cancellation.is_cancelled()) {
            return Err(io::Error::other("cancelled"));
        }
        if download.is_whole() {
            counter.set(bytes);
        }
        Ok(())
    });
    let mut verified =
        Verified::new(follower, layer.diff_id.clone()).map_err(|e| Error::io("start a thread", e))?;
    let driver = context.store.driver();
    match driver.apply_layer(&layer.chain, layer.parent.as_ref(), &mut verified) {
        Ok(_) => Ok(()),
        // The download reports its own error, which explains this one.
        Err(_) if layer.download.is_failed() || context.cancellation.is_cancelled() => Err(Error::Cancelled),
        Err(error) => Err(error.into()),
    }
}
