//! Allocates the addresses of endpoints from their networks' pools.

use std::net::{Ipv4Addr, Ipv6Addr};

use super::{Entry, Networks, ipv6_of, parse_address, parse_address6, parse_subnet};
use crate::error::{EngineError, ErrorCode, Result};
use crate::proto::{Endpoint, NetworkAttachment};

impl Networks {
    /// Allocates the requested addresses, or free ones. If this fails, none stays allocated.
    pub(super) async fn allocate_addresses(
        &self,
        entry: &Entry,
        wanted: &NetworkAttachment,
    ) -> Result<(Ipv4Addr, Option<Ipv6Addr>)> {
        let address = self.allocate_ipv4(entry, &wanted.address).await?;
        let address6 = self
            .allocate_ipv6(entry, &wanted.address6, address)
            .await
            .inspect_err(|_| entry.release(address.into()))?;
        Ok((address, address6))
    }

    async fn allocate_ipv4(&self, entry: &Entry, wanted: &str) -> Result<Ipv4Addr> {
        let record = &entry.record;
        let Some(pool) = &entry.pool else {
            if wanted.is_empty() {
                let text = format!("the network {} needs an explicit address", record.name);
                return Err(EngineError::invalid(text));
            }
            return parse_address(wanted);
        };
        if wanted.is_empty() {
            return pool.lock().expect("no panic while locked").allocate();
        }
        let address = parse_address(wanted)?;
        let taken = pool.lock().expect("no panic while locked").reserve(address);
        match taken {
            Err(error) if error.code == ErrorCode::Conflict => {
                self.reaper.flush().await;
                pool.lock()
                    .expect("no panic while locked")
                    .reserve(address)
                    .map(|()| address)
            }
            other => other.map(|()| address),
        }
    }

    async fn allocate_ipv6(
        &self,
        entry: &Entry,
        wanted: &str,
        address: Ipv4Addr,
    ) -> Result<Option<Ipv6Addr>> {
        let record = &entry.record;
        if record.driver == "overlay"
            && let Some(ipv6) = ipv6_of(record)?
        {
            let own = ipv6.address_like(parse_subnet(&record.subnet)?, address);
            if !wanted.is_empty() && parse_address6(wanted)? != own {
                let text = format!(
                    "on the overlay network {}, {address} comes with {own}: give only one of --ip and --ip6",
                    record.name
                );
                return Err(EngineError::invalid(text));
            }
            return Ok(Some(own));
        }
        let Some(pool) = &entry.pool6 else {
            return match wanted {
                "" => Ok(None),
                _ => Err(EngineError::invalid(format!(
                    "the network {} has no IPv6 addresses: create it with --ipv6",
                    entry.record.name
                ))),
            };
        };
        let take = || {
            let mut pool = pool.lock().expect("no panic while locked");
            match wanted {
                "" => pool.allocate(),
                text => pool.reserve(parse_address6(text)?),
            }
        };
        match take() {
            Err(error) if error.code == ErrorCode::Conflict => {
                self.reaper.flush().await;
                take().map(Some)
            }
            other => other.map(Some),
        }
    }

    /// Marks the addresses of a container that was running before the engine started as used.
    pub fn restore_addresses<'a>(&self, endpoints: impl Iterator<Item = &'a Endpoint>) {
        for endpoint in endpoints {
            let Ok(entry) = self.find(&endpoint.network_id) else {
                continue;
            };
            if let (Some(pool), Ok(address)) = (&entry.pool, endpoint.address.parse()) {
                pool.lock().expect("no panic while locked").mark_used(address);
            }
            if let (Some(pool), Ok(address)) = (&entry.pool6, endpoint.address6.parse()) {
                let _ = pool.lock().expect("no panic while locked").reserve(address);
            }
        }
    }
}
