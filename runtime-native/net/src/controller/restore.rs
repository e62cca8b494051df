//! Restores networks and sandboxes after a restart of the engine. Those that cannot be restored are logged and
//! skipped, so that one broken sandbox does not keep the node from starting.

use crate::controller::Controller;
use crate::kernel::netns;
use crate::networks::network::{Network, NetworkRecord};
use crate::networks::overlay::host_interface_name;
use crate::networks::spec::Spec;
use crate::sandboxes::sandbox::{Sandbox, SandboxRecord};
use crate::types::error::{Error, Kind, Result};
use std::path::Path;

impl Controller {
    pub(crate) fn restore(&mut self) -> Result<()> {
        self.restore_networks()?;
        self.restore_sandboxes()?;
        self.sweep()?;
        for id in self.network_ids() {
            if self.networks[&id].is_overlay() {
                self.program(&id)?;
                self.guard_network(&id)?;
            }
            self.update_dns_names(&id);
            self.update_endpoint_names(&id);
        }
        for id in self.sandbox_ids() {
            self.serve_dns(&id)?;
        }
        Ok(())
    }

    fn restore_networks(&mut self) -> Result<()> {
        let (records, unreadable) = self.records.load::<NetworkRecord>("networks")?;
        for path in unreadable {
            tracing::warn!(path = %path.display(), "cannot read a network's record; the network is ignored");
        }
        self.refuse_unsupported(&records)?;
        for record in records {
            let id = record.spec.id().to_string();
            match self.ensure_devices(&record.spec) {
                Ok(devices) => {
                    self.networks.insert(id, Network::new(record, devices));
                }
                Err(error) => tracing::warn!(network = id, %error, "cannot restore a network"),
            }
        }
        self.update_tunnel()
    }

    /// Only releases before 0.7.0 route to the ingress network by the main table. Replacing their rules would break connections.
    fn refuse_unsupported(&mut self, records: &[NetworkRecord]) -> Result<()> {
        for record in records {
            if let Spec::Overlay(overlay) = &record.spec
                && overlay.ingress
                && let Some(link) = self.links.get(&host_interface_name(overlay))?
                && self.links.has_subnet_route(link.index, overlay.subnet)?
            {
                let text = "a release before 0.7.0 has set it up: reboot this machine to finish the upgrade";
                return Err(Error::new(Kind::Unsupported, text));
            }
        }
        Ok(())
    }

    fn restore_sandboxes(&mut self) -> Result<()> {
        let (records, unreadable) = self.records.load::<SandboxRecord>("sandboxes")?;
        for path in unreadable {
            tracing::warn!(path = %path.display(), "cannot read a sandbox's record; the sandbox is ignored");
        }
        for mut record in records {
            let (id, path) = (record.id.clone(), self.records.netns_path(&record.id));
            if !netns::is_bound(&path) {
                self.records.delete("sandboxes", &id)?;
                continue;
            }
            record
                .endpoints
                .retain(|e| self.networks.contains_key(&e.network_id));
            for endpoint in &mut record.endpoints {
                if let Err(error) = self.ports.reserve(&self.netns, endpoint) {
                    // The port still works: packets are translated before they would reach another program.
                    tracing::warn!(sandbox = id, %error, "another program may listen on a published port");
                }
            }
            match Sandbox::open(&path, record) {
                Ok(sandbox) => drop(self.sandboxes.insert(id, sandbox)),
                Err(error) => tracing::warn!(sandbox = id, %error, "cannot restore a sandbox"),
            }
        }
        Ok(())
    }

    /// Removes namespaces without a record, whose creation was interrupted.
    fn sweep(&mut self) -> Result<()> {
        for path in netns::list_bound(&self.records.sandboxes_dir()) {
            if !self.records.contains("sandboxes", &name_of(&path)) {
                netns::remove(&path)?;
            }
        }
        for path in netns::list_bound(&self.records.overlays_dir()) {
            if !self.records.contains("networks", &name_of(&path)) {
                netns::remove(&path)?;
            }
        }
        Ok(())
    }
}

fn name_of(path: &Path) -> String {
    path.file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .into_owned()
}
