//! The TCP ports on which containers listen. The kernel announces no changes, so they are sampled.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use creel_net::netns::Netns;
use creel_net::{TcpListeners, listeners_of_processes, open_connections};
use tokio::sync::mpsc;

use crate::blocking::blocking;
use crate::container::{Container, Containers};
use crate::error::{EngineError, Result};
use crate::network::net_error;
use crate::proto::{ContainerConnections, ContainerListeners, ContainerRef};
use crate::spawn::spawn;

const INTERVAL: Duration = Duration::from_secs(1);

type Change = std::result::Result<ContainerRef, tonic::Status>;

impl Containers {
    /// The listeners of a running container.
    pub async fn listeners(&self, reference: &str) -> Result<ContainerListeners> {
        let container = self.index.find(reference)?;
        let pid = self.observable_pid(&container)?;
        let found = blocking(move || listeners_of_processes(&[pid]).remove(0).map_err(net_error)).await?;
        Ok(ContainerListeners {
            open: found.open.into_iter().map(u32::from).collect(),
            loopback: found.loopback.into_iter().map(u32::from).collect(),
        })
    }

    /// The connections that clients have open to a running container.
    pub async fn connections(&self, reference: &str) -> Result<ContainerConnections> {
        let container = self.index.find(reference)?;
        let path = format!("/proc/{}/ns/net", self.observable_pid(&container)?);
        let count = move || Netns::open(path.as_ref()).and_then(|netns| open_connections(&netns));
        let open = blocking(move || count().map_err(net_error)).await?;
        Ok(ContainerConnections { open })
    }

    /// Names each running container with this label once, and again whenever its listeners change.
    pub fn watch_listeners(self: Arc<Self>, label: String) -> mpsc::Receiver<Change> {
        let (sender, receiver) = mpsc::channel(64);
        spawn(async move {
            tokio::select! {
                () = self.send_changes(&label, &sender) => {}
                () = sender.closed() => {}
                () = self.shutdown.requested() => {}
            }
        });
        receiver
    }

    async fn send_changes(&self, label: &str, sender: &mpsc::Sender<Change>) {
        let mut known = HashMap::new();
        // after an error, the client opens another stream
        while let Ok(sample) = self.sample_listeners(label).await {
            for (id, listeners) in &sample {
                if known.get(id) != Some(listeners)
                    && sender.send(Ok(ContainerRef { id: id.clone() })).await.is_err()
                {
                    return;
                }
            }
            known = sample;
            tokio::time::sleep(INTERVAL).await;
        }
    }

    /// Leaves out the containers that end meanwhile.
    async fn sample_listeners(&self, label: &str) -> Result<HashMap<String, TcpListeners>> {
        let (ids, pids): (Vec<String>, Vec<i32>) = self
            .index
            .all()
            .iter()
            .filter(|container| container.definition().spec.labels.contains_key(label))
            .filter_map(|container| Some((container.id.clone(), self.observable_pid(container).ok()?)))
            .unzip();
        if pids.is_empty() {
            return Ok(HashMap::new());
        }
        let found = blocking(move || Ok(listeners_of_processes(&pids))).await?;
        Ok(ids
            .into_iter()
            .zip(found)
            .filter_map(|(id, listeners)| Some((id, listeners.ok()?)))
            .collect())
    }

    /// Other runtimes than runc and crun may have a network stack of their own, as gVisor and Kata do.
    fn observable_pid(&self, container: &Container) -> Result<i32> {
        let program = self
            .config
            .runtimes
            .program(&container.definition().spec.runtime)?;
        if program.is_some_and(|path| !path.ends_with("runc") && !path.ends_with("crun")) {
            return Err(EngineError::invalid(
                "the container's runtime may hide its sockets",
            ));
        }
        let state = container.state();
        if !state.status.has_process() {
            return Err(container.not_running());
        }
        Ok(state.pid)
    }
}
