//! Sessions: connections on which a BuildKit client serves its directories, secrets, credentials and ssh agents.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use creel_session::{ErrorKind, Session, SessionError};
use tokio::io::AsyncReadExt;
use tokio::net::UnixStream;
use tokio::sync::watch;

use crate::build::Builds;
use crate::error::{EngineError, ErrorCode, Result};
use crate::proto::{
    CheckPolicyReply, CheckPolicyRequest, CredentialsRequest, OpenSessionReply, OpenSessionRequest,
    RegistryAuth,
};
use crate::spawn::spawn;
use crate::{client_socket, stream_socket};

/// How long an operation waits for a session whose connection is being made.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// The sessions of all clients, by their ids.
#[derive(Default)]
pub(super) struct Sessions {
    known: Mutex<HashMap<String, Arc<Entry>>>,
}

struct Entry {
    shared_key: String,
    connected: watch::Sender<Option<Session>>,
}

/// A client's session, and the key of its directory.
pub(super) struct ClientSession {
    pub(super) session: Session,
    /// Clients that build the same directory again have the same key. It may be empty.
    pub(super) shared_key: String,
}

/// Converts an error of a session.
pub(super) fn session_error(error: SessionError) -> EngineError {
    let code = match error.kind() {
        ErrorKind::Closed => ErrorCode::Stopped,
        ErrorKind::NotFound | ErrorKind::InvalidData => ErrorCode::InvalidParameter,
        ErrorKind::Unsupported => ErrorCode::Unsupported,
        ErrorKind::Client => ErrorCode::Conflict,
        ErrorKind::NoSpace => ErrorCode::DiskFull,
        ErrorKind::Io => ErrorCode::Internal,
    };
    EngineError::new(code, error.to_string())
}

fn ended(id: &str) -> EngineError {
    EngineError::new(
        ErrorCode::Stopped,
        format!("the build client's session {id:?} has ended"),
    )
}

impl Sessions {
    fn remove(&self, id: &str, entry: &Arc<Entry>) {
        let mut known = self.known.lock().expect("no panic while locked");
        // The client may have opened another one with the same id.
        if known.get(id).is_some_and(|other| Arc::ptr_eq(other, entry)) {
            known.remove(id);
        }
    }

    /// The session with this id, once it is connected.
    pub(super) async fn get(&self, id: &str) -> Result<ClientSession> {
        let known = self.known.lock().expect("no panic while locked").get(id).cloned();
        let entry = known.ok_or_else(|| ended(id))?;
        let mut connected = entry.connected.subscribe();
        let waiting = tokio::time::timeout(CONNECT_TIMEOUT, connected.wait_for(Option::is_some));
        let session = waiting.await.ok().and_then(|found| found.ok()?.clone());
        Ok(ClientSession {
            session: session.ok_or_else(|| ended(id))?,
            shared_key: entry.shared_key.clone(),
        })
    }
}

/// Starts a session on the caller's connection, or on the client's own. In that case the caller's is returned too.
async fn connect(
    mut caller: UnixStream,
    client: Option<UnixStream>,
    methods: Vec<String>,
) -> std::result::Result<(Session, Option<UnixStream>), Box<dyn std::error::Error + Send + Sync>> {
    let Some(client) = client else {
        return Ok((Session::connect(caller, methods).await?, None));
    };
    let mut beginning = Vec::new();
    tokio::time::timeout(CONNECT_TIMEOUT, caller.read_to_end(&mut beginning)).await??;
    let (reader, writer) = client.into_split();
    let stream = tokio::io::join(std::io::Cursor::new(beginning).chain(reader), writer);
    Ok((Session::connect(stream, methods).await?, Some(caller)))
}

impl Builds {
    /// Takes over the connection of a BuildKit client, which the caller joins with the socket in the reply.
    pub fn open_session(self: &Arc<Self>, request: OpenSessionRequest) -> Result<OpenSessionReply> {
        if request.id.is_empty() {
            return Err(EngineError::invalid("a build session needs an id"));
        }
        let socket = self.stream_sockets.create()?;
        // If the engine may not look into other processes, the caller copies the bytes.
        let client = request
            .client
            .and_then(|client| client_socket::take(&client).ok());
        let reply = OpenSessionReply {
            socket: socket.path(),
            taken: client.is_some(),
        };
        let entry = Arc::new(Entry {
            shared_key: request.shared_key,
            connected: watch::Sender::new(None),
        });
        let mut known = self.sessions.known.lock().expect("no panic while locked");
        known.insert(request.id.clone(), entry.clone());
        drop(known);
        let builds = self.clone();
        spawn(async move {
            if let Some(stream) = socket.accept().await {
                match connect(stream, client, request.methods).await {
                    Ok((session, caller)) => {
                        let caller_gone = async {
                            match &caller {
                                Some(caller) => stream_socket::closed(caller).await,
                                None => std::future::pending().await,
                            }
                        };
                        let closed = session.closed();
                        entry.connected.send_replace(Some(session.clone()));
                        tokio::select! {
                            _ = closed => {}
                            () = caller_gone => session.close(),
                            () = builds.shutdown.requested() => {}
                        }
                    }
                    Err(error) => tracing::warn!(%error, "a build client could not be connected"),
                }
            }
            builds.sessions.remove(&request.id, &entry);
        });
        Ok(reply)
    }

    /// Asks the client's source policy.
    pub async fn check_policy(&self, request: CheckPolicyRequest) -> Result<CheckPolicyReply> {
        let client = self.sessions.get(&request.session).await?;
        let answer = client.session.check_policy(request.platform, request.source);
        let decision = answer.await.map_err(session_error)?;
        Ok(CheckPolicyReply { decision })
    }

    /// The client's credentials for a registry.
    pub async fn credentials(&self, request: &CredentialsRequest) -> Result<RegistryAuth> {
        let client = self.sessions.get(&request.session).await?;
        let found = client.session.credentials(&request.host).await;
        let Some(found) = found.map_err(session_error)? else {
            return Ok(RegistryAuth::default());
        };
        let server_address = request.host.clone();
        // Without a user name, the secret is an identity token.
        Ok(match found.username.is_empty() {
            true => RegistryAuth {
                identity_token: found.secret,
                server_address,
                ..RegistryAuth::default()
            },
            false => RegistryAuth {
                username: found.username,
                password: found.secret,
                server_address,
                ..RegistryAuth::default()
            },
        })
    }
}
