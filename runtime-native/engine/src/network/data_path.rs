//! This node's address for overlay networks, saved for the next start.

use std::fs;
use std::io::ErrorKind;
use std::net::Ipv4Addr;
use std::path::Path;

use creel_failure::OrWarn;
use serde::{Deserialize, Serialize};

use super::{Networks, net_error, parse_address};
use crate::blocking::blocking;
use crate::error::{EngineError, Result};
use crate::proto;
use crate::write_file::write_file;

const FILE: &str = "data-path.json";

/// This node's address for overlay networks, and their UDP port.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataPath {
    pub addr: Ipv4Addr,
    pub port: u16,
    /// The MTU of the address's interface, for a boot at which the address is late.
    pub mtu: Option<u32>,
}

impl DataPath {
    /// The saved data path, if any.
    pub fn load(data_root: &Path) -> Result<Option<Self>> {
        let path = data_root.join(FILE);
        match fs::read(&path) {
            Err(e) if e.kind() == ErrorKind::NotFound => Ok(None),
            Err(e) => Err(EngineError::io(format_args!("read {}", path.display()), e)),
            Ok(bytes) => serde_json::from_slice(&bytes)
                .map(Some)
                .map_err(|e| EngineError::internal(format!("{} is damaged: {e}", path.display()))),
        }
    }

    fn save(self, data_root: &Path) -> Result<()> {
        let text = serde_json::to_vec(&self)
            .map_err(|e| EngineError::internal(format!("encode the data path: {e}")))?;
        write_file(&data_root.join(FILE), &text, true)
    }
}

impl Networks {
    /// Sets and saves the data path. Overlay networks follow another address; their port cannot change.
    pub async fn set_data_path(&self, wanted: &proto::DataPath) -> Result<()> {
        let port = u16::try_from(wanted.port)
            .map_err(|_| EngineError::invalid(format!("{} is not a UDP port", wanted.port)))?;
        let addr = parse_address(&wanted.addr)?;
        if addr.is_unspecified() || addr.is_multicast() || addr.is_broadcast() {
            return Err(EngineError::invalid(format!(
                "{addr} cannot be the address of a node"
            )));
        }
        // Prevents that an overlay network is created meanwhile.
        let _changing = self.changing.lock().await;
        let host = self.host.clone();
        let data_root = self.data_root.clone();
        blocking(move || {
            let saved = DataPath::load(&data_root)?;
            let last_mtu = saved.filter(|path| path.addr == addr).and_then(|path| path.mtu);
            let mtu = host.set_data_path(addr, port, last_mtu).map_err(net_error)?;
            let path = DataPath { addr, port, mtu };
            if saved.is_none_or(|saved| (saved.addr, saved.port) != (addr, port)) {
                path.save(&data_root)?;
            } else if mtu != last_mtu {
                // A full disk must not keep the node out of its cluster.
                path.save(&data_root).or_warn("save the MTU of the data path");
            }
            Ok(())
        })
        .await
    }
}
