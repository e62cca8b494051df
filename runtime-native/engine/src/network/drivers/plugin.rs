//! Network plugins of local scope.

use std::net::{IpAddr, Ipv4Addr};
use std::str::FromStr;
use std::sync::{Arc, Mutex};

use creel_net::{ExternalLink, ExternalSpec, Host, Protocol, PublishedPort, Subnet};
use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use serde_json::{Value, json};

use super::{Connection, Egress, NetworkDriver, NewEndpoint};
use crate::error::{EngineError, ErrorCode, Result};
use crate::network::addresses::{Addresses, parse_field, prefix_of, with_prefix};
use crate::network::{ipv6_of, net_error};
use crate::plugin::{Answer, Client, Directory, Held, Timeouts, kind};
use crate::proto::Network;

const CREATE_ENDPOINT: &str = "NetworkDriver.CreateEndpoint";
const JOIN: &str = "NetworkDriver.Join";

/// The driver of one network.
pub(super) struct PluginDriver {
    name: String,
    directory: Arc<Directory>,
    /// As the plugin has answered for the last endpoint.
    egress: Mutex<Egress>,
}

impl PluginDriver {
    pub(super) fn new(name: &str, directory: Arc<Directory>) -> Self {
        Self {
            name: name.to_owned(),
            directory,
            egress: Mutex::new(Egress::None),
        }
    }

    async fn client(&self) -> Result<Arc<Client>> {
        self.directory
            .get(&self.name, kind::NETWORK, Timeouts::DEFAULT)
            .await
    }
}

#[tonic::async_trait]
impl NetworkDriver for PluginDriver {
    fn connection(&self) -> Connection {
        Connection::LocalAddress
    }

    fn egress(&self) -> Egress {
        *self.egress.lock().expect("no panic while locked")
    }

    fn create_devices(&self, host: &Host, network: &Network) -> Result<()> {
        let spec = ExternalSpec {
            network_id: network.id.clone(),
            // The plugin may give addresses itself.
            subnet: Subnet::new(Ipv4Addr::UNSPECIFIED, 0),
            ipv6: ipv6_of(network)?,
            no_ipv4: false,
        };
        host.create_external(spec).map_err(net_error)
    }

    fn is_plugin(&self) -> bool {
        true
    }

    async fn announce(&self, network: &Network, held: &mut Held) -> Result<()> {
        let client = self.client().await?;
        let capabilities = client
            .call("NetworkDriver.GetCapabilities", json!({}), Timeouts::DEFAULT)
            .await?;
        if capabilities.text("Scope") != "local" {
            let text = format!(
                "plugin {} is not of local scope, which network plugins must be: use --driver overlay",
                client.name
            );
            return Err(EngineError::new(ErrorCode::Unsupported, text));
        }
        let subnets = |subnet: &str, gateway: &str, auxiliary: &std::collections::HashMap<String, String>| {
            let auxiliary: Value = auxiliary
                .iter()
                .map(|(name, address)| (name, with_prefix(address, subnet)))
                .collect();
            let mut data =
                json!({ "AddressSpace": "LocalDefault", "Pool": subnet, "AuxAddresses": auxiliary });
            if !gateway.is_empty() {
                data["Gateway"] = with_prefix(gateway, subnet).into();
            }
            Vec::from_iter((!subnet.is_empty()).then_some(data))
        };
        let mut options = json!({ "com.docker.network.generic": network.options, "com.docker.network.enable_ipv6": network.ipv6 });
        if network.internal {
            options["com.docker.network.internal"] = true.into();
        }
        let body = json!({
            "NetworkID": network.id,
            "Options": options,
            "IPv4Data": subnets(&network.subnet, &network.gateway, &network.aux_addresses),
            "IPv6Data": subnets(&network.subnet6, &network.gateway6, &network.aux_addresses6),
        });
        let undo = ("NetworkDriver.DeleteNetwork", json!({ "NetworkID": network.id }));
        held.acquire(
            &client,
            ("NetworkDriver.CreateNetwork", body),
            undo,
            Timeouts::DEFAULT,
        )
        .await
        .map(drop)
    }

