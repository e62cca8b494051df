//! The state of execs, from their creation until some time after their exit.

use std::collections::HashMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use tokio::sync::Notify;

use crate::error::{EngineError, ErrorCode, Result};
use crate::proto::Exec;

/// The most execs that run in one container.
const MAX_RUNNING: usize = 4096;
/// The most execs on a node that have ended or were never started. For a further one, the oldest is forgotten.
const MAX_IDLE: usize = 4096;
/// How long a resize waits for the exec to start. Clients may send it before that.
const START_TIME: Duration = Duration::from_secs(10);

/// The execs of all containers.
#[derive(Default)]
pub struct Execs {
    /// Each with the time of its last change.
    known: Mutex<HashMap<String, (Exec, Instant)>>,
    changed: Notify,
}

impl Execs {
    pub(super) fn insert(&self, exec: Exec) -> Result<()> {
        let mut known = self.known.lock().expect("no panic while locked");
        if known.len() >= MAX_RUNNING.min(MAX_IDLE) {
            let (running, idle): (Vec<_>, Vec<_>) = known.values().partition(|(other, _)| other.running);
            let own = running
                .iter()
                .filter(|(other, _)| other.container_id == exec.container_id);
            if own.count() >= MAX_RUNNING {
                let text = format!(
                    "container {} runs {MAX_RUNNING} execs, which is the limit",
                    exec.container_id
                );
                return Err(EngineError::conflict(text));
            }
            let oldest = idle.iter().min_by_key(|(_, changed)| *changed);
            if let Some(id) = oldest
                .filter(|_| idle.len() >= MAX_IDLE)
                .map(|(old, _)| old.id.clone())
            {
                known.remove(&id);
            }
        }
        known.insert(exec.id.clone(), (exec, Instant::now()));
        Ok(())
    }

    pub(super) fn get(&self, id: &str) -> Result<Exec> {
        let missing = || EngineError::new(ErrorCode::NoSuchExec, format!("No such exec instance: {id}"));
        let known = self.known.lock().expect("no panic while locked");
        if let Some((exec, _)) = known.get(id) {
            return Ok(exec.clone());
        }
        let mut matching = known
            .values()
            .filter(|(e, _)| id.len() >= 4 && e.id.starts_with(id));
        match (matching.next(), matching.next()) {
            (Some((exec, _)), None) => Ok(exec.clone()),
            _ => Err(missing()),
        }
    }

    pub(super) fn change(&self, id: &str, change: impl FnOnce(&mut Exec)) {
        if let Some((exec, changed)) = self.known.lock().expect("no panic while locked").get_mut(id) {
            change(exec);
            *changed = Instant::now();
        }
        self.changed.notify_waiters();
    }

    /// Waits until the exec was started, or failed to.
    pub(super) async fn started(&self, id: &str) -> Result<Exec> {
        let started = async {
            loop {
                let changed = self.changed.notified();
                let exec = self.get(id)?;
                if exec.pid != 0 || exec.exit_code != 0 {
                    return Ok(exec);
                }
                changed.await;
            }
        };
        let late = |_| EngineError::conflict(format!("exec {id} has not been started"));
        tokio::time::timeout(START_TIME, started).await.map_err(late)?
    }

    pub(super) fn remove(&self, id: &str) {
        self.known.lock().expect("no panic while locked").remove(id);
    }

    /// The ids of the execs that run in a container.
    pub fn of_container(&self, container_id: &str) -> Vec<String> {
        let known = self.known.lock().expect("no panic while locked");
        let of_it = known
            .values()
            .filter(|(e, _)| e.running && e.container_id == container_id);
        of_it.map(|(e, _)| e.id.clone()).collect()
    }

    /// Removes the execs of a removed container.
    pub fn forget_container(&self, container_id: &str) {
        self.known
            .lock()
            .expect("no panic while locked")
            .retain(|_, (e, _)| e.container_id != container_id);
    }
}
