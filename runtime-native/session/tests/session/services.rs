use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};

use creel_session::{ErrorKind, SocketOwner};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{UnixListener, UnixStream};

use super::support::Client;

#[tokio::test]
#[ignore = "compiles BuildKit's client, which takes minutes: npm run test:long"]
async fn secrets_and_credentials_are_returned_if_the_client_has_them() {
    let args = ["-secret=one=value", "-user=registry-1.docker.io=me:pass:word"].map(str::to_owned);
    let client = Client::start(&args).await;
    let session = &client.session;
    assert_eq!(session.secret("one").await.unwrap().unwrap(), b"value");
    assert_eq!(session.secret("two").await.unwrap(), None);
    let found = session
        .credentials("registry-1.docker.io")
        .await
        .unwrap()
        .unwrap();
    assert_eq!(
        (found.username.as_str(), found.secret.as_str()),
        ("me", "pass:word")
    );
    assert!(session.credentials("example.org").await.unwrap().is_none());
}

#[tokio::test]
#[ignore = "compiles BuildKit's client, which takes minutes: npm run test:long"]
async fn client_without_services_returns_none_or_unsupported() {
    let client = Client::start(&[]).await;
    let session = &client.session;
    assert_eq!(session.secret("one").await.unwrap(), None);
    assert!(session.credentials("example.org").await.unwrap().is_none());
    assert!(session.ssh("").await.unwrap().is_none());
    assert_eq!(
        session.upload("x").await.err().unwrap().kind(),
        ErrorKind::Unsupported
    );
}

#[tokio::test]
#[ignore = "compiles BuildKit's client, which takes minutes: npm run test:long"]
async fn an_upload_is_read_to_its_end_once() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("context.tar");
    let content: Vec<u8> = (0..7_000_000u32).map(|n| (n % 253) as u8).collect();
    fs::write(&path, &content).unwrap();
    let client = Client::start(&[format!("-upload={}", path.display())]).await;
    let id = client.upload.rsplit('/').next().unwrap();
    let mut read = Vec::new();
    let mut upload = client.session.upload(id).await.unwrap();
    upload.read_to_end(&mut read).await.unwrap();
    assert!(read == content);
    let error = client.session.upload(id).await.err().unwrap();
    assert!(
        error.to_string().contains("no http response from session"),
        "{error}"
    );
}

#[tokio::test]
#[ignore = "compiles BuildKit's client, which takes minutes: npm run test:long"]
async fn connections_to_the_socket_reach_the_clients_agent() {
    let folder = tempfile::tempdir().unwrap();
    let (agent, socket) = (folder.path().join("agent"), folder.path().join("socket"));
    let listener = UnixListener::bind(&agent).unwrap();
    // An agent that returns what it gets.
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            tokio::spawn(async move {
                let (mut reader, mut writer) = stream.split();
                let _ = tokio::io::copy(&mut reader, &mut writer).await;
            });
        }
    });
    let client = Client::start(&[format!("-ssh=default={}", agent.display())]).await;
    assert!(client.session.ssh("other").await.unwrap().is_none());
    let found = client.session.ssh("").await.unwrap().unwrap();
    let owner = SocketOwner {
        uid: 1000,
        gid: 100,
        mode: 0o600,
    };
    let served = found.serve(&socket, owner).unwrap();
    let meta = fs::metadata(served.path()).unwrap();
    assert_eq!(
        (meta.uid(), meta.gid(), meta.permissions().mode() & 0o777),
        (1000, 100, 0o600)
    );

    let mut streams = Vec::new();
    for _ in 0..2 {
        streams.push(UnixStream::connect(&socket).await.unwrap());
    }
    let mut answer = [0; 5];
    for (index, text) in [(1, b"hello"), (0, b"world"), (1, b"again")] {
        streams[index].write_all(text).await.unwrap();
        streams[index].read_exact(&mut answer).await.unwrap();
        assert_eq!(&answer, text);
    }
    streams[0].shutdown().await.unwrap();
    assert_eq!(streams[0].read(&mut answer).await.unwrap(), 0);
    drop(served);
    assert!(!socket.exists());
    assert_eq!(streams[1].read(&mut answer).await.unwrap_or(0), 0);
}
