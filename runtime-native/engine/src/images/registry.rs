//! Converts registry options, credentials and errors, and implements the calls that need no image: search, login,
//! tags.

use std::path::Path;
use std::sync::Arc;

use creel_distribution::registry::{
    self, Document, DocumentCache, ErrorKind, IndexEntry, Registry, RegistryError, Repository,
};
use creel_distribution::{Error, Wanted};
use creel_image::{ImageConfig, Reference};

use super::image_error;
use crate::clock::parse_rfc3339;
use crate::error::{EngineError, ErrorCode, Result};
use crate::images::Images;
use crate::progress::ProgressStream;
use crate::proto;

/// Converts an error of a registry.
pub fn registry_error(error: RegistryError) -> EngineError {
    let code = match error.kind() {
        ErrorKind::NotFound => ErrorCode::RegistryNotFound,
        ErrorKind::InvalidArgument => ErrorCode::InvalidParameter,
        ErrorKind::Unauthorized => ErrorCode::RegistryUnauthorized,
        ErrorKind::Forbidden => ErrorCode::RegistryForbidden,
        ErrorKind::RateLimited => ErrorCode::RegistryRateLimited,
        ErrorKind::Unavailable => ErrorCode::RegistryUnavailable,
        ErrorKind::Damaged => ErrorCode::RegistryBadContent,
        ErrorKind::Unsupported => ErrorCode::UnsupportedImage,
        ErrorKind::Io => ErrorCode::Internal,
    };
    EngineError::new(code, error.to_string())
}

/// Converts an error of a pull or push.
pub fn transfer_error(error: Error) -> EngineError {
    match error {
        // Docker's client responds to a 401 by asking for a password, so dockerd only returns it for a login.
        Error::Registry(error) if error.kind() == ErrorKind::Unauthorized => {
            EngineError::new(ErrorCode::RegistryLoginRequired, error.to_string())
        }
        Error::Registry(error) => registry_error(error),
        Error::Image(error) => match image_error(error) {
            // The archive came from the registry, not from the client.
            EngineError {
                code: ErrorCode::InvalidArchive,
                text,
            } => EngineError::new(ErrorCode::RegistryBadContent, text),
            error => error,
        },
        Error::Cancelled => EngineError::new(ErrorCode::Stopped, error.to_string()),
    }
}

pub fn client(options: Option<proto::RegistryOptions>) -> Registry {
    Registry::new(registry_options(options.unwrap_or_default()))
}

/// Converts the options for registries and downloads.
pub fn registry_options(options: proto::RegistryOptions) -> registry::RegistryOptions {
    registry::RegistryOptions {
        mirrors: options.mirrors,
        insecure: options.insecure,
        http_proxy: options.http_proxy,
        https_proxy: options.https_proxy,
        no_proxy: options.no_proxy,
        max_attempts: options.max_download_attempts,
        ..registry::RegistryOptions::default()
    }
}

/// The repository on the cluster's other nodes. There are no retries, since the registry is used as a fallback.
pub fn peers(reference: &Reference, socket: &Path) -> Result<Repository> {
    let options = registry::RegistryOptions {
        max_attempts: 1,
        ..registry::RegistryOptions::default()
    };
    Registry::new(options)
        .peers(reference, socket)
        .map_err(registry_error)
}

pub fn credentials(auth: Option<proto::RegistryAuth>) -> registry::RegistryAuth {
    let auth = auth.unwrap_or_default();
    registry::RegistryAuth {
        username: auth.username,
        password: auth.password,
        identity_token: auth.identity_token,
        registry_token: auth.registry_token,
        server_address: auth.server_address,
    }
}

