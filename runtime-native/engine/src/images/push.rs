//! Pushes images, with progress for the client and events.

use std::sync::Arc;

use creel_distribution::PushRequest;
use creel_image::Reference;

use super::image_error;
use super::progress_queue::{ProgressQueue, transfer};
use super::registry::{client, credentials, transfer_error};
use crate::error::Result;
use crate::images::Images;
use crate::progress::ProgressStream;
use crate::proto::{self, ProgressDone, PushedImage, progress::Kind};

impl Images {
    /// Pushes a tag, or all local tags of a repository. Ends if the client disconnects.
    pub fn push(self: &Arc<Self>, request: proto::PushRequest) -> Result<ProgressStream> {
        let options = request.registry.unwrap_or_default();
        let parallel = options.max_concurrent_uploads as usize;
        let request = PushRequest {
            reference: Reference::parse(&request.r#ref).map_err(image_error)?,
            all_tags: request.all_tags,
            registry: client(Some(options)),
            auth: credentials(request.auth),
            parallel,
        };
        let images = Arc::clone(self);
        Ok(transfer(move |lines: Arc<ProgressQueue>| async move {
            let mut done = ProgressDone::default();
            let tagged = lines.clone();
            let pushed = images.pusher.push(request, lines.progress(), |pushed| {
                images.emit_transfer("push", &pushed.reference);
                done.refs.push(pushed.reference.familiar());
                tagged.pushed(PushedImage {
                    tag: pushed.reference.tag().unwrap_or_default().to_owned(),
                    digest: pushed.digest.to_string(),
                    size: pushed.size as i64,
                });
            });
            pushed.await.map_err(transfer_error)?;
            Ok(Kind::Done(done))
        }))
    }
}
