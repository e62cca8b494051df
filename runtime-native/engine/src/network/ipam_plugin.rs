//! Subnets and addresses that come from a plugin.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;

use creel_net::Mac;
use ipnet::IpNet;
use serde_json::{Value, json};

use super::Networks;
use super::addresses::{Addresses, parse_field};
use super::entry::{Entry, IpamDriver};
use crate::error::Result;
use crate::plugin::{Client, Directory, Held, Timeouts, kind};
use crate::proto::{Network, NetworkAttachment};

const REQUEST_POOL: &str = "IpamDriver.RequestPool";
const REQUEST_ADDRESS: &str = "IpamDriver.RequestAddress";

pub(super) struct IpamPlugin {
    pub name: String,
    pub directory: Arc<Directory>,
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
            .get(&self.name, kind::IPAM, Timeouts::DEFAULT)
            .await?;
        let spaces = client
            .call("IpamDriver.GetDefaultAddressSpaces", json!({}), Timeouts::DEFAULT)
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
            let answer = client.call(REQUEST_POOL, body, Timeouts::DEFAULT).await?;
            let pool = answer.text("PoolID");
            held.add(&client, "IpamDriver.ReleasePool", json!({ "PoolID": pool }))?;
            let subnet = parse_field::<IpNet>(&client, REQUEST_POOL, &answer, "Pool")?
                .filter(|net| net.addr().is_ipv6() == family.is_v6);
            *family.subnet = subnet
                .ok_or_else(|| client.error(REQUEST_POOL, "it returned no subnet"))?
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
            .get(&self.name, kind::IPAM, Timeouts::DEFAULT)
            .await?;
        let mut options = json!({});
        if client
            .call_optional("IpamDriver.GetCapabilities", json!({}))
            .await?
            .flag("RequiresMACAddress")
        {
            let mut random = [2, 0x42, 0, 0, 0, 0];
            getrandom::fill(&mut random[2..]).expect("the kernel gives random bytes");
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
    let answer = client.call(REQUEST_ADDRESS, body, Timeouts::DEFAULT).await?;
    let address = parse_field::<IpNet>(client, REQUEST_ADDRESS, &answer, "Address")?;
    let address = address.ok_or_else(|| client.error(REQUEST_ADDRESS, "it returned no address"))?;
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
            format_args!("it returned {address} instead of {wanted}"),
        ));
    }
    Ok(address)
}
