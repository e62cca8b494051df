//! Files from the network: downloads and git repositories.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use creel_files::{GitAuth, GitRequest, UrlRequest, fetch_git, fetch_url};
use creel_session::{Session, SocketOwner, SshSocket};

use super::handle::Build;
use super::reply::{BuildReplies, Replies};
use super::session::session_error;
use super::write::files_error;
use crate::blocking::blocking;
use crate::build::Builds;
use crate::error::storage_error;
use crate::error::{EngineError, Result};
use crate::images::registry_options;
use crate::proto::{FetchGitRequest, FetchUrlRequest, FilesRef, build_reply::Kind};

/// Secrets that docker build gives to git. A secret for one host has its name at the end: `GIT_AUTH_TOKEN.github.com`.
const TOKEN: &str = "GIT_AUTH_TOKEN";
const HEADER: &str = "GIT_AUTH_HEADER";

impl Builds {
    /// Downloads a file.
    pub fn fetch_url(self: &Arc<Self>, request: FetchUrlRequest) -> Result<BuildReplies> {
        let build = request.build.clone();
        let checksum = match request.checksum.as_str() {
            "" => None,
            text => Some(text.parse().map_err(storage_error)?),
        };
        self.operation(&build, move |_, build, replies| async move {
            let target = new_directory(&build)?;
            let wanted = UrlRequest {
                url: request.url,
                checksum,
                file_name: Some(request.file_name).filter(|name| !name.is_empty()),
                unpack: request.unpack,
            };
            let options = registry_options(request.registry.unwrap_or_default());
            let progress = |bytes, total: Option<u64>| replies.progress(bytes, total.unwrap_or(0), 0);
            let fetched = fetch_url(&wanted, &target, &options, &progress).await;
            let fetched = fetched.map_err(files_error)?;
            let digest = fetched.digest.to_string();
            Ok(Kind::Files(build.add_files(&target, fetched.size, digest, None)))
        })
    }

    /// Checks out a git repository.
    pub fn fetch_git(self: &Arc<Self>, request: FetchGitRequest) -> Result<BuildReplies> {
        let build = request.build.clone();
        self.operation(&build, |builds, build, replies| async move {
            builds.checkout(build, request, replies).await.map(Kind::Files)
        })
    }

    async fn checkout(
        &self,
        build: Arc<Build>,
        request: FetchGitRequest,
        replies: Replies,
    ) -> Result<FilesRef> {
        let target = new_directory(&build)?;
        let (auth, _agent) = match request.session.as_str() {
            "" => (GitAuth::default(), None),
            id => {
                let client = self.sessions.get(id).await?;
                self.git_auth(&client.session, &request.url).await?
            }
        };
        let options = request.registry.unwrap_or_default();
        let wanted = GitRequest {
            remote: request.url,
            reference: request.r#ref,
            subdirectory: request.subdirectory,
            checksum: request.checksum,
            keep_git_dir: request.keep_git_dir,
            submodules: request.submodules,
            auth,
            http_proxy: options.http_proxy,
            https_proxy: options.https_proxy,
            no_proxy: options.no_proxy,
            ..GitRequest::default()
        };
        let output = Arc::new(move |line: &str| replies.try_output(format!("{line}\n").into_bytes()));
        let checkout = fetch_git(&wanted, &target, output).await.map_err(files_error)?;
        let files = blocking(move || {
            let size = creel_storage::usage(&target).map_err(storage_error)?.bytes;
            Ok(build.add_files(&target, size, checkout.commit, None))
        });
        files.await
    }

    /// What the client gives to git. The socket of the ssh agent exists as long as the second value.
    async fn git_auth(&self, client: &Session, url: &str) -> Result<(GitAuth, Option<SshSocket>)> {
        let mut auth = GitAuth::default();
        let Some(host) = http_host(url) else {
            let agent = client.ssh("default").await.map_err(session_error)?;
            let owner = SocketOwner {
                uid: 0,
                gid: 0,
                mode: 0o600,
            };
            let path = self.stream_sockets.new_path();
            let socket = agent.map(|agent| agent.serve(&path, owner)).transpose();
            let socket = socket.map_err(session_error)?;
            auth.ssh_agent = socket.as_ref().map(|socket| socket.path().to_owned());
            return Ok((auth, socket));
        };
        for (name, value) in [(HEADER, &mut auth.header), (TOKEN, &mut auth.token)] {
            for id in [format!("{name}.{host}"), name.to_owned()] {
                if value.is_none() {
                    let secret = client.secret(&id).await.map_err(session_error)?;
                    *value = secret.map(|secret| String::from_utf8_lossy(&secret).trim_end().to_owned());
                }
            }
        }
        Ok((auth, None))
    }
}

/// The host of an HTTP URL; none for other URLs.
fn http_host(url: &str) -> Option<&str> {
    let rest = url
        .strip_prefix("https://")
        .or_else(|| url.strip_prefix("http://"))?;
    let authority = rest.split(['/', '?', '#']).next()?;
    Some(authority.rsplit('@').next().unwrap_or(authority))
}

fn new_directory(build: &Build) -> Result<PathBuf> {
    let path = build.new_path();
    fs::create_dir(&path).map_err(|e| EngineError::io(format_args!("create {}", path.display()), e))?;
    Ok(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn http_host_is_extracted_from_a_url() {
        assert_eq!(http_host("https://user@github.com/a/b"), Some("github.com"));
        assert_eq!(http_host("http://localhost:80?x"), Some("localhost:80"));
        assert_eq!(http_host("git@github.com:a/b"), None);
    }
}
