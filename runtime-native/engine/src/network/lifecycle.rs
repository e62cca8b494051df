//! Creates and removes networks.

use std::path::PathBuf;
use std::sync::Arc;

use creel_failure::OrWarn;

use super::drivers::{self, Connection};
use super::{Entry, GATEWAY_BRIDGE, Networks, allocation, net_error, store};
use crate::blocking::blocking;
use crate::clock::now_nanos;
use crate::error::{EngineError, ErrorCode, Result};
use crate::ids;
use crate::plugin::Held;
use crate::proto::Network;

impl Networks {
    /// Creates a network. If a network with this id exists, it must have the same properties.
    pub async fn create(&self, wanted: Network) -> Result<Network> {
        let made = self.add(wanted).await?;
        if made.ingress {
            // Spares the first task of the cluster the time. That one tries again, and reports a failure.
            let _ = self.gateway_bridge().await;
        }
        self.emit(&made, "create", []);
        Ok(made)
    }

    /// The same without an event.
    pub(super) async fn add(&self, mut wanted: Network) -> Result<Network> {
        if wanted.name.trim().is_empty() || wanted.name.contains('/') {
            let text = format!(
                "invalid name {:?}: network names cannot be blank or contain slashes",
                wanted.name
            );
            return Err(EngineError::new(ErrorCode::InvalidName, text));
        }
        match wanted.driver.as_str() {
            "" => wanted.driver = drivers::DEFAULT.into(),
            "none" => wanted.driver = "null".into(),
            _ => {}
        }
        let is_named_by_caller = !wanted.id.is_empty();
        if !is_named_by_caller {
            wanted.id = ids::new_id();
        }
        // Plugins are called without the lock, so that other networks do not wait for them.
        let mut held = self.plugins.leases.hold(&wanted.id, &wanted.id);
        self.prepare_plugins(&mut wanted, &mut held).await?;
        let changing = self.changing.lock().await;
        if let Some(known) = self
            .find(&wanted.id)
            .ok()
            .filter(|known| is_named_by_caller && known.record.id == wanted.id)
        {
            return self.ensure_identical(&known, wanted).await;
        }
        self.check_name_is_free(&wanted.name)?;
        let driver = drivers::by_name(&wanted.driver, &self.plugins);
        if wanted.scope.is_empty() {
            wanted.scope = match driver.connection() {
                Connection::ClusterAddress => "swarm".into(),
                _ => "local".into(),
            };
        }
        wanted.created_nanos = now_nanos();
        wanted.endpoints.clear();
        wanted.endpoint_container_ids.clear();
        wanted.endpoint_names.clear();
        // Between two plugins, any subnet will do.
        if !driver.is_plugin() || wanted.ipam_driver.is_none() {
            self.set_defaults(&mut wanted, driver.connection())?;
        }
        let entry = Arc::new(Entry::new(wanted, &self.plugins));
        self.ensure_on_host(&entry).await?;
        let _changing = match driver.is_plugin() {
            true => {
                // Its name and subnets are taken meanwhile.
                self.known
                    .write()
                    .expect("no panic while locked")
                    .insert(entry.record.id.clone(), entry.clone());
                drop(changing);
                None
            }
            false => Some(changing),
        };
        let announced = driver.announce(&entry.record, &mut held).await;
        if let Err(error) = announced
            .and_then(|()| held.keep(PathBuf::new()))
            .and_then(|()| self.insert(entry.clone()))
        {
            self.forget(&entry).await.or_warn("remove an unfinished network");
            return Err(error);
        }
        Ok(entry.record.clone())
    }

    fn check_name_is_free(&self, name: &str) -> Result<()> {
        let taken = |_| {
            Err(EngineError::new(
                ErrorCode::NetworkNameTaken,
                format!("network with name {name} already exists"),
            ))
        };
        self.by_name(name).map_or(Ok(()), taken)
    }

    /// Checks that the plugins of a new network exist, and asks its IPAM plugin for subnets.
    async fn prepare_plugins(&self, wanted: &mut Network, held: &mut Held) -> Result<()> {
        let driver = drivers::by_name(&wanted.driver, &self.plugins);
        if !driver.is_plugin() && wanted.ipam_driver.is_none() {
            return Ok(());
        }
        self.check_name_is_free(&wanted.name)?;
        if driver.is_plugin() {
            wanted
                .driver
                .clone_from(&self.plugins.directory.find(&wanted.driver)?.name);
        } else if driver.connection() != Connection::LocalAddress
            || wanted.ipam_driver.as_deref() == Some(allocation::NULL)
        {
            let text = format!(
                "a {} network cannot have the IPAM driver {}",
                wanted.driver,
                wanted.ipam_driver()
            );
            return Err(EngineError::invalid(text));
        }
        if wanted.no_ipv4 {
            return Err(EngineError::new(
                ErrorCode::Unsupported,
                "a network of a plugin needs IPv4",
            ));
        }
        allocation::by_name(wanted.ipam_driver.as_deref(), &self.plugins.directory)
            .request_subnets(wanted, held)
            .await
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

    /// Removes a network from the host, the disk and memory, and releases what plugins keep for it.
    async fn forget(&self, entry: &Entry) -> Result<()> {
        let (host, id) = (self.host.clone(), entry.record.id.clone());
        blocking(move || host.remove_network(&id).map_err(net_error)).await?;
        store::delete(&self.dir, &entry.record.id)?;
        self.known
            .write()
            .expect("no panic while locked")
            .remove(&entry.record.id);
        self.plugins
            .leases
            .release(|lease| lease.owner == entry.record.id);
        Ok(())
    }

    /// Removes the devices of networks whose creation an earlier engine did not finish. Nobody else knows them.
    pub(super) async fn remove_unrecorded(&self) -> Result<()> {
        let host = self.host.clone();
        let known: Vec<_> = self.all().iter().map(|entry| entry.record.id.clone()).collect();
        blocking(move || {
            for id in host.networks().iter().filter(|id| !known.contains(id)) {
                host.remove_network(id).or_warn("remove an unfinished network");
            }
            Ok(())
        })
        .await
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
        let entry = Arc::new(Entry::new(
            Network {
                encrypted: old.encrypted || wanted.encrypted,
                second_subnet: old.second_subnet.clone().or(wanted.second_subnet),
                ..old.clone()
            },
            &self.plugins,
        ));
        self.ensure_on_host(&entry).await?;
        if entry.record != *old {
            self.insert(entry.clone())?;
        }
        Ok(entry.record.clone())
    }

    /// Removes a network that no container uses.
    pub async fn remove(&self, reference: &str) -> Result<()> {
        let id = self.find(reference)?.record.id.clone();
        self.wait_for_plugins(&*self.find(&id)?).await;
        let changing = self.changing.lock().await;
        let entry = self.find(&id)?;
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
        self.forget(&entry).await?;
        drop(changing);
        self.wait_for_plugins(&entry).await;
        self.emit(record, "destroy", []);
        Ok(())
    }
}
