//! BuildKit's client as a process, and comparisons of directories.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::OnceLock;
use std::time::Duration;

use creel_session::{ReceiveOptions, Received, Result, Session};
use tokio::net::UnixListener;
use tokio::time::timeout;

const TIMEOUT: Duration = Duration::from_secs(60);

/// Builds the client once for each run; Go keeps what it has compiled.
fn program() -> &'static Path {
    static PROGRAM: OnceLock<PathBuf> = OnceLock::new();
    PROGRAM.get_or_init(|| {
        let program = Path::new(env!("CARGO_TARGET_TMPDIR")).join("session-client");
        let status = Command::new("go")
            .args(["build", "-mod=readonly", "-o"])
            .arg(&program)
            .arg(".")
            .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/client"))
            .status()
            .expect("go is installed (Debian: golang-go)");
        assert!(status.success(), "go build: {status}");
        program
    })
}

/// A running client. It ends when it is dropped.
pub struct Client {
    pub session: Session,
    /// The URL of `-upload`.
    pub upload: String,
    process: Child,
}

impl Client {
    pub async fn start(args: &[String]) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let socket = folder.path().join("socket");
        let listener = UnixListener::bind(&socket).unwrap();
        let program = tokio::task::spawn_blocking(program).await.unwrap();
        let mut process = Command::new(program)
            .args(args)
            .arg(&socket)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut methods = Vec::new();
        let mut upload = String::new();
        for line in BufReader::new(process.stdout.take().unwrap()).lines() {
            match line.unwrap().split_once(' ') {
                Some(("method", name)) => methods.push(name.to_owned()),
                Some(("upload", url)) => upload = url.to_owned(),
                _ => break,
            }
        }
        let (stream, _) = timeout(TIMEOUT, listener.accept()).await.unwrap().unwrap();
        let session = Session::connect(stream, methods).await.unwrap();
        Self {
            session,
            upload,
            process,
        }
    }

    /// A client that serves `source` as the directory `context`.
    pub async fn with_context(source: &Path) -> Self {
        Self::start(&[format!("-directory=context={}", source.display())]).await
    }

    pub async fn receive(&self, target: &Path) -> Result<Received> {
        self.receive_with(ReceiveOptions::default(), target).await
    }

    pub async fn receive_with(&self, options: ReceiveOptions, target: &Path) -> Result<Received> {
        let options = ReceiveOptions {
            name: "context".into(),
            ..options
        };
        let received = self.session.receive(&options, target, |_, _| {});
        timeout(TIMEOUT, received).await.expect("the transfer ends")
    }

    pub fn kill(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// What a file is, without its inode and owner.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Seen {
    mode: u32,
    time: (i64, i64),
    device: u64,
    content: Vec<u8>,
    /// The first path with the same inode.
    first: PathBuf,
    xattrs: Vec<(Vec<u8>, Vec<u8>)>,
}

/// All files below `root`, by their paths.
pub fn tree(root: &Path) -> BTreeMap<PathBuf, Seen> {
    let mut files = BTreeMap::new();
    let mut inodes = BTreeMap::new();
    let mut pending = vec![PathBuf::new()];
    while let Some(at) = pending.pop() {
        let read = std::fs::read_dir(root.join(&at)).unwrap();
        let mut names: Vec<OsString> = read.map(|entry| entry.unwrap().file_name()).collect();
        names.sort();
        for name in names {
            let path = at.join(name);
            let full = root.join(&path);
            let meta = full.symlink_metadata().unwrap();
            let kind = meta.file_type();
            let content = if kind.is_symlink() {
                std::fs::read_link(&full)
                    .unwrap()
                    .into_os_string()
                    .into_encoded_bytes()
            } else if kind.is_file() {
                std::fs::read(&full).unwrap()
            } else {
                Vec::new()
            };
            let is_device = kind.is_block_device() || kind.is_char_device();
            if kind.is_dir() {
                pending.push(path.clone());
            }
            let seen = Seen {
                mode: meta.mode(),
                time: (meta.mtime(), meta.mtime_nsec()),
                device: if is_device { meta.rdev() } else { 0 },
                content,
                first: PathBuf::new(),
                xattrs: creel_storage::xattrs(&full, false).unwrap(),
            };
            inodes
                .entry(meta.ino())
                .or_insert_with(Vec::new)
                .push(path.clone());
            files.insert(path, seen);
        }
    }
    for mut paths in inodes.into_values() {
        paths.sort();
        for path in &paths {
            files.get_mut(path).unwrap().first = paths[0].clone();
        }
    }
    files
}

/// Compares all that the protocol transfers.
pub fn assert_same(source: &Path, target: &Path) {
    let (source, target) = (tree(source), tree(target));
    for (path, seen) in &source {
        assert_eq!(target.get(path), Some(seen), "{}", path.display());
    }
    for path in target.keys() {
        assert!(
            source.contains_key(path),
            "{} is not in the source",
            path.display()
        );
    }
}
