//! Downloads files by HTTP.

mod name;
mod writer;

use std::path::Path;
use std::time::{Duration, SystemTime};

use creel_distribution::registry::{RegistryOptions, http_client};
use creel_failure::Backoff;
use creel_storage::Digest;
use reqwest::header::LAST_MODIFIED;
use reqwest::{Client, Response, StatusCode, Url};
use tokio::sync::mpsc;

use crate::error::{ErrorKind, FilesError, Result};
use crate::thread::on_thread;
use writer::{Download, Part};

const MAX_ATTEMPTS: u32 = 3;
/// Chunks that wait to be written.
const QUEUE: usize = 16;

/// A file on a web server.
#[derive(Debug, Clone, Default)]
pub struct UrlRequest {
    /// http or https.
    pub url: String,
    /// None: any content.
    pub checksum: Option<Digest>,
    /// None: from the response, or else from the URL.
    pub file_name: Option<String>,
    /// Extracts the file if it is a tar archive.
    pub unpack: bool,
}

/// The result of [`fetch_url`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FetchedFile {
    /// Its name in the directory; None if it was extracted.
    pub name: Option<String>,
    pub digest: Digest,
    pub size: u64,
}

/// Downloads a file into `directory`. Like BuildKit, it gives the file the mode 0600 and the time of `Last-Modified`, or else
/// 1970. `progress` gets the received bytes, and the total if the server sends it. Dropping the future ends the download and
/// deletes the incomplete file.
pub async fn fetch_url(
    request: &UrlRequest,
    directory: &Path,
    options: &RegistryOptions,
    progress: &(dyn Fn(u64, Option<u64>) + Send + Sync),
) -> Result<FetchedFile> {
    let url = Url::parse(&request.url)
        .ok()
        .filter(|url| matches!(url.scheme(), "http" | "https") && url.has_host())
        .ok_or_else(|| FilesError::invalid(format!("invalid URL \"{}\"", request.url)))?;
    let client = http_client(options).map_err(|error| FilesError::invalid(error.to_string()))?;
    let fetch = Fetch {
        client,
        url,
        request,
        directory,
        silence: options.silence_timeout,
        progress,
    };
    let mut delays = Backoff::new(options.retry_delay, Duration::MAX);
    for _ in 1..MAX_ATTEMPTS {
        match fetch.attempt().await {
            Err(Failure {
                is_temporary: true, ..
            }) => tokio::time::sleep(delays.next_delay()).await,
            other => return other.map_err(|failure| failure.error),
        }
    }
    fetch.attempt().await.map_err(|failure| failure.error)
}

struct Fetch<'a> {
    client: Client,
    url: Url,
    request: &'a UrlRequest,
    directory: &'a Path,
    /// The longest time without data.
    silence: Duration,
    progress: &'a (dyn Fn(u64, Option<u64>) + Send + Sync),
}

struct Failure {
    error: FilesError,
    /// Another attempt may succeed.
    is_temporary: bool,
}

impl From<FilesError> for Failure {
    fn from(error: FilesError) -> Self {
        Self {
            error,
            is_temporary: false,
        }
    }
}

impl Fetch<'_> {
    async fn attempt(&self) -> std::result::Result<FetchedFile, Failure> {
        let request = self.client.get(self.url.clone());
        let mut response = match tokio::time::timeout(self.silence, request.send()).await {
            Ok(sent) => sent.map_err(|error| self.failure(&error))?,
            Err(_) => return Err(self.silent()),
        };
        self.check_status(response.status())?;
        let total = response.content_length();
        let (sender, receiver) = mpsc::channel(QUEUE);
        let download = Download {
            url: shown(&self.url),
            directory: self.directory.to_owned(),
            name: self.name_of(&response),
            modified: modified(&response),
            checksum: self.request.checksum.clone(),
            unpack: self.request.unpack,
        };
        let written = on_thread("fetch", move || download.write(receiver));
        let read = async move {
            // Dropped at the end of this block: without an end, the writer deletes the file.
            let sender = sender;
            let mut received = 0;
            loop {
                let chunk = match tokio::time::timeout(self.silence, response.chunk()).await {
                    Ok(read) => read.map_err(|error| self.failure(&error))?,
                    Err(_) => return Err(self.silent()),
                };
                let Some(chunk) = chunk else { break };
                received += chunk.len() as u64;
                if sender.send(Part::Data(chunk)).await.is_err() {
                    // The writer has failed, and returns its error.
                    return Ok(());
                }
                (self.progress)(received, total);
            }
            let _ = sender.send(Part::End).await;
            Ok(())
        };
        let (read, written) = tokio::join!(read, written);
        read?;
        Ok(written?)
    }

    fn name_of(&self, response: &Response) -> String {
        let given = self.request.file_name.as_deref();
        name::choose(given, response.headers(), &self.url)
    }

    fn check_status(&self, status: StatusCode) -> std::result::Result<(), Failure> {
        if status.is_success() {
            return Ok(());
        }
        let kind = match status {
            StatusCode::NOT_FOUND | StatusCode::GONE => ErrorKind::NotFound,
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => ErrorKind::Unauthorized,
            _ => ErrorKind::Unavailable,
        };
        let text = format!(
            "Get \"{}\": invalid response status {}",
            shown(&self.url),
            status.as_u16()
        );
        Err(Failure {
            error: FilesError::new(kind, text),
            is_temporary: status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS,
        })
    }

    fn failure(&self, error: &reqwest::Error) -> Failure {
        let mut cause: &dyn std::error::Error = error;
        while let Some(inner) = cause.source() {
            cause = inner;
        }
        let text = format!("Get \"{}\": {cause}", shown(&self.url));
        Failure {
            error: FilesError::new(ErrorKind::Unavailable, text),
            // A wrong name or address stays wrong.
            is_temporary: !error.is_connect() && !error.is_redirect(),
        }
    }

    fn silent(&self) -> Failure {
        let text = format!(
            "Get \"{}\": no data received for {} seconds",
            shown(&self.url),
            self.silence.as_secs_f32()
        );
        Failure {
            error: FilesError::new(ErrorKind::Unavailable, text),
            is_temporary: true,
        }
    }
}

fn modified(response: &Response) -> SystemTime {
    let header = response.headers().get(LAST_MODIFIED);
    header
        .and_then(|value| value.to_str().ok())
        // HTTP's dates end in GMT; some servers write UTC.
        .and_then(|text| httpdate::parse_http_date(&text.replace("UTC", "GMT")).ok())
        .unwrap_or(SystemTime::UNIX_EPOCH)
}

/// A URL without its password, and without its query, which may contain a signature that grants access.
fn shown(url: &Url) -> String {
    let mut url = url.clone();
    url.set_query(None);
    // Fails only for URLs that cannot have one.
    let _ = url.set_password(None);
    url.to_string()
}
