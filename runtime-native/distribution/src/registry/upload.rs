//! Uploads blobs to a registry.

use std::io::{self, Read};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use creel_image::Descriptor;
use reqwest::header::{
    AUTHORIZATION, CONTENT_LENGTH, CONTENT_RANGE, CONTENT_TYPE, HeaderMap, HeaderValue, LOCATION, RANGE,
};
use reqwest::{Body, Method, Response, Url};
use tokio::sync::mpsc::Sender;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;

use super::endpoint::{Call, Endpoint};
use super::error::{ErrorKind, RegistryError, Result, Retry};
use super::repository::Repository;
use super::response;
use super::transport;

/// The number of bytes that are read at once, and the number of pieces that may wait to be sent.
const PIECE: usize = 256 << 10;
const PIECES: usize = 4;
/// The additional timeout for a registry to store a completely received blob.
const STORING: u32 = 10;

/// The content of a blob. It is opened again at an offset when an upload continues after an interruption.
pub trait BlobSource: Send + Sync + 'static {
    /// The blob's bytes from `offset` on. Called and read on a blocking thread.
    fn open(&self, offset: u64) -> io::Result<Box<dyn Read + Send>>;
}

impl<F> BlobSource for F
where
    F: Fn(u64) -> io::Result<Box<dyn Read + Send>> + Send + Sync + 'static,
{
    fn open(&self, offset: u64) -> io::Result<Box<dyn Read + Send>> {
        self(offset)
    }
}

/// The result of an upload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Uploaded {
    /// The repository already had the blob.
    Exists,
    /// The registry mounted the blob from this other repository, without an upload.
    MountedFrom(String),
    Sent,
}

/// The blob, its destination and the progress callback.
struct Upload {
    endpoint: Arc<Endpoint>,
    blob: Descriptor,
    scopes: Vec<String>,
    source: Arc<dyn BlobSource>,
    progress: Arc<dyn Fn(u64) + Send + Sync>,
}

/// Where an upload continues.
struct Position {
    /// Changes with each response.
    url: Url,
    /// How many bytes the registry has.
    offset: u64,
}

/// The state of a request body.
#[derive(Default)]
struct Sending {
    /// How many bytes the connection has accepted.
    taken: AtomicU64,
    failed: Mutex<Option<RegistryError>>,
}

impl Repository {
    /// Uploads a blob, unless the repository has it or can mount it from one of `mounts` (paths of repositories on
    /// the same registry). `progress` is called with the number of sent bytes.
    pub async fn upload_blob(
        &self,
        blob: &Descriptor,
        mounts: &[String],
        source: Arc<dyn BlobSource>,
        progress: impl Fn(u64) + Send + Sync + 'static,
    ) -> Result<Uploaded> {
        if self.holds(&blob.digest).await? {
            return Ok(Uploaded::Exists);
        }
        let mut session = None;
        for from in mounts {
            // If mounting fails, the blob is uploaded.
            match self.mount(blob, from).await {
                Ok(None) => return Ok(Uploaded::MountedFrom(from.clone())),
                Ok(begun) => session = begun,
                Err(error) => {
                    tracing::info!(%error, from, "cannot mount a blob from another repository; uploading it")
                }
            }
        }
        let upload = Upload {
            endpoint: self.registry().clone(),
            blob: blob.clone(),
            scopes: self.scopes("pull,push"),
            source,
            progress: Arc::new(progress),
        };
        let mut attempts = self.attempts();
        let mut resumed: Option<Position> = None;
        loop {
            let is_resumed = resumed.is_some();
            let mut at = match (resumed.take(), session.take()) {
                (Some(at), _) => at,
                (None, Some(url)) => Position { url, offset: 0 },
                (None, None) => match self.begin(Vec::new(), String::new()).await? {
                    Some(url) => Position { url, offset: 0 },
                    None => return Ok(Uploaded::Sent),
                },
            };
            let Err(error) = upload.send(&mut at).await else {
                return Ok(Uploaded::Sent);
            };
            if is_resumed && error.retry() == Retry::No {
                // A registry may describe an upload that it cannot continue. A new one shows whether the error lasts.
                attempts
                    .wait(error.with_retry(Retry::Later(Some(Duration::ZERO))))
                    .await?;
            } else {
                attempts.wait(error).await?;
                resumed = upload.position(&at.url).await;
            }
            // The registry may have completed the upload although its answer was lost.
            if resumed.is_none() && at.offset == blob.size && self.holds(&blob.digest).await? {
                return Ok(Uploaded::Sent);
            }
        }
    }

    /// Mounts the blob of another repository. If the registry does not support it, it starts an upload instead.
    async fn mount(&self, blob: &Descriptor, from: &str) -> Result<Option<Url>> {
        let query = format!("?mount={}&from={from}", blob.digest);
        self.begin(vec![format!("repository:{from}:pull")], query).await
    }

    /// Starts an upload. None: the registry has the blob now.
    async fn begin(&self, more_scopes: Vec<String>, query: String) -> Result<Option<Url>> {
        let mut call = Call::new(
            Method::POST,
            self.path(&format!("blobs/uploads/{query}")),
            &self.scopes("pull,push"),
        );
        call.scopes.extend(more_scopes);
        let call = &call;
        self.write(|endpoint| async move {
            let response = endpoint.send(call).await?;
            match response.status().as_u16() {
                201 => Ok(None),
                _ => next_session(&response).map(Some),
            }
        })
        .await
    }
}

