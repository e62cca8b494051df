//! Serves manifests and blobs of local images to other nodes.

use std::io::{Seek, SeekFrom};
use std::sync::Arc;
use std::time::Duration;

use creel_storage::Digest;

use super::image_error;
use crate::blocking::blocking;
use crate::error::{EngineError, ErrorCode, Result};
use crate::images::Images;
use crate::proto;
use crate::spawn::spawn;

/// The timeout for a client that does not read a blob's data.
const WRITE_TIMEOUT: Duration = Duration::from_secs(60);
/// The maximum number of blobs per call.
const MAX_BLOBS: usize = 10_000;

impl Images {
    /// The manifest of an image; for a name with a digest, the manifest or index with that digest.
    pub fn manifest(&self, name: &str) -> Result<proto::ImageManifest> {
        let (image, manifest) = self.store.manifest(name).map_err(image_error)?;
        Ok(proto::ImageManifest {
            digest: manifest.descriptor.digest.to_string(),
            media_type: manifest.descriptor.media_type,
            document: manifest.document,
            image_id: image.id.to_string(),
        })
    }

    /// The sizes of the blobs that are complete, -1 for the others.
    pub fn stat_blobs(&self, digests: &[String]) -> Result<Vec<i64>> {
        if digests.len() > MAX_BLOBS {
            let text = format!(
                "{} blobs are too many for one call: the limit is {MAX_BLOBS}",
                digests.len()
            );
            return Err(EngineError::invalid(text));
        }
        let digests = digests.iter().map(|d| digest_of(d)).collect::<Result<Vec<_>>>()?;
        let sizes = self.store.whole_blobs(&digests);
        Ok(sizes
            .into_iter()
            .map(|size| size.map_or(-1, |size| size as i64))
            .collect())
    }

    /// Returns a socket from which a blob can be read. The blob is protected from deletion meanwhile.
    pub fn read_blob(self: &Arc<Self>, request: &proto::ReadBlobRequest) -> Result<proto::StreamReply> {
        let digest = digest_of(&request.digest)?;
        let store = &self.store;
        let Some(Some(size)) = store.whole_blobs(std::slice::from_ref(&digest)).pop() else {
            return Err(EngineError::new(
                ErrorCode::NoSuchImage,
                format!("blob {digest} not found"),
            ));
        };
        if request.offset > size {
            let text = format!(
                "blob {digest} has {size} bytes: the offset {} is beyond its end",
                request.offset
            );
            return Err(EngineError::invalid(text));
        }
        // The open file stays readable even if the image is removed before the lease starts.
        let mut file = store.content().reader(&digest).map_err(image_error)?;
        file.seek(SeekFrom::Start(request.offset))
            .map_err(|e| EngineError::io(format_args!("read blob {digest}"), e))?;
        let socket = self.stream_sockets.create()?;
        let reply = proto::StreamReply {
            socket: socket.path(),
            raw: true,
        };
        let images = self.clone();
        spawn(async move {
            let Some(stream) = socket.accept().await else {
                return;
            };
            let sent = blocking(move || {
                let mut lease = images.store.lease();
                lease.protect_blob(&digest);
                let send = || {
                    let mut stream = stream.into_std()?;
                    stream.set_nonblocking(false)?;
                    stream.set_write_timeout(Some(WRITE_TIMEOUT))?;
                    std::io::copy(&mut file, &mut stream)
                };
                send().map_err(|e| EngineError::io(format_args!("send blob {digest}"), e))
            });
            if let Err(error) = sent.await {
                // The client notices the missing data by the blob's size, and requests the rest.
                tracing::debug!(%error, "cannot send a whole blob");
            }
        });
        Ok(reply)
    }
}

fn digest_of(text: &str) -> Result<Digest> {
    text.parse()
        .map_err(|e: creel_storage::StorageError| EngineError::invalid(e.to_string()))
}
