//! Queries about all nf_tables, including those of other programs.

use super::batch::{Hook, Nft, SUBSYSTEM, generic};
use crate::kernel::netlink::{Attributes, Message};
use crate::types::address::Family;
use crate::types::error::{Error, Result};

const GETTABLE: u16 = 1;
const GETCHAIN: u16 = 4;

impl Nft {
    /// Whether there is a table with this name.
    pub(crate) fn has_table(&mut self, family: u8, table: &str) -> Result<bool> {
        self.has(family, GETTABLE, &[table])
    }

    /// Whether a table has a chain with this name.
    pub(crate) fn has_chain(&mut self, family: Family, table: &str, chain: &str) -> Result<bool> {
        self.has(family.number(), GETCHAIN, &[table, chain])
    }

    fn has(&mut self, family: u8, kind: u16, names: &[&str]) -> Result<bool> {
        let mut m = Message::new((SUBSYSTEM << 8) | kind, 0, &generic(family, 0));
        // The table's name is attribute 1 of both requests, the chain's is attribute 3.
        for (attribute, name) in [1, 3].into_iter().zip(names) {
            m.string(attribute, name);
        }
        match self.0.query(m, false) {
            Err(e) if e.raw_os_error() == Some(libc::ENOENT) => Ok(false),
            Err(e) => Err(Error::system(format!("look up {}", names.join(" ")), e)),
            Ok(_) => Ok(true),
        }
    }

    /// The chains with the policy to drop forwarded IPv4 packets, such as `inet filter forward`, without that of
    /// iptables.
    pub(crate) fn chains_that_drop_forwarded(&mut self) -> Result<Vec<String>> {
        const ALL_FAMILIES: u8 = 0;
        const DROP: u32 = 0;
        let number = |attributes: &Attributes, kind| {
            let bytes = attributes.get(kind)?.try_into().ok()?;
            Some(u32::from_be_bytes(bytes))
        };
        let name = |payload: &[u8]| {
            let family = match i32::from(*payload.first()?) {
                libc::AF_INET => "ip",
                1 => "inet",
                _ => return None,
            };
            let chain = Attributes::parse(payload.get(4..)?);
            let hook = number(&Attributes::parse(chain.get(4)?), 1)?;
            let drops = hook == Hook::FORWARD && number(&chain, 5)? == DROP;
            drops.then_some(format!("{family} {} {}", chain.string(1)?, chain.string(3)?))
        };
        let m = Message::new((SUBSYSTEM << 8) | GETCHAIN, 0, &generic(ALL_FAMILIES, 0));
        let found = self
            .0
            .query(m, true)
            .map_err(|e| Error::system("list the nftables chains", e))?;
        let names = found.iter().filter_map(|(_, payload)| name(payload));
        Ok(names.filter(|name| name != "ip filter FORWARD").collect())
    }

    /// The socket's port id, by which notifications identify the author of a change.
    pub(crate) fn port_id(&self) -> Result<u32> {
        let id = self.0.port_id();
        id.map_err(|e| Error::system("read a netlink socket's port id", e))
    }
}
