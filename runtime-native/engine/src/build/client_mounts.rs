//! Mounts of a `RUN` step whose content the client has: secrets and ssh agents.

use creel_session::{Session, SocketOwner};

use super::mounts::{StepMounts, bind};
use super::session::session_error;
use crate::build::Builds;
use crate::error::{EngineError, Result};
use crate::proto::{File, StepMount};

/// The mode of secrets, for which the Dockerfile states none.
const SECRET_MODE: u32 = 0o400;
/// The mode of an agent's socket.
const SOCKET_MODE: u32 = 0o600;

fn mode_or(mode: u32, default: u32) -> u32 {
    if mode == 0 { default } else { mode & 0o7777 }
}

impl Builds {
    /// The client's session; none if the build has none.
    async fn client_of(&self, session: &str) -> Result<Option<Session>> {
        if session.is_empty() {
            return Ok(None);
        }
        Ok(Some(self.sessions.get(session).await?.session))
    }

    /// Adds a secret as a file in memory, as an environment variable, or both.
    pub(super) async fn secret_mount(
        &self,
        session: &str,
        mount: StepMount,
        prepared: &mut StepMounts,
    ) -> Result<()> {
        let found = match self.client_of(session).await? {
            Some(client) => client.secret(&mount.id).await.map_err(session_error)?,
            None => None,
        };
        let Some(data) = found else {
            return match mount.required {
                true => Err(EngineError::invalid(format!("secret {}: not found", mount.id))),
                false => Ok(()),
            };
        };
        if !mount.env.is_empty() {
            if data.contains(&0) {
                let text = format!(
                    "secret {} contains a zero byte, so it cannot be a variable",
                    mount.id
                );
                return Err(EngineError::invalid(text));
            }
            let value = String::from_utf8_lossy(&data);
            prepared.env.push(format!("{}={value}", mount.env));
        }
        if !mount.target.is_empty() {
            prepared.files.push(File {
                target: mount.target,
                data,
                uid: mount.uid,
                gid: mount.gid,
                mode: mode_or(mount.mode, SECRET_MODE),
            });
        }
        Ok(())
    }

    /// Adds the socket of an ssh agent.
    pub(super) async fn ssh_mount(
        &self,
        session: &str,
        mount: StepMount,
        prepared: &mut StepMounts,
    ) -> Result<()> {
        let agent = match self.client_of(session).await? {
            Some(client) => client.ssh(&mount.id).await.map_err(session_error)?,
            None => None,
        };
        let Some(agent) = agent else {
            return match mount.required {
                true => Err(EngineError::invalid(format!(
                    "the build client has no ssh agent {:?}: start the build with --ssh {}",
                    mount.id, mount.id
                ))),
                false => Ok(()),
            };
        };
        let owner = SocketOwner {
            uid: mount.uid,
            gid: mount.gid,
            mode: mode_or(mount.mode, SOCKET_MODE),
        };
        // Not in the build's directory, whose path may be too long for a socket.
        let path = self.stream_sockets.new_path();
        let socket = agent.serve(&path, owner).map_err(session_error)?;
        prepared.mounts.push(bind(path, mount.target, false));
        prepared.held.push(Box::new(socket));
        Ok(())
    }
}
