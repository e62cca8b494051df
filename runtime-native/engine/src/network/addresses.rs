//! Where the subnets of networks and the addresses of endpoints come from: the engine's own pools, a plugin, or nowhere.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::str::FromStr;
use std::sync::Arc;

use creel_net::Mac;
use ipnet::{IpNet, Ipv4Net};
use serde_json::{Value, json};

use super::allocation::OwnPools;
use super::{Entry, Networks};
use crate::error::Result;
use crate::plugin::{Answer, Client, Directory, Held, Patience, kind};
use crate::proto::{Network, NetworkAttachment};

const REQUEST_POOL: &str = "IpamDriver.RequestPool";
const REQUEST_ADDRESS: &str = "IpamDriver.RequestAddress";

/// The addresses of an endpoint.
#[derive(Default)]
pub(super) struct Addresses {
    pub(super) v4: Option<Ipv4Net>,
    pub(super) v6: Option<Ipv6Addr>,
    pub(super) mac: Option<Mac>,
}

/// Manages addresses. `held` gets what has to be given back when the network or the endpoint is removed.
#[tonic::async_trait]
pub(super) trait IpamDriver: Send + Sync {
    /// Chooses the subnets and gateways of a new network, unless the engine does that.
    async fn request_subnets(&self, _network: &mut Network, _held: &mut Held) -> Result<()> {
        Ok(())
    }

    /// Adds the addresses of an endpoint: those that are wanted, or free ones.
    async fn allocate(
        &self,
        networks: &Networks,
        entry: &Entry,
        wanted: &NetworkAttachment,
        addresses: &mut Addresses,
        held: &mut Held,
    ) -> Result<()>;
}

/// The name of the driver that leaves addresses to the network's plugin.
pub(super) const NULL: &str = "null";

/// The driver of this name; none: the engine's own.
pub(super) fn by_name(name: Option<&str>, directory: &Arc<Directory>) -> Box<dyn IpamDriver> {
    match name {
        None => Box::new(OwnPools),
        Some(NULL) => Box::new(Null),
        Some(name) => Box::new(IpamPlugin {
            name: name.to_owned(),
            directory: directory.clone(),
        }),
    }
}

struct Null;

#[tonic::async_trait]
impl IpamDriver for Null {
    async fn request_subnets(&self, network: &mut Network, _: &mut Held) -> Result<()> {
        network.subnet = "0.0.0.0/0".into();
        Ok(())
    }

    async fn allocate(
        &self,
        _: &Networks,
        _: &Entry,
        _: &NetworkAttachment,
        _: &mut Addresses,
        _: &mut Held,
    ) -> Result<()> {
        Ok(())
    }
}

struct IpamPlugin {
    name: String,
    directory: Arc<Directory>,
}

/// The fields of a network for one version of IP.
struct Family<'a> {
    is_v6: bool,
    subnet: &'a mut String,
    gateway: &'a mut String,
    pool: &'a mut Option<String>,
    range: &'a str,
    auxiliary: &'a HashMap<String, String>,
}

#[tonic::async_trait]
impl IpamDriver for IpamPlugin {
    async fn request_subnets(&self, network: &mut Network, held: &mut Held) -> Result<()> {
        let client = self
            .directory
            .get(&self.name, kind::IPAM, Patience::USUAL)
            .await?;
        let spaces = client
            .call("IpamDriver.GetDefaultAddressSpaces", json!({}), Patience::USUAL)
            .await?;
        let v4 = Family {
            is_v6: false,
            subnet: &mut network.subnet,
            gateway: &mut network.gateway,
            pool: &mut network.ipam_pool,
            range: &network.ip_range,
            auxiliary: &network.aux_addresses,
        };
        let v6 = Family {
            is_v6: true,
            subnet: &mut network.subnet6,
            gateway: &mut network.gateway6,
            pool: &mut network.ipam_pool6,
            range: &network.ip_range6,
            auxiliary: &network.aux_addresses6,
        };
        for family in [Some(v4), network.ipv6.then_some(v6)].into_iter().flatten() {
            let body = json!({
                "AddressSpace": spaces.text("LocalDefaultAddressSpace"),
                "Pool": family.subnet,
                "SubPool": family.range,
                "Options": network.ipam_options,
                "V6": family.is_v6,
            });
            let answer = client.call(REQUEST_POOL, body, Patience::USUAL).await?;
            let pool = answer.text("PoolID");
            held.add(&client, "IpamDriver.ReleasePool", json!({ "PoolID": pool }))?;
            let subnet = parse_field::<IpNet>(&client, REQUEST_POOL, &answer, "Pool")?
                .filter(|net| net.addr().is_ipv6() == family.is_v6);
            *family.subnet = subnet
                .ok_or_else(|| client.error(REQUEST_POOL, "it gives no subnet"))?
                .trunc()
                .to_string();
            let stated = parse_field::<IpNet>(
                &client,
                REQUEST_POOL,
                &answer.field("Data"),
                "com.docker.network.gateway",
            )?;
            let gateway = match stated.filter(|_| family.gateway.is_empty()) {
                Some(gateway) => gateway,
                None => {
                    request(
                        &client,
                        &pool,
                        family.gateway,
                        json!({ "RequestAddressType": "com.docker.network.gateway" }),
                        held,
                    )
                    .await?
                }
            };
            *family.gateway = gateway.addr().to_string();
            for address in family.auxiliary.values() {
                request(&client, &pool, address, json!({}), held).await?;
            }
            *family.pool = Some(pool);
        }
        Ok(())
    }

