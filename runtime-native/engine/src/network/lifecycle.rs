//! Creates and removes networks.

use std::sync::Arc;

use super::drivers::{self, Connection};
use super::{Entry, GATEWAY_BRIDGE, Networks, net_error, store};
use crate::blocking::blocking;
use crate::clock::now_nanos;
use crate::error::{EngineError, ErrorCode, Result};
use crate::ids;
use crate::proto::Network;

impl Networks {
    /// Creates a network. If a network with this id exists, it must have the same properties.
    pub async fn create(&self, wanted: Network) -> Result<Network> {
        let made = self.add(wanted).await?;
        if made.ingress {
            // Spares the first task of the cluster the time.
            let _ = self.gateway_bridge().await;
        }
        self.emit(&made, "create", []);
        Ok(made)
    }

    /// The same without an event.
    pub(super) async fn add(&self, mut wanted: Network) -> Result<Network> {
        let _changing = self.changing.lock().await;
        if wanted.name.is_empty() || wanted.name.contains(['/', ' ']) {
            let text = format!(
                "invalid name {:?}: network names cannot contain slashes or blanks",
                wanted.name
            );
            return Err(EngineError::new(ErrorCode::InvalidName, text));
        }
        match wanted.driver.as_str() {
            "" => wanted.driver = drivers::DEFAULT.into(),
            "none" => wanted.driver = "null".into(),
            _ => {}
        }
        if !wanted.id.is_empty()
            && let Ok(known) = self.find(&wanted.id)
            && known.record.id == wanted.id
        {
            return self.ensure_identical(&known, wanted).await;
        }
        if self.by_name(&wanted.name).is_some() {
            let text = format!("network with name {} already exists", wanted.name);
            return Err(EngineError::new(ErrorCode::NetworkNameTaken, text));
        }
        let connection = drivers::by_name(&wanted.driver)?.connection();
        if wanted.id.is_empty() {
            wanted.id = ids::new_id();
        }
        if wanted.scope.is_empty() {
            wanted.scope = match connection {
                Connection::ClusterAddress => "swarm".into(),
                _ => "local".into(),
            };
        }
        wanted.created_nanos = now_nanos();
        wanted.endpoints.clear();
        wanted.endpoint_container_ids.clear();
        wanted.endpoint_names.clear();
        self.set_defaults(&mut wanted, connection)?;
        let entry = Arc::new(Entry::new(wanted)?);
        self.ensure_on_host(&entry).await?;
        if let Err(error) = self.insert(entry.clone()) {
            let _ = self.remove_from_host(&entry).await;
            return Err(error);
        }
        Ok(entry.record.clone())
    }

    /// Creates a network's devices, or takes over those that exist.
    pub(super) async fn ensure_on_host(&self, entry: &Arc<Entry>) -> Result<()> {
        let (host, entry) = (self.host.clone(), entry.clone());
        blocking(move || {
            entry.driver.create_devices(&host, &entry.record)?;
            host.name_network(&entry.record.id, &entry.record.name);
            Ok(())
        })
        .await
    }

    async fn remove_from_host(&self, entry: &Entry) -> Result<()> {
        let (host, id) = (self.host.clone(), entry.record.id.clone());
        blocking(move || host.remove_network(&id).map_err(net_error)).await
    }

    /// Saves a new or changed network.
    fn insert(&self, entry: Arc<Entry>) -> Result<()> {
        store::save(&self.dir, &entry.record)?;
        self.known
            .write()
            .expect("no panic while locked")
            .insert(entry.record.id.clone(), entry);
        Ok(())
    }

    async fn ensure_identical(&self, known: &Entry, wanted: Network) -> Result<Network> {
        let old = &known.record;
        let same = old.name == wanted.name
            && old.driver == wanted.driver
            && (wanted.subnet.is_empty() || old.subnet == wanted.subnet)
            && old.vni == wanted.vni;
        if !same {
            let text = format!("network {} already exists with different properties", old.name);
            return Err(EngineError::conflict(text));
        }
        let entry = Arc::new(Entry::new(Network {
            encrypted: old.encrypted || wanted.encrypted,
            ..old.clone()
        })?);
        self.ensure_on_host(&entry).await?;
        if entry.record.encrypted != old.encrypted {
            self.insert(entry.clone())?;
        }
        Ok(entry.record.clone())
    }

    /// Removes a network that no container uses.
    pub async fn remove(&self, reference: &str) -> Result<()> {
        let _changing = self.changing.lock().await;
        let entry = self.find(reference)?;
        let record = &entry.record;
        if record.predefined && record.name != GATEWAY_BRIDGE {
            let text = format!("{} is a pre-defined network and cannot be removed", record.name);
            return Err(EngineError::new(ErrorCode::PredefinedNetwork, text));
        }
        let users: Vec<_> = (self.users.attached().iter())
            .filter(|user| user.endpoints.iter().any(|e| e.network_id == record.id))
            .map(|user| format!("name:\"{}\" id:\"{}\"", user.name, ids::short(&user.id)))
            .collect();
        if !users.is_empty() {
            let text = format!(
                "error while removing network: network {} id {} has active endpoints ({})",
                record.name,
                record.id,
                users.join(", ")
            );
            return Err(EngineError::new(ErrorCode::NetworkInUse, text));
        }
        self.reaper.flush().await;
        self.remove_from_host(&entry).await?;
        store::delete(&self.dir, &record.id)?;
        self.known
            .write()
            .expect("no panic while locked")
            .remove(&record.id);
        self.emit(record, "destroy", []);
        Ok(())
    }
}
