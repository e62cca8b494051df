use std::sync::Arc;

use bytes::Bytes;
use creel_image::{Descriptor, Reference};
use creel_storage::Digest;
use reqwest::header::{ACCEPT, CONTENT_LENGTH, CONTENT_TYPE, HeaderMap, HeaderValue, LINK};
use reqwest::{Method, Url};

use super::endpoint::{Call, Endpoint};
use super::error::{ErrorKind, RegistryError, Result};
use super::manifest::{ACCEPTED, MAX_MANIFEST, Manifest, schema_1};
use super::response;
use super::retry::{Attempts, Report, Wait};

const MAX_TAGS_RESPONSE: usize = 16 << 20;
const MAX_TAGS: usize = 100_000;
const DIGEST_HEADER: &str = "docker-content-digest";

/// One repository of one registry. Cheap to clone; clones share connections and tokens.
#[derive(Clone)]
pub struct Repository {
    reference: Arc<Reference>,
    /// In the order in which they are tried. The last is the registry itself, the only one for writes.
    endpoints: Arc<[Arc<Endpoint>]>,
    report: Report,
}

/// A response with a small body.
struct Answer {
    headers: HeaderMap,
    body: Bytes,
    url: Url,
}

impl Repository {
    pub(super) fn new(reference: &Reference, endpoints: Vec<Arc<Endpoint>>) -> Self {
        Self {
            reference: Arc::new(reference.clone()),
            endpoints: endpoints.into(),
            report: None,
        }
    }

    /// The same repository; calls on it report each wait before a retry to `report`.
    pub fn on_wait(&self, report: impl Fn(&Wait) + Send + Sync + 'static) -> Self {
        Self {
            report: Some(Arc::new(report)),
            ..self.clone()
        }
    }

    /// The manifest or index of a tag or digest.
    pub async fn manifest(&self, tag_or_digest: &str) -> Result<Manifest> {
        let call = self.manifest_call(Method::GET, tag_or_digest)?;
        let wanted = tag_or_digest.parse::<Digest>().ok();
        let (call, wanted) = (&call, wanted.as_ref());
        let read = |endpoint: Arc<Endpoint>| async move {
            let response = small(&endpoint, call, MAX_MANIFEST).await?;
            verified(response, wanted).inspect_err(|_| endpoint.avoid())
        };
        let found = self.read(read).await;
        found.map_err(|error| self.of_pull(error, tag_or_digest))
    }

    /// Media type, digest and size of the manifest of a tag or digest. Docker Hub does not count this as a pull.
    pub async fn head(&self, tag_or_digest: &str) -> Result<Descriptor> {
        match self.describe(tag_or_digest).await? {
            Some(descriptor) => Ok(descriptor),
            None => Ok(self.manifest(tag_or_digest).await?.descriptor),
        }
    }

    /// The repository's name, with its registry.
    pub(super) fn name(&self) -> String {
        format!("{}/{}", self.reference.domain(), self.reference.path())
    }

    /// What the headers say about a manifest. Not every registry sends all of them.
    pub(super) async fn describe(&self, tag_or_digest: &str) -> Result<Option<Descriptor>> {
        let call = &self.manifest_call(Method::HEAD, tag_or_digest)?;
        let read = |endpoint: Arc<Endpoint>| async move { small(&endpoint, call, MAX_MANIFEST).await };
        let found = self.read(read).await;
        let headers = found.map_err(|error| self.of_pull(error, tag_or_digest))?.headers;
        let digest = text(&headers, DIGEST_HEADER).and_then(|digest| digest.parse().ok());
        let size = text(&headers, CONTENT_LENGTH.as_str()).and_then(|size| size.parse().ok());
        Ok(match (media_type(&headers), digest, size) {
            (Ok(media_type), Some(digest), Some(size)) => Some(Descriptor {
                media_type,
                digest,
                size,
            }),
            _ => None,
        })
    }

    /// Downloads and verifies a small blob; more than `limit` bytes are an error.
    pub async fn read_blob(&self, blob: &Descriptor, limit: u64) -> Result<Bytes> {
        if blob.size > limit {
            let text = format!("blob {} has {} bytes, more than {limit}", blob.digest, blob.size);
            return Err(RegistryError::damaged(text));
        }
        let mut reader = self.blob(blob, 0).await?;
        let mut bytes = Vec::new();
        while let Some(more) = reader.next().await? {
            bytes.extend_from_slice(&more);
        }
        Ok(bytes.into())
    }

    /// The size of a blob of the repository.
    pub async fn has_blob(&self, digest: &Digest) -> Result<Option<u64>> {
        let call = &self.blob_call(Method::HEAD, digest, &self.scopes("pull"));
        size_of(
            self.read(|endpoint| async move { small(&endpoint, call, 0).await })
                .await,
        )
    }