impl Images {
    /// The manifest or index that a registry has for a name.
    pub async fn look_up(&self, request: proto::ResolveRequest) -> Result<proto::ResolveReply> {
        let reference = Reference::parse(&request.r#ref)
            .map_err(image_error)?
            .with_default_tag();
        // Whoever creates a service waits for the answer: a registry that does not respond is not asked again.
        let options = proto::RegistryOptions {
            max_download_attempts: 1,
            ..request.registry.unwrap_or_default()
        };
        let repository = client(Some(options))
            .repository(&reference, &credentials(request.auth))
            .map_err(registry_error)?;
        let name = reference
            .digest()
            .map(|digest| digest.as_str())
            .or(reference.tag());
        let documents = &self.documents;
        let manifest = documents
            .resolve(&repository, name.unwrap_or_default())
            .await
            .map_err(registry_error)?;
        let (platforms, config, image_ids) = match manifest.read().map_err(registry_error)? {
            Document::Index(entries) => {
                let is_linux = |entry: &&IndexEntry| entry.platform.as_ref().is_some_and(|p| p.os == "linux");
                // a mirror may hold only the images that its clients run
                let own = Wanted::host().choices(&entries).first().copied();
                let preferred = own.or_else(|| entries.iter().find(is_linux));
                let config = match preferred.filter(|_| request.with_config) {
                    Some(entry) => config_of_entry(documents, &repository, entry).await?,
                    None => None,
                };
                let ids = image_ids(documents, &repository, &entries, &request.architectures).await?;
                let platforms = entries.into_iter().filter_map(|entry| entry.platform);
                (platforms.collect(), config, ids)
            }
            Document::Image(image) => {
                let config = documents.blob(&repository, &image.config, MAX_CONFIG).await;
                let config = parse_config(&config.map_err(registry_error)?)?;
                let id = image.config.digest.to_string();
                (vec![platform_of(&config)], Some(config), vec![id])
            }
        };
        let created = config.as_ref().and_then(|config| config.created.as_deref());
        Ok(proto::ResolveReply {
            created_nanos: created.and_then(parse_rfc3339).unwrap_or(0),
            volumes: config.map_or_else(Vec::new, |config| config.config.volumes.into_keys().collect()),
            image_ids,
            media_type: manifest.descriptor.media_type,
            digest: manifest.descriptor.digest.to_string(),
            size: manifest.descriptor.size as i64,
            platforms: platforms
                .into_iter()
                .map(|platform| proto::ImagePlatform {
                    architecture: platform.architecture,
                    os: platform.os,
                    variant: platform.variant,
                    os_version: platform.os_version,
                })
                .collect(),
        })
    }

    /// Writes the content of a URL to the socket named in the first message.
    pub fn download(self: &Arc<Self>, request: proto::DownloadRequest) -> Result<ProgressStream> {
        let options = registry_options(request.registry.unwrap_or_default());
        self.stream_sockets.transfer(self, move |_, mut stream, _| {
            let download = registry::download(&request.url, &options, &mut stream);
            let done = tokio::runtime::Handle::current().block_on(download);
            done.map_err(|error| EngineError::internal(format!("cannot download the archive: {error}")))?;
            Ok((Vec::new(), proto::ProgressDone::default()))
        })
    }

    /// Verifies credentials with a registry.
    pub async fn login(&self, request: proto::LoginRequest) -> Result<proto::LoginReply> {
        let login = client(request.registry)
            .login(&credentials(request.auth))
            .await
            .map_err(registry_error)?;
        Ok(proto::LoginReply {
            status: login.status,
            identity_token: login.identity_token,
        })
    }

    /// Searches repositories.
    pub async fn search(&self, request: proto::SearchRequest) -> Result<proto::SearchReply> {
        let results = client(request.registry)
            .search(&request.term, request.limit, &credentials(request.auth))
            .await
            .map_err(registry_error)?;
        let results = results.into_iter().map(|found| proto::SearchResult {
            name: found.name,
            description: found.description,
            stars: found.stars,
            official: found.official,
            automated: found.automated,
        });
        Ok(proto::SearchReply {
            results: results.collect(),
        })
    }
}

/// The maximum size of a configuration that is read to determine its platform.
const MAX_CONFIG: u64 = 16 << 20;

/// The configuration of an image of an index; none if the entry is another index.
async fn config_of_entry(
    documents: &DocumentCache,
    repository: &Repository,
    entry: &IndexEntry,
) -> Result<Option<ImageConfig>> {
    let manifest = documents.manifest(repository, &entry.descriptor).await;
    let Document::Image(image) = manifest.and_then(|found| found.read()).map_err(registry_error)? else {
        return Ok(None);
    };
    let config = documents.blob(repository, &image.config, MAX_CONFIG).await;
    parse_config(&config.map_err(registry_error)?).map(Some)
}

/// The ids of an index's images for Linux on these architectures.
async fn image_ids(
    documents: &DocumentCache,
    repository: &Repository,
    entries: &[IndexEntry],
    architectures: &[String],
) -> Result<Vec<String>> {
    let mut ids = Vec::new();
    for entry in entries {
        let platform = entry.platform.as_ref();
        if !platform.is_some_and(|p| p.os == "linux" && architectures.contains(&p.architecture)) {
            continue;
        }
        let manifest = documents.manifest(repository, &entry.descriptor).await;
        if let Document::Image(image) = manifest.and_then(|found| found.read()).map_err(registry_error)? {
            ids.push(image.config.digest.to_string());
        }
    }
    Ok(ids)
}

fn parse_config(config: &[u8]) -> Result<ImageConfig> {
    ImageConfig::parse(config).map_err(|e| {
        EngineError::new(
            ErrorCode::RegistryBadContent,
            format!("the image's configuration is invalid: {e}"),
        )
    })
}

fn platform_of(config: &ImageConfig) -> registry::Platform {
    registry::Platform {
        os: config.os.clone(),
        architecture: config.architecture.clone(),
        variant: config.variant.clone().unwrap_or_default(),
        os_version: config.os_version.clone().unwrap_or_default(),
    }
}
