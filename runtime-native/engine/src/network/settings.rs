//! The node's settings for bridge networks: `bip`, `default-address-pools` and `mtu`.

use std::net::Ipv4Addr;

use creel_net::Subnet;

use super::ipam::{SubnetPool, parse_subnet};
use super::{DEFAULT_BRIDGE, GATEWAY_BRIDGE, Networks, net_error};
use crate::error::{ErrorCode, Result};
use crate::proto::Network;

/// What the command line says of bridge networks.
#[derive(Debug, Clone, Default)]
pub struct BridgeSettings {
    /// The address and subnet of the default bridge.
    pub bip: Option<(Ipv4Addr, Subnet)>,
    /// Where new networks get their subnets; empty: from Docker's default pools.
    pub pools: Vec<SubnetPool>,
    /// The MTU of networks without their own; none: that of the uplink.
    pub mtu: Option<u32>,
}

impl BridgeSettings {
    /// Reads `--bip`, such as `172.30.0.1/24`.
    pub fn parse_bip(text: &str) -> std::result::Result<(Ipv4Addr, Subnet), String> {
        let address = text.split('/').next().and_then(|address| address.parse().ok());
        let is_host =
            |(address, subnet): &(Ipv4Addr, Subnet)| ![subnet.network, subnet.broadcast()].contains(address);
        address.zip(parse_subnet(text).ok()).filter(is_host).ok_or_else(|| {
            format!("invalid --bip {text}: give the bridge's own address and the prefix length, such as 172.30.0.1/24")
        })
    }

    /// The record of a bridge that the engine makes itself, with the address that these settings demand.
    pub(super) fn placed(&self, mut record: Network) -> Network {
        (record.gateway, record.subnet) = match self.bip.filter(|_| record.name == DEFAULT_BRIDGE) {
            Some((address, subnet)) => (address.to_string(), subnet.to_string()),
            None => Default::default(),
        };
        record
    }

    fn allow(&self, record: &Network) -> bool {
        let Ok(own) = parse_subnet(&record.subnet) else {
            return true;
        };
        match self.bip {
            Some((address, subnet)) if record.name == DEFAULT_BRIDGE => {
                own == subnet && record.gateway == address.to_string()
            }
            Some((_, subnet)) if subnet.overlaps(&own) => false,
            _ => self.pools.is_empty() || self.pools.iter().any(|pool| pool.base.overlaps(&own)),
        }
    }
}

impl Networks {
    /// Gives the engine's own bridges other subnets if the settings have changed. One that has containers stays as it is.
    pub(super) async fn move_own_bridges(&self) -> Result<()> {
        let mut moving = Vec::new();
        for entry in [DEFAULT_BRIDGE, GATEWAY_BRIDGE]
            .into_iter()
            .filter_map(|name| self.by_name(name))
        {
            let record = &entry.record;
            if !record.predefined || self.settings.allow(record) {
                continue;
            }
            match self.host.remove_network(&record.id).map_err(net_error) {
                Err(error) if error.code == ErrorCode::NetworkInUse => continue,
                done => done?,
            }
            self.known
                .write()
                .expect("no panic while locked")
                .remove(&record.id);
            moving.push(self.settings.placed(record.clone()));
        }
        for record in moving {
            self.create_own_bridge(record).await?;
        }
        Ok(())
    }

    /// Creates one of the engine's own bridges; an error names the settings that help.
    pub(super) async fn create_own_bridge(&self, record: Network) -> Result<()> {
        let what = format!(
            "create the network {} (see the settings bip and default-address-pools)",
            record.name
        );
        self.add(record)
            .await
            .map(drop)
            .map_err(|error| error.context(&what))
    }

    /// Names the engine's own bridges that could not be moved.
    pub fn misplaced_bridges(&self) -> Vec<String> {
        let all = self.all();
        let own = all
            .iter()
            .map(|entry| &entry.record)
            .filter(|record| record.predefined);
        own.filter(|record| !self.settings.allow(record))
            .map(|Network { name, subnet, .. }| {
                format!("WARNING: the network {name} keeps {subnet} in spite of bip or default-address-pools, because containers \
                     use it: stop them, and restart creel-engine")
            })
            .collect()
    }
}