    async fn allocate(
        &self,
        _: &Networks,
        entry: &Entry,
        wanted: &NetworkAttachment,
        addresses: &mut Addresses,
        held: &mut Held,
    ) -> Result<()> {
        let client = self
            .directory
            .get(&self.name, kind::IPAM, Patience::USUAL)
            .await?;
        let mut options = json!({});
        if client
            .call_optional("IpamDriver.GetCapabilities", json!({}))
            .await?
            .flag("RequiresMACAddress")
        {
            let mut random = [2, 0x42, 0, 0, 0, 0];
            let _ = getrandom::fill(&mut random[2..]);
            options["com.docker.network.endpoint.macaddress"] =
                addresses.mac.get_or_insert(Mac(random)).to_string().into();
        }
        for (pool, wanted) in [
            (&entry.record.ipam_pool, &wanted.address),
            (&entry.record.ipam_pool6, &wanted.address6),
        ] {
            let Some(pool) = pool else { continue };
            match request(&client, pool, wanted, options.clone(), held).await? {
                IpNet::V4(address) => addresses.v4 = Some(address),
                IpNet::V6(address) => addresses.v6 = Some(address.addr()),
            }
        }
        Ok(())
    }
}

/// Asks for an address of a pool; an empty one stands for any.
async fn request(
    client: &Client,
    pool: &str,
    wanted: &str,
    options: Value,
    held: &mut Held,
) -> Result<IpNet> {
    let body = json!({ "PoolID": pool, "Address": wanted, "Options": options });
    let answer = client.call(REQUEST_ADDRESS, body, Patience::USUAL).await?;
    let address = parse_field::<IpNet>(client, REQUEST_ADDRESS, &answer, "Address")?;
    let address = address.ok_or_else(|| client.error(REQUEST_ADDRESS, "it gives no address"))?;
    held.add(
        client,
        "IpamDriver.ReleaseAddress",
        json!({ "PoolID": pool, "Address": address.addr() }),
    )?;
    if wanted
        .parse()
        .is_ok_and(|wanted: IpAddr| wanted != address.addr())
    {
        return Err(client.error(
            REQUEST_ADDRESS,
            format_args!("it gives {address} in place of {wanted}"),
        ));
    }
    Ok(address)
}

/// Parses a field of a plugin's answer to `method`; none if it is empty.
pub(super) fn parse_field<T: FromStr>(
    client: &Client,
    method: &str,
    answer: &Answer,
    name: &str,
) -> Result<Option<T>> {
    let text = answer.text(name);
    let invalid = |_| client.error(method, format_args!("invalid {name} {text:?}"));
    (!text.is_empty())
        .then(|| text.parse().map_err(invalid))
        .transpose()
}

/// The prefix length of a subnet; 0 if there is none.
pub(super) fn prefix_of(subnet: &str) -> u8 {
    subnet.parse().map_or(0, |subnet: IpNet| subnet.prefix_len())
}

/// An address with the prefix length of its subnet.
pub(super) fn with_prefix(address: &str, subnet: &str) -> String {
    format!("{address}/{}", prefix_of(subnet))
}