impl Upload {
    /// Where an interrupted upload continues; none if the registry has discarded or completed it.
    async fn position(&self, session: &Url) -> Option<Position> {
        let call = Call::new(Method::GET, session.clone(), &self.scopes);
        let response = self.endpoint.send(&call).await.ok()?;
        let range = response.headers().get(RANGE)?.to_str().ok()?;
        let last: u64 = range.rsplit('-').next()?.parse().ok()?;
        // "0-0" means either no bytes or one byte.
        let offset = if last == 0 { 0 } else { last + 1 };
        let url = next_session(&response).ok()?;
        (offset <= self.blob.size).then_some(Position { url, offset })
    }

    /// Sends what the registry lacks of the blob, and completes the upload.
    async fn send(&self, at: &mut Position) -> Result<()> {
        if at.offset < self.blob.size {
            at.url = next_session(&self.patch(&at.url, at.offset).await?)?;
            at.offset = self.blob.size;
        }
        let mut url = at.url.clone();
        url.query_pairs_mut()
            .append_pair("digest", self.blob.digest.as_str());
        let headers = self.headers(&url).await?;
        let connection = self.endpoint.connection().await?;
        let put = connection
            .request(Method::PUT, &url)
            .headers(headers)
            .header(CONTENT_LENGTH, 0);
        let storing = self.endpoint.options.silence_timeout * STORING;
        self.accepted(transport::send(put, &url, storing).await?).await?;
        Ok(())
    }

    /// Sends all bytes in one request.
    async fn patch(&self, session: &Url, offset: u64) -> Result<Response> {
        let (size, silence) = (self.blob.size, self.endpoint.options.silence_timeout);
        let mut headers = self.headers(session).await?;
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/octet-stream"));
        headers.insert(CONTENT_LENGTH, (size - offset).into());
        if offset > 0 {
            let range = HeaderValue::from_str(&format!("{offset}-{}", size - 1)).expect("a range is ASCII");
            headers.insert(CONTENT_RANGE, range);
        }
        let sending = Arc::new(Sending::default());
        let body = self.body(offset, sending.clone());
        let connection = self.endpoint.connection().await?;
        let patch = connection
            .request(Method::PATCH, session)
            .headers(headers)
            .body(body);
        let response = transport::send(patch, session, Duration::MAX);
        tokio::pin!(response);
        loop {
            let seen = sending.taken.load(Ordering::Relaxed);
            let wait = if seen == size - offset {
                silence * STORING
            } else {
                silence
            };
            match tokio::time::timeout(wait, &mut response).await {
                Ok(response) => {
                    // A read error is the cause, whatever the connection reports.
                    if let Some(error) = sending.failed.lock().expect("no panic holds it").take() {
                        return Err(error);
                    }
                    return self.accepted(response?).await;
                }
                Err(_) if sending.taken.load(Ordering::Relaxed) == seen => {
                    return Err(transport::silent(session, wait));
                }
                Err(_) => {}
            }
        }
    }

    async fn headers(&self, url: &Url) -> Result<HeaderMap> {
        let mut headers = HeaderMap::new();
        if let Some(authorization) = self.endpoint.authorization(url, &self.scopes).await? {
            headers.insert(AUTHORIZATION, authorization);
        }
        Ok(headers)
    }

    async fn accepted(&self, response: Response) -> Result<Response> {
        match response.status().as_u16() {
            200..=299 => Ok(response),
            401 => {
                // The token has expired: the next attempt gets another one.
                self.endpoint.learn(response.headers()).await;
                let error = response::error_of(response, "", self.endpoint.options.silence_timeout).await;
                Err(error.with_retry(Retry::Later(Some(Duration::ZERO))))
            }
            _ => Err(response::error_of(
                response,
                "BLOB_UPLOAD_UNKNOWN",
                self.endpoint.options.silence_timeout,
            )
            .await),
        }
    }

    /// The blob from `offset` on, read on a separate thread.
    fn body(&self, offset: u64, sending: Arc<Sending>) -> Body {
        let (sender, receiver) = tokio::sync::mpsc::channel::<io::Result<Bytes>>(PIECES);
        let (source, left) = (self.source.clone(), self.blob.size - offset);
        let errors = sending.clone();
        tokio::task::spawn_blocking(move || {
            if let Err(error) = read(source.as_ref(), offset, left, &sender) {
                let text = format!("cannot read the blob that is pushed: {error}");
                *errors.failed.lock().expect("no panic holds it") =
                    Some(RegistryError::new(ErrorKind::Io, text));
                let _ = sender.blocking_send(Err(error));
            }
        });
        let progress = self.progress.clone();
        Body::wrap_stream(ReceiverStream::new(receiver).map(move |piece| {
            if let Ok(piece) = &piece {
                let length = piece.len() as u64;
                let taken = sending.taken.fetch_add(length, Ordering::Relaxed) + length;
                progress(offset + taken);
            }
            piece
        }))
    }
}

/// Sends `left` bytes until the receiver is closed.
fn read(
    source: &dyn BlobSource,
    offset: u64,
    mut left: u64,
    to: &Sender<io::Result<Bytes>>,
) -> io::Result<()> {
    let mut reader = source.open(offset)?;
    while left > 0 {
        let mut piece = vec![0; PIECE.min(left as usize)];
        reader.read_exact(&mut piece)?;
        left -= piece.len() as u64;
        if to.blocking_send(Ok(piece.into())).is_err() {
            break;
        }
    }
    Ok(())
}

/// The address for continuing an upload, from the last response.
fn next_session(response: &Response) -> Result<Url> {
    let location = response.headers().get(LOCATION);
    let location = location
        .ok_or_else(|| RegistryError::damaged("the registry did not return an address for the upload"))?;
    transport::location(response.url(), location)
}
