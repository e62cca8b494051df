//! A sandbox: the network namespace of one container (or of several that share it).

use crate::dns::DnsSockets;
use crate::kernel::link::Links;
use crate::kernel::netns::Netns;
use crate::kernel::nft::Nft;
use crate::kernel::sysctl;
use crate::tables::listener_redirect::Redirect;
use crate::tables::sandbox_table::SandboxTable;
use crate::types::error::Result;
use crate::types::model::{DnsConfig, Endpoint};
use crate::types::visitor::VisitorLink;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;

/// The saved state of a sandbox, from which it is restored after a restart.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct SandboxRecord {
    pub(crate) id: String,
    #[serde(default)]
    pub(crate) resolvers: Vec<IpAddr>,
    #[serde(default)]
    pub(crate) dns: DnsRecord,
    #[serde(default)]
    pub(crate) endpoints: Vec<Endpoint>,
    /// Whether connections from each ingress node are tracked in a zone of their own. A sandbox keeps the setting that it
    /// was created with, because a change would break its open connections.
    #[serde(default)]
    pub(crate) ingress_zones: bool,
    /// The ingress nodes that have return routes.
    #[serde(default)]
    pub(crate) nodes: BTreeSet<Ipv4Addr>,
    /// The UDP ports whose answers have a route if there is no default route.
    #[serde(default)]
    pub(crate) udp_ports: BTreeSet<u16>,
}

/// The settings of a sandbox's DNS server, beside its `resolvers`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct DnsRecord {
    pub(crate) options: Vec<String>,
    pub(crate) always: bool,
}

pub(crate) struct Sandbox {
    pub(crate) record: SandboxRecord,
    pub(crate) netns: Netns,
    pub(crate) links: Links,
    pub(crate) table: SandboxTable,
    /// Those that this process has written.
    pub(crate) redirects: Vec<Redirect>,
    /// The endpoints by which IPv6 visitors arrive, and those for which this process has added routes.
    pub(crate) visitor_links: Vec<VisitorLink>,
    pub(crate) routed_visitor_links: Vec<VisitorLink>,
    /// The sockets of the DNS server, until it takes them.
    pub(crate) sockets: Option<DnsSockets>,
    /// It waits for its deletion: its rules are not updated, and others may take its overlay addresses.
    pub(crate) has_ended: bool,
    /// The endpoints whose addresses were taken, and whose links are still to be deleted.
    pub(crate) unplugged: Vec<Endpoint>,
}

/// A namespace that is ready to become a sandbox.
pub(crate) struct PreparedNetns {
    netns: Netns,
    netlink: NetlinkSockets,
    sockets: DnsSockets,
}

struct NetlinkSockets {
    links: Links,
    nft: Nft,
}

impl NetlinkSockets {
    fn open_here() -> Result<Self> {
        Ok(Self {
            links: Links::open_here()?,
            nft: Nft::open_here()?,
        })
    }
}

impl PreparedNetns {
    /// Prepares a new namespace, or the one `given`: loopback up, settings in place.
    pub(crate) fn make(given: Option<Netns>) -> Result<Self> {
        let (netns, (netlink, sockets)) = Netns::make(given, || {
            let mut netlink = NetlinkSockets::open_here()?;
            let lo = netlink.links.index("lo")?;
            netlink.links.set_up(lo)?;
            sysctl::disable_ipv6_here("default")?;
            // Packets from an ingress node do not arrive by the interface of the default route, so reverse-path
            // filtering would drop them.
            sysctl::write_here("ipv4/conf/all/rp_filter", "0")?;
            sysctl::write_here("ipv4/conf/default/rp_filter", "0")?;
            sysctl::extend_conntrack_timeouts_here();
            Ok((netlink, DnsSockets::bind_here()?))
        })?;
        Ok(Self {
            netns,
            netlink,
            sockets,
        })
    }
}

impl Sandbox {
    /// Mounts a prepared namespace at `path`.
    pub(crate) fn create(path: &Path, id: &str, dns: DnsConfig, prepared: PreparedNetns) -> Result<Self> {
        let record = SandboxRecord {
            id: id.to_string(),
            resolvers: dns.servers,
            dns: DnsRecord {
                options: dns.options,
                always: dns.always,
            },
            ingress_zones: true,
            ..SandboxRecord::default()
        };
        prepared.netns.bind(path)?;
        let inside = (prepared.netlink, prepared.sockets);
        Ok(Self::new(prepared.netns, record, inside))
    }

    /// Opens the namespace mounted at `path`.
    pub(crate) fn open(path: &Path, record: SandboxRecord) -> Result<Self> {
        let netns = Netns::open(path)?;
        let netlink = netns.run(|| {
            sysctl::extend_conntrack_timeouts_here();
            Ok((NetlinkSockets::open_here()?, DnsSockets::bind_here()?))
        })??;
        Ok(Self::new(netns, record, netlink))
    }

    fn new(netns: Netns, record: SandboxRecord, (netlink, sockets): (NetlinkSockets, DnsSockets)) -> Self {
        let table = SandboxTable::new(netlink.nft);
        Self {
            record,
            netns,
            links: netlink.links,
            table,
            redirects: Vec::new(),
            visitor_links: Vec::new(),
            routed_visitor_links: Vec::new(),
            sockets: Some(sockets),
            has_ended: false,
            unplugged: Vec::new(),
        }
    }

    pub(crate) fn endpoint(&self, network: &str) -> Option<&Endpoint> {
        self.record.endpoints.iter().find(|e| e.network_id == network)
    }
}
