//! Debian's docker-registry, the images that the tests push to it, and the proxy before it.

use std::io::{BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use bytes::Bytes;
use creel_distribution::registry::{Registry, RegistryAuth, RegistryOptions, Repository};
use creel_image::{Descriptor, Reference};
use creel_storage::Digest;
use tempfile::TempDir;

use crate::http::{HttpServer, Request, answer, read_body};

pub const IMAGE: &str = "application/vnd.oci.image.manifest.v1+json";
pub const LAYER: &str = "application/vnd.oci.image.layer.v1.tar+gzip";

/// A running docker-registry.
pub struct DockerRegistry {
    pub host: String,
    process: Child,
    _dir: TempDir,
}

impl DockerRegistry {
    /// A registry that serves plain HTTP to everybody.
    pub fn start() -> Self {
        Self::with("", "")
    }

    /// A registry with more settings: those of `http`, indented by two, and those of the top.
    pub fn with(http: &str, more: &str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let host = listener.local_addr().unwrap().to_string();
        drop(listener);
        let registry = Self::at(&host, http, more);
        wait_for(|| read_answer(&registry.host).is_ok());
        registry
    }

    /// A registry behind a UNIX socket.
    pub fn on_socket(path: &Path) -> Self {
        let registry = Self::at(path.to_str().unwrap(), "  net: unix\n", "");
        wait_for(|| path.exists());
        registry
    }

    fn at(address: &str, http: &str, more: &str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().join("data");
        let config = format!(
            "version: 0.1\nlog:\n  level: error\n  accesslog:\n    disabled: true\n\
             storage:\n  filesystem:\n    rootdirectory: {}\n\
             http:\n  addr: {address}\n  secret: test\n{http}{more}",
            data.display()
        );
        let path = dir.path().join("config.yml");
        std::fs::write(&path, config).unwrap();
        let process = Command::new("docker-registry")
            .arg("serve")
            .arg(&path)
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .expect("docker-registry is needed: apt-get install docker-registry");
        Self {
            host: address.to_owned(),
            process,
            _dir: dir,
        }
    }

    /// A repository of it, without credentials.
    pub fn repository(&self, name: &str) -> Repository {
        repository(&self.host, name, quick(), &RegistryAuth::default())
    }
}

impl Drop for DockerRegistry {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// A connection alone proves nothing: a process that another test has just forked may still hold the listener that chose the port.
/// With TLS, the answer is status 400.
fn read_answer(host: &str) -> std::io::Result<()> {
    let mut stream = TcpStream::connect(host)?;
    stream.write_all(b"GET / HTTP/1.0\r\n\r\n")?;
    stream.read_exact(&mut [0])
}

fn wait_for(ready: impl Fn() -> bool) {
    for _ in 0..600 {
        if ready() {
            return;
        }
        thread::sleep(Duration::from_millis(50));
    }
    panic!("docker-registry did not start in 30 seconds");
}

/// Options with which failures do not take long.
pub fn quick() -> RegistryOptions {
    RegistryOptions {
        certificates: Vec::new(),
        retry_delay: Duration::from_millis(10),
        ..RegistryOptions::default()
    }
}

/// A repository of a registry by its host.
pub fn repository(host: &str, name: &str, options: RegistryOptions, auth: &RegistryAuth) -> Repository {
    let reference = Reference::parse(&format!("{host}/{name}")).unwrap();
    Registry::new(options).repository(&reference, auth).unwrap()
}

/// Bytes that look like nothing else, the same for the same seed.
pub fn content(seed: u64, length: usize) -> Bytes {
    let mut rng = creel_fuzz::Rng::new(seed);
    let mut bytes = Vec::with_capacity(length + 8);
    while bytes.len() < length {
        bytes.extend(rng.any().to_le_bytes());
    }
    bytes.truncate(length);
    bytes.into()
}

/// A blob's description.
pub fn describe(media_type: &str, bytes: &[u8]) -> Descriptor {
    Descriptor {
        media_type: media_type.to_owned(),
        digest: Digest::of(bytes),
        size: bytes.len() as u64,
    }
}

/// Uploads bytes as a blob.
pub async fn upload(
    repository: &Repository,
    mounts: &[String],
    bytes: &Bytes,
) -> creel_distribution::registry::Result<creel_distribution::registry::Uploaded> {
    repository
        .upload_blob(&describe(LAYER, bytes), mounts, source(bytes), |_| {})
        .await
}

/// A blob's source in memory.
pub fn source(bytes: &Bytes) -> Arc<dyn creel_distribution::registry::BlobSource> {
    let bytes = bytes.clone();
    let open = move |offset: u64| -> std::io::Result<Box<dyn Read + Send>> {
        Ok(Box::new(std::io::Cursor::new(bytes.slice(offset as usize..))))
    };
    Arc::new(open)
}

/// Pushes an image of one layer under a tag. Returns its manifest's digest and its layer.
pub async fn push(repository: &Repository, tag: &str, layer: &Bytes) -> (Digest, Descriptor) {
    let config = Bytes::from_static(b"{\"architecture\":\"amd64\",\"os\":\"linux\"}");
    upload(repository, &[], &config).await.unwrap();
    upload(repository, &[], layer).await.unwrap();
    let entry = |media_type: &str, bytes: &[u8]| serde_json::json!({"mediaType": media_type, "digest": Digest::of(bytes), "size": bytes.len()});
    let manifest = serde_json::json!({
        "schemaVersion": 2,
        "mediaType": IMAGE,
        "config": entry("application/vnd.oci.image.config.v1+json", &config),
        "layers": [entry(LAYER, layer)],
    });
    let digest = repository
        .put_manifest(tag, IMAGE, manifest.to_string().into())
        .await
        .unwrap();
    (digest, describe(LAYER, layer))
}

/// Reads a blob to its end.
pub async fn download(
    repository: &Repository,
    blob: &Descriptor,
) -> creel_distribution::registry::Result<Vec<u8>> {
    let mut reader = repository.blob(blob, 0).await?;
    let mut bytes = Vec::new();
    while let Some(more) = reader.next().await? {
        bytes.extend_from_slice(&more);
    }
    Ok(bytes)
}

/// What the proxy does to a request.
pub enum Fault {
    None,
    /// Answers itself: status, headers, body.
    Answer(&'static str, String, Vec<u8>),
    /// Changes the registry's answer: head and body. What is missing of the body was cut.
    Change(fn(&mut String, &mut Vec<u8>)),
    /// Sends so many bytes of the body, then nothing, and keeps the connection for so long.
    Silence(usize, Duration),
    /// Takes so many bytes of the request's body, then ends the connection.
    CutUpload(usize),
    /// Lets the registry apply the request, but answers with this status; with none, it ends the connection.
    LoseAnswer(Option<&'static str>),
}

/// A proxy before a registry. `fault` chooses by the request and how many of the same method and path came before.
pub fn proxy(registry: &str, fault: impl Fn(&Request, usize) -> Fault + Send + Sync + 'static) -> HttpServer {
    let registry = registry.to_owned();
    let counts = std::sync::Mutex::new(std::collections::HashMap::<String, usize>::new());
    HttpServer::start(move |request, stream| {
        let path = request.target.split('?').next().unwrap();
        let number = {
            let mut counts = counts.lock().unwrap();
            let count = counts.entry(format!("{} {path}", request.method)).or_default();
            *count += 1;
            *count - 1
        };
        match fault(request, number) {
            Fault::Answer(status, headers, body) => answer(stream, status, &headers, &body),
            Fault::CutUpload(length) => drop(stream.read_exact(&mut vec![0; length])),
            Fault::LoseAnswer(status) => {
                forward(&registry, request, stream);
                if let Some(status) = status {
                    answer(stream, status, "", b"");
                }
            }
            fault => {
                let (mut head, mut body) = forward(&registry, request, stream);
                if let Fault::Change(change) = fault {
                    change(&mut head, &mut body);
                }
                let _ = stream.get_mut().write_all(head.as_bytes());
                if let Fault::Silence(length, time) = fault {
                    let _ = stream.get_mut().write_all(&body[..length]);
                    thread::sleep(time);
                } else {
                    let _ = stream.get_mut().write_all(&body);
                }
            }
        }
    })
}

/// The registry's own answer.
pub fn forward(registry: &str, request: &Request, stream: &mut BufReader<TcpStream>) -> (String, Vec<u8>) {
    let body = read_body(request, stream);
    let mut upstream = TcpStream::connect(registry).unwrap();
    let Request {
        method,
        target,
        headers,
    } = request;
    let head = format!("{method} {target} HTTP/1.1\r\nConnection: close\r\n{headers}\r\n");
    upstream.write_all(&[head.as_bytes(), &body].concat()).unwrap();
    let mut answer = Vec::new();
    upstream.read_to_end(&mut answer).unwrap();
    let end = answer.windows(4).position(|four| four == b"\r\n\r\n").unwrap() + 4;
    let body = answer.split_off(end);
    (String::from_utf8(answer).unwrap(), body)
}
