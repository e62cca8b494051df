//! Queries about all nf_tables, including those of other programs.

use super::batch::{Element, Hook, Nft, SUBSYSTEM, generic};
use crate::kernel::netlink::{Attributes, Message, attributes};
use crate::types::address::Family;
use crate::types::error::{Error, Result};

const GETTABLE: u16 = 1;
const GETCHAIN: u16 = 4;
const GETSETELEM: u16 = 13;

fn request(kind: u16, family: u8, table: &str) -> Message {
    let mut m = Message::new((SUBSYSTEM << 8) | kind, 0, &generic(family, 0));
    m.string(1, table);
    m
}

impl Nft {
    /// Whether there is a table with this name.
    pub(crate) fn has_table(&mut self, family: u8, table: &str) -> Result<bool> {
        Ok(self.table_handle(family, table)?.is_some())
    }

    /// The number by which the kernel tells a table from earlier ones of the same name.
    pub(crate) fn table_handle(&mut self, family: u8, table: &str) -> Result<Option<u64>> {
        let found = self.find(request(GETTABLE, family, table), false, table)?;
        let handle = |table: &[u8]| Attributes::parse(table).get(4)?.try_into().ok();
        Ok(found.and_then(|tables| handle(tables.first()?).map(u64::from_be_bytes)))
    }

    /// Whether a table has a chain with this name.
    pub(crate) fn has_chain(&mut self, family: Family, table: &str, chain: &str) -> Result<bool> {
        let mut m = request(GETCHAIN, family.number(), table);
        m.string(3, chain);
        Ok(self.find(m, false, chain)?.is_some())
    }

    /// The elements of a set; none if there is no such set.
    pub(crate) fn members(&mut self, family: u8, table: &str, set: &str) -> Result<Option<Vec<Element>>> {
        let mut m = request(GETSETELEM, family, table);
        m.string(2, set);
        let member = |(_, element): (u16, &[u8])| {
            let key = Attributes::parse(Attributes::parse(element).get(1)?).get(1)?;
            Some(Element::member(key.to_vec()))
        };
        Ok(self.find(m, true, set)?.map(|parts| {
            let lists = parts.iter().filter_map(|part| Attributes::parse(part).get(3));
            lists.flat_map(attributes).filter_map(member).collect()
        }))
    }

    /// The attributes of each message of the reply; none if the object does not exist.
    fn find(&mut self, request: Message, dump: bool, name: &str) -> Result<Option<Vec<Vec<u8>>>> {
        match self.0.query(request, dump) {
            Err(e) if e.raw_os_error() == Some(libc::ENOENT) => Ok(None),
            Err(e) => Err(Error::system(format!("look up {name} in nftables"), e)),
            Ok(found) => {
                let attributes = |(_, payload): &(u16, Vec<u8>)| Some(payload.get(4..)?.to_vec());
                Ok(Some(found.iter().filter_map(attributes).collect()))
            }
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
