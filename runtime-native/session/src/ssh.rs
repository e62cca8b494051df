use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use prost::bytes::Bytes;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::unix::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{Semaphore, mpsc};
use tokio::task::{AbortHandle, JoinSet};
use tokio_stream::wrappers::ReceiverStream;
use tonic::metadata::MetadataMap;

use crate::Session;
use crate::connection::request;
use crate::error::{ErrorKind, Result, SessionError};
use crate::metadata;
use crate::proto::ssh::{BytesMessage, CheckAgentRequest, CheckAgentResponse};

const CHECK_AGENT: &str = "/moby.sshforward.v1.SSH/CheckAgent";
const FORWARD_AGENT: &str = "/moby.sshforward.v1.SSH/ForwardAgent";
/// Connections to an agent at the same time. More wait.
const MAX_CONNECTIONS: usize = 64;
const BUFFER: usize = 32 << 10;

/// An ssh agent of the client.
#[derive(Clone)]
pub struct SshAgent {
    session: Session,
    id: String,
}

/// Who may use the socket of an agent.
#[derive(Debug, Clone, Copy)]
pub struct SocketOwner {
    pub uid: u32,
    pub gid: u32,
    pub mode: u32,
}

/// A socket that leads to an agent of the client. Dropping it removes the socket and ends its connections.
pub struct SshSocket {
    path: PathBuf,
    accepting: AbortHandle,
}

impl Session {
    /// An agent of `docker build --ssh`; none if the client does not have it. An empty id means `default`.
    pub async fn ssh(&self, id: &str) -> Result<Option<SshAgent>> {
        let id = if id.is_empty() { "default" } else { id };
        let what = format!("look for the ssh agent {id}");
        let message = CheckAgentRequest { id: id.to_owned() };
        let answer = self.ask::<_, CheckAgentResponse>(&what, CHECK_AGENT, message);
        match answer.await {
            Ok(Ok(_)) => Ok(Some(SshAgent {
                session: self.clone(),
                id: id.to_owned(),
            })),
            // The only refusal is that there is no such agent. It comes without a code of its own.
            Ok(Err(_)) => Ok(None),
            Err(error) if error.kind() == ErrorKind::Unsupported => Ok(None),
            Err(error) => Err(error),
        }
    }
}

impl SshAgent {
    /// Serves the agent on a new UNIX socket.
    pub fn serve(&self, path: &Path, owner: SocketOwner) -> Result<SshSocket> {
        let failed = |e| SessionError::file("create the socket", path, e);
        let listener = UnixListener::bind(path).map_err(failed)?;
        let agent = self.clone();
        let accepting = tokio::spawn(async move { agent.accept(listener).await }).abort_handle();
        // From here on, an error removes the socket.
        let socket = SshSocket {
            path: path.to_owned(),
            accepting,
        };
        std::os::unix::fs::lchown(path, Some(owner.uid), Some(owner.gid)).map_err(failed)?;
        let mode = std::fs::Permissions::from_mode(owner.mode);
        std::fs::set_permissions(path, mode).map_err(failed)?;
        Ok(socket)
    }

    async fn accept(self, listener: UnixListener) {
        let free = Arc::new(Semaphore::new(MAX_CONNECTIONS));
        // Aborts the connections when it is dropped.
        let mut connections = JoinSet::new();
        while let Ok(permit) = Arc::clone(&free).acquire_owned().await {
            while connections.try_join_next().is_some() {}
            match listener.accept().await {
                Ok((stream, _)) => {
                    let agent = self.clone();
                    connections.spawn(async move {
                        if let Err(error) = agent.join(stream).await {
                            tracing::debug!(%error, "connection to an ssh agent failed");
                        }
                        drop(permit);
                    });
                }
                Err(error) => {
                    tracing::warn!(%error, "the socket of an ssh agent accepts no more connections");
                    return;
                }
            }
        }
    }

    /// Copies between a connection and the client's agent until both sides are done.
    async fn join(&self, stream: UnixStream) -> Result<()> {
        let what = format!("connect to the ssh agent {}", self.id);
        let mut map = MetadataMap::new();
        metadata::append(&mut map, "buildkit.ssh.id", [&self.id])?;
        let connection = self.session.connection(&what, FORWARD_AGENT)?;
        let (to_agent, outgoing) = mpsc::channel(4);
        let (_cancel, outgoing) = request(map, ReceiverStream::new(outgoing));
        let (reader, writer) = stream.into_split();
        let receive = async {
            match self
                .receive(connection.stream(FORWARD_AGENT, outgoing), writer)
                .await
            {
                Ok(result) => result.map_err(|e| SessionError::io(&what, e)),
                Err(status) => Err(self.session.failure(&what, status).await),
            }
        };
        let send = async {
            send(reader, to_agent)
                .await
                .map_err(|e| SessionError::io(&what, e))
        };
        tokio::try_join!(receive, send)?;
        Ok(())
    }

    async fn receive(
        &self,
        reply: impl Future<Output = std::result::Result<tonic::Streaming<BytesMessage>, tonic::Status>>,
        mut writer: OwnedWriteHalf,
    ) -> std::result::Result<std::io::Result<()>, tonic::Status> {
        let mut messages = reply.await?;
        while let Some(message) = messages.message().await? {
            if let Err(error) = writer.write_all(&message.data).await {
                return Ok(Err(error));
            }
        }
        Ok(writer.shutdown().await)
    }
}

async fn send(mut reader: OwnedReadHalf, to_agent: mpsc::Sender<BytesMessage>) -> std::io::Result<()> {
    let mut buffer = vec![0; BUFFER];
    loop {
        let length = reader.read(&mut buffer).await?;
        let message = BytesMessage {
            data: Bytes::copy_from_slice(&buffer[..length]),
        };
        if length == 0 || to_agent.send(message).await.is_err() {
            return Ok(());
        }
    }
}

impl SshSocket {
    /// Where the socket is.
    pub fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for SshSocket {
    fn drop(&mut self) {
        self.accepting.abort();
        creel_failure::remove_leftover(&self.path);
    }
}
