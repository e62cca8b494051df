//! Downloads a file from a server that is no registry.

use std::io;

use reqwest::Url;

use super::error::{ErrorKind, RegistryError, Result};
use super::options::RegistryOptions;
use super::response;
use super::transport::{chunk, http_client, send};

/// Downloads a URL with [`http_client`]. Writing to `out` may block.
pub async fn download(url: &str, options: &RegistryOptions, out: &mut impl io::Write) -> Result<()> {
    let url = Url::parse(url).map_err(|error| RegistryError::invalid(format!("invalid URL: {error}")))?;
    let silence = options.silence_timeout;
    let mut sent = send(http_client(options)?.get(url.clone()), &url, silence).await?;
    if !sent.status().is_success() {
        return Err(response::error_of(sent, "", silence).await);
    }
    while let Some(bytes) = chunk(&mut sent, silence).await? {
        let written = out.write_all(&bytes);
        written.map_err(|error| RegistryError::new(ErrorKind::Io, error.to_string()))?;
    }
    Ok(())
}