    async fn join(
        &self,
        network: &Network,
        endpoint: NewEndpoint<'_>,
        addresses: &mut Addresses,
        held: &mut Held,
    ) -> Result<Option<ExternalLink>> {
        let client = self.client().await?;
        let ids = json!({ "NetworkID": network.id, "EndpointID": endpoint.id });
        let mut body = ids.clone();
        body["Options"] = json!(endpoint.options);
        body["Options"]["com.docker.network.portmap"] = endpoint.ports.iter().map(port_binding).collect();

        let mut create = body.clone();
        create["Interface"] = json!({
            "Address": addresses.v4.map(|address| address.to_string()).unwrap_or_default(),
            "AddressIPv6": addresses.v6.map(|address| format!("{address}/{}", prefix_of(&network.subnet6))).unwrap_or_default(),
            "MacAddress": addresses.mac.map(|mac| mac.to_string()).unwrap_or_default(),
        });
        let undo = ("NetworkDriver.DeleteEndpoint", ids.clone());
        let given = held
            .acquire(&client, (CREATE_ENDPOINT, create), undo, Timeouts::DEFAULT)
            .await?
            .field("Interface");
        addresses.v4 = addresses.v4.or(parse_field::<Ipv4Net>(
            &client,
            CREATE_ENDPOINT,
            &given,
            "Address",
        )?);
        addresses.v6 =
            addresses.v6.or(
                parse_field::<Ipv6Net>(&client, CREATE_ENDPOINT, &given, "AddressIPv6")?
                    .map(|net| net.addr()),
            );
        addresses.mac = addresses
            .mac
            .or(parse_field(&client, CREATE_ENDPOINT, &given, "MacAddress")?);
        let address = addresses
            .v4
            .ok_or_else(|| client.error(CREATE_ENDPOINT, "it gives no IPv4 address"))?;

        let mut join = body.clone();
        join["SandboxKey"] = json!(endpoint.sandbox);
        let joined = held
            .acquire(
                &client,
                (JOIN, join),
                ("NetworkDriver.Leave", ids.clone()),
                Timeouts::DEFAULT,
            )
            .await?;
        let link = ExternalLink {
            prefix: address.prefix_len(),
            ..link_of(&client, &joined, network.internal)?
        };
        *self.egress.lock().expect("no panic while locked") =
            match (link.gateway, joined.flag("DisableGatewayService")) {
                (Some(_), _) => Egress::Gateway,
                (None, false) => Egress::GatewayBridge,
                (None, true) => Egress::None,
            };
        if link.gateway.is_some() {
            held.add(&client, "NetworkDriver.RevokeExternalConnectivity", ids)?;
            client
                .call_optional("NetworkDriver.ProgramExternalConnectivity", body)
                .await?;
        }
        Ok(Some(link))
    }
}

fn link_of(client: &Client, joined: &Answer, is_internal: bool) -> Result<ExternalLink> {
    fn field<T: FromStr>(client: &Client, answer: &Answer, name: &str) -> Result<Option<T>> {
        parse_field(client, JOIN, answer, name)
    }
    let name = joined.field("InterfaceName").text("SrcName");
    if name.is_empty() || name.len() > 15 {
        return Err(client.error(JOIN, format_args!("invalid name of an interface: {name:?}")));
    }
    let route = |route: &Answer| {
        let destination = field::<IpNet>(client, route, "Destination")?
            .ok_or_else(|| client.error(JOIN, "a route has no destination"))?;
        Ok((
            (destination.network(), destination.prefix_len()),
            field::<IpAddr>(client, route, "NextHop")?,
        ))
    };
    Ok(ExternalLink {
        name,
        prefix: 0,
        gateway: field(client, joined, "Gateway")?.filter(|_| !is_internal),
        gateway6: field(client, joined, "GatewayIPv6")?.filter(|_| !is_internal),
        routes: joined
            .list("StaticRoutes")
            .iter()
            .map(route)
            .collect::<Result<_>>()?,
    })
}

fn port_binding(port: &PublishedPort) -> Value {
    let protocol = match port.protocol {
        Protocol::Tcp => libc::IPPROTO_TCP,
        Protocol::Udp => libc::IPPROTO_UDP,
        Protocol::Sctp => libc::IPPROTO_SCTP,
    };
    json!({
        "Proto": protocol,
        "IP": "",
        "Port": port.container_port,
        "HostIP": port.host_ip.map(|ip| ip.to_string()).unwrap_or_default(),
        "HostPort": port.host_port,
        "HostPortEnd": port.host_port_end.max(port.host_port),
    })
}