    /// Whether the registry itself has a blob, requested with a token for pushing.
    pub(super) async fn holds(&self, digest: &Digest) -> Result<bool> {
        let call = &self.blob_call(Method::HEAD, digest, &self.scopes("pull,push"));
        let found = size_of(
            self.write(|endpoint| async move { small(&endpoint, call, 0).await })
                .await,
        )?;
        Ok(found.is_some())
    }

    /// All tags.
    pub async fn tags(&self) -> Result<Vec<String>> {
        #[derive(serde::Deserialize)]
        struct Page {
            tags: Option<Vec<String>>,
        }
        let name = self.reference.familiar_name();
        let mut tags = Vec::new();
        let mut target = self.path("tags/list?n=1000");
        loop {
            let call = &Call::new(Method::GET, target, &self.scopes("pull"));
            let read =
                |endpoint: Arc<Endpoint>| async move { small(&endpoint, call, MAX_TAGS_RESPONSE).await };
            let response = self
                .read(read)
                .await
                .map_err(|error| error.of_pull(&name, &name))?;
            let page: Page = serde_json::from_slice(&response.body).map_err(|error| {
                RegistryError::damaged(format!("the tags of {name} cannot be read: {error}"))
            })?;
            let page = page.tags.unwrap_or_default();
            let next = text(&response.headers, LINK.as_str()).and_then(next_page);
            let (Some(next), false) = (next, page.is_empty()) else {
                tags.extend(page);
                return Ok(tags);
            };
            tags.extend(page);
            if tags.len() > MAX_TAGS {
                return Err(RegistryError::damaged(format!(
                    "{name} has more than {MAX_TAGS} tags"
                )));
            }
            target = response
                .url
                .join(next)
                .map_or_else(|_| next.to_owned(), String::from);
        }
    }

    /// Uploads a manifest or index under a tag or its digest. Returns its digest.
    pub async fn put_manifest(
        &self,
        tag_or_digest: &str,
        media_type: &str,
        document: Bytes,
    ) -> Result<Digest> {
        let digest = Digest::of(&document);
        let mut call = self.manifest_call(Method::PUT, tag_or_digest)?;
        call.scopes = self.scopes("pull,push");
        let kind = HeaderValue::from_str(media_type)
            .map_err(|_| RegistryError::invalid(format!("invalid media type {media_type:?}")))?;
        call.headers.insert(CONTENT_TYPE, kind);
        call.body = document;
        let call = &call;
        let response = self
            .write(|endpoint| async move { small(&endpoint, call, MAX_MANIFEST).await })
            .await?;
        match text(&response.headers, DIGEST_HEADER) {
            Some(stored) if stored.starts_with("sha256:") && stored != digest.as_str() => {
                let text = format!("the registry stored {stored} instead of {digest}");
                Err(RegistryError::damaged(text))
            }
            _ => Ok(digest),
        }
    }

    /// Tries each server in order, and retries if that may help.
    pub(super) async fn read<T, F>(&self, once: impl Fn(Arc<Endpoint>) -> F) -> Result<T>
    where
        F: Future<Output = Result<T>>,
    {
        let mut attempts = self.attempts();
        loop {
            match self.read_once(&once).await {
                Err(error) => attempts.wait(error).await?,
                found => return found,
            }
        }
    }

    /// Tries each server in order.
    pub(super) async fn read_once<T, F>(&self, once: &impl Fn(Arc<Endpoint>) -> F) -> Result<T>
    where
        F: Future<Output = Result<T>>,
    {
        let (registry, mirrors) = self.split();
        for mirror in mirrors.iter().filter(|mirror| !mirror.is_avoided()) {
            match once(mirror.clone()).await {
                Ok(found) => return Ok(found),
                Err(error) => tracing::info!(%error, "a mirror failed; trying the next server"),
            }
        }
        once(registry.clone()).await
    }

    /// Sends a request to the registry itself, and retries if that may help.
    pub(super) async fn write<T, F>(&self, once: impl Fn(Arc<Endpoint>) -> F) -> Result<T>
    where
        F: Future<Output = Result<T>>,
    {
        let mut attempts = self.attempts();
        loop {
            match once(self.registry().clone()).await {
                Err(error) => attempts.wait(error).await?,
                found => return found,
            }
        }
    }

    pub(super) fn attempts(&self) -> Attempts {
        let options = &self.registry().options;
        Attempts::new(options.max_attempts, options.retry_delay, self.report.clone())
    }

    fn split(&self) -> (&Arc<Endpoint>, &[Arc<Endpoint>]) {
        let (registry, mirrors) = self.endpoints.split_last().expect("a repository has a server");
        (registry, mirrors)
    }

    /// Bypasses the mirrors from now on, because one sent damaged content. For callers that verify digests
    /// themselves.
    pub fn avoid_mirrors(&self) {
        self.endpoints.iter().for_each(|endpoint| endpoint.avoid());
    }

