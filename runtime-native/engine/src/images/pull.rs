//! Pulls images, with progress for the client and events.

use std::path::Path;
use std::sync::Arc;

use creel_distribution::{PullRequest, Pulled};
use creel_image::Reference;

use super::image_error;
use super::progress_queue::transfer;
use super::registry::{client, credentials, peers, transfer_error};
use crate::error::{EngineError, Result};
use crate::images::Images;
use crate::progress::ProgressStream;
use crate::proto::{self, ProgressDone, progress::Kind};

impl Images {
    /// Pulls an image, or all tags of a repository. Ends if the client disconnects.
    pub fn pull(self: &Arc<Self>, request: proto::PullRequest) -> Result<ProgressStream> {
        let reference = Reference::parse(&request.r#ref).map_err(image_error)?;
        let peers = match request.peer_socket.as_str() {
            "" if request.only_peers => return Err(EngineError::invalid("only_peers needs a peer_socket")),
            "" => None,
            socket => Some(peers(&reference, Path::new(socket))?),
        };
        let options = request.registry.unwrap_or_default();
        let parallel = options.max_concurrent_downloads as usize;
        let cache_key = Some(request.cache_key).filter(|key| !key.is_empty());
        let request = PullRequest {
            reference,
            platform: request.platform,
            all_tags: request.all_tags,
            registry: client(Some(options)),
            auth: credentials(request.auth),
            peers,
            only_peers: request.only_peers,
            parallel,
        };
        let images = Arc::clone(self);
        Ok(transfer(move |lines| async move {
            let for_build = cache_key.is_some();
            let pulled = images.puller.pull_to(request, cache_key, lines.progress());
            let pulled = pulled.await.map_err(transfer_error)?;
            if for_build {
                let pinned = |image: &Pulled| format!("{}@{}", image.reference.familiar_name(), image.digest);
                return Ok(Kind::Done(ProgressDone {
                    ids: Vec::new(),
                    refs: pulled.iter().map(pinned).collect(),
                }));
            }
            for image in &pulled {
                images.emit_transfer("pull", &image.reference);
            }
            Ok(done(&pulled))
        }))
    }

    /// Emits the event of a pull or push: like in dockerd, the id is the name with its tag.
    pub(super) fn emit_transfer(&self, action: &str, reference: &Reference) {
        let labels = self
            .find(&reference.to_string())
            .map(|image| image.config.config.labels.clone());
        let name = [("name".to_owned(), reference.familiar_name())];
        let attributes = labels.unwrap_or_default().into_iter().chain(name);
        self.events
            .emit("image", action, &reference.familiar(), attributes);
    }
}

fn done(pulled: &[Pulled]) -> Kind {
    Kind::Done(ProgressDone {
        ids: pulled.iter().map(|image| image.id.to_string()).collect(),
        refs: pulled.iter().map(|image| image.reference.familiar()).collect(),
    })
}
