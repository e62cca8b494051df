//! Finds plugins that run by themselves, by their socket or spec file in Docker's directories.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

use super::Answer;
use crate::dial::{Address, TlsFiles};
use crate::error::{EngineError, ErrorCode, Result};

/// The directories with the extensions of their files, in the order in which they are searched.
const SEARCH_PATHS: [(&str, &str); 5] = [
    ("/run/docker/plugins", "sock"),
    ("/etc/docker/plugins", "spec"),
    ("/etc/docker/plugins", "json"),
    ("/usr/lib/docker/plugins", "spec"),
    ("/usr/lib/docker/plugins", "json"),
];
const MAX_SPEC: u64 = 64 << 10;

/// A plugin's socket or spec file. It differs once the file is replaced.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Found {
    path: PathBuf,
    is_socket: bool,
    version: (u64, i64, i64),
}

/// The file `NAME.EXTENSION` or `NAME/NAME.EXTENSION`.
pub(super) fn find(name: &str) -> Option<Found> {
    if name.is_empty() || name.starts_with('.') || name.contains('/') {
        return None;
    }
    let mut candidates = SEARCH_PATHS.iter().flat_map(|(dir, extension)| {
        let (dir, file) = (Path::new(dir), format!("{name}.{extension}"));
        [dir.join(&file), dir.join(name).join(&file)].map(|path| (path, *extension == "sock"))
    });
    candidates.find_map(|(path, is_socket)| {
        let file = fs::metadata(&path).ok()?;
        let fits = if is_socket {
            file.file_type().is_socket()
        } else {
            file.is_file()
        };
        fits.then(|| Found {
            path,
            is_socket,
            version: (file.ino(), file.mtime(), file.mtime_nsec()),
        })
    })
}

/// The names that [`find`] may find.
pub(super) fn names() -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for (dir, extension) in SEARCH_PATHS {
        for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            names.insert(
                name.strip_suffix(&format!(".{extension}"))
                    .unwrap_or(&name)
                    .to_owned(),
            );
        }
    }
    names
}

impl Found {
    /// Where the plugin listens.
    pub(super) fn address(&self, name: &str) -> Result<Address> {
        if self.is_socket {
            return Ok(Address::Unix(self.path.clone()));
        }
        self.read().map_err(|why| {
            EngineError::new(
                ErrorCode::PluginFailed,
                format!("plugin {name}: {} is invalid: {why}", self.path.display()),
            )
        })
    }

    fn read(&self) -> std::result::Result<Address, String> {
        if fs::metadata(&self.path).is_ok_and(|file| file.len() > MAX_SPEC) {
            return Err(format!("it has more than {MAX_SPEC} bytes"));
        }
        let text = creel_text::read_document(&self.path).map_err(|e| e.to_string())?;
        if self.path.extension().is_some_and(|extension| extension == "spec") {
            return parse_url(text.trim(), None);
        }
        let spec = Answer(serde_json::from_str(&text).map_err(|e| e.to_string())?);
        let tls = spec.field("TLSConfig");
        let file = |name| Some(PathBuf::from(tls.text(name))).filter(|path| !path.as_os_str().is_empty());
        let files = tls.0.is_object().then(|| TlsFiles {
            authorities: file("CAFile"),
            certificate: file("CertFile"),
            key: file("KeyFile"),
            skip_verify: tls.flag("InsecureSkipVerify"),
        });
        parse_url(&spec.text("Addr"), files)
    }
}

fn parse_url(url: &str, tls: Option<TlsFiles>) -> std::result::Result<Address, String> {
    let host = |rest, port| crate::dial::host_and_port("address", rest, port).map_err(|e| e.text);
    match (url.split_once("://"), tls) {
        (Some(("unix", path)), _) if path.starts_with('/') => Ok(Address::Unix(path.into())),
        (Some(("https", rest)), tls) => Ok(Address::Tls(host(rest, Some(443))?, tls.unwrap_or_default())),
        (Some(("tcp", rest)), Some(tls)) => Ok(Address::Tls(host(rest, None)?, tls)),
        (Some(("tcp", rest)), None) => Ok(Address::Tcp(host(rest, None)?)),
        (Some(("http", rest)), _) => Ok(Address::Tcp(host(rest, Some(80))?)),
        _ => Err("it needs an address such as unix:///run/example.sock or tcp://localhost:8080".into()),
    }
}