    /// The server for writes.
    pub(super) fn registry(&self) -> &Arc<Endpoint> {
        self.split().0
    }

    /// The token scope for `actions` on this repository.
    pub(super) fn scopes(&self, actions: &str) -> Vec<String> {
        vec![format!("repository:{}:{actions}", self.reference.path())]
    }

    pub(super) fn path(&self, rest: &str) -> String {
        format!("v2/{}/{rest}", self.reference.path())
    }

    pub(super) fn blob_call(&self, method: Method, digest: &Digest, scopes: &[String]) -> Call {
        Call {
            missing: "BLOB_UNKNOWN",
            ..Call::new(method, self.path(&format!("blobs/{digest}")), scopes)
        }
    }

    fn manifest_call(&self, method: Method, tag_or_digest: &str) -> Result<Call> {
        let word = |b: u8| b.is_ascii_alphanumeric() || b"_.-".contains(&b);
        let tag = tag_or_digest.len() <= 128
            && tag_or_digest.bytes().all(word)
            && !tag_or_digest.starts_with(['.', '-']);
        if tag_or_digest.is_empty() || !(tag || tag_or_digest.parse::<Digest>().is_ok()) {
            return Err(RegistryError::invalid("invalid reference format"));
        }
        let mut call = Call::new(
            method,
            self.path(&format!("manifests/{tag_or_digest}")),
            &self.scopes("pull"),
        );
        call.missing = "MANIFEST_UNKNOWN";
        call.headers.insert(
            ACCEPT,
            HeaderValue::from_str(&ACCEPTED.join(", ")).expect("media types are ASCII"),
        );
        Ok(call)
    }

    fn of_pull(&self, error: RegistryError, tag_or_digest: &str) -> RegistryError {
        let name = self.reference.familiar_name();
        let separator = if tag_or_digest.contains(':') { '@' } else { ':' };
        error.of_pull(&name, &format!("{name}{separator}{tag_or_digest}"))
    }
}

/// A request whose response is read as a whole.
async fn small(endpoint: &Endpoint, call: &Call, limit: usize) -> Result<Answer> {
    let mut response = endpoint.exchange(call, false).await?;
    // Some servers refuse HEAD, and none can say why in its answer. A missing blob needs no reason.
    let status = response.status().as_u16();
    if call.method == Method::HEAD && status >= 300 && (status, call.missing) != (404, "BLOB_UNKNOWN") {
        let get = Call {
            method: Method::GET,
            ..call.clone()
        };
        response = endpoint.exchange(&get, false).await?;
    }
    let response = endpoint.accepted(call, response).await?;
    let (headers, url) = (response.headers().clone(), response.url().clone());
    let body = match call.method {
        Method::HEAD => Bytes::new(),
        _ => response::body(response, limit, endpoint.options.silence_timeout).await?,
    };
    Ok(Answer { headers, body, url })
}

/// The size in a response about a blob; none if it does not exist.
fn size_of(found: Result<Answer>) -> Result<Option<u64>> {
    match found {
        Ok(response) => {
            let size = text(&response.headers, CONTENT_LENGTH.as_str()).and_then(|size| size.parse().ok());
            Ok(Some(size.unwrap_or_default()))
        }
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

fn verified(response: Answer, wanted: Option<&Digest>) -> Result<Manifest> {
    let digest = Digest::of(&response.body);
    let stated = text(&response.headers, DIGEST_HEADER).and_then(|digest| digest.parse::<Digest>().ok());
    if let Some(wanted) = wanted.or(stated.as_ref()).filter(|wanted| **wanted != digest) {
        let text = format!("manifest verification failed for digest {wanted}: received digest {digest}");
        return Err(RegistryError::damaged(text));
    }
    let descriptor = Descriptor {
        media_type: media_type(&response.headers)?,
        digest,
        size: response.body.len() as u64,
    };
    Ok(Manifest {
        descriptor,
        document: response.body,
    })
}

fn media_type(headers: &HeaderMap) -> Result<String> {
    let kind = text(headers, CONTENT_TYPE.as_str()).unwrap_or_default();
    let kind = kind.split(';').next().unwrap_or_default().trim();
    if kind.starts_with("application/vnd.docker.distribution.manifest.v1+") {
        return Err(schema_1());
    }
    if !ACCEPTED.contains(&kind) {
        let text = format!("unsupported manifest format {kind:?}");
        return Err(RegistryError::new(ErrorKind::Unsupported, text));
    }
    Ok(kind.to_owned())
}

fn text<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}

/// The address in `</v2/…>; rel="next"`.
fn next_page(link: &str) -> Option<&str> {
    let (address, relation) = link.strip_prefix('<')?.split_once('>')?;
    relation.contains("next").then_some(address)
}
