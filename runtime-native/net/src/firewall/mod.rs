//! Changes to the host's firewall and forwarding that Creel's networks need.

mod firewalld;
pub(crate) mod forwarding;
mod iptables;
mod program;
pub(crate) mod watch;

use crate::kernel::netns::Netns;
use crate::kernel::nft::Nft;
use crate::tables::host_table::FamilyRules;
use crate::types::address::Family;

/// The state of these changes.
#[derive(Default)]
pub(crate) struct HostFirewall {
    /// The families for which Creel's tables drop forwarded packets of other networks.
    pub(crate) restricted: Vec<Family>,
    /// Whether the changes were undone because the process ends.
    pub(crate) released: bool,
    /// Chains that a warning was logged for.
    dropping: Vec<String>,
    firewalld: firewalld::Firewalld,
}

impl HostFirewall {
    /// Notes that another program has changed the firewall.
    pub(crate) fn invalidate(&mut self) {
        self.firewalld.invalidate();
    }

    /// Accepts packets of these interfaces in iptables and firewalld, and warns of other chains that may drop
    /// them.
    pub(crate) fn allow_forwarding(&mut self, netns: &Netns, nft: &mut Nft, families: &[FamilyRules]) {
        for family in Family::ALL {
            let rules = families.iter().filter(|rules| rules.family == family);
            let interfaces: Vec<_> = rules
                .flat_map(|r| &r.interfaces)
                .map(|i| i.name.clone())
                .collect();
            if let Err(error) = iptables::allow_forwarding(netns, nft, family, &interfaces) {
                tracing::warn!(%error, "the host's firewall may drop packets of containers");
            }
        }
        let interfaces = families.iter().flat_map(|rules| &rules.interfaces);
        let names = interfaces.map(|interface| interface.name.clone()).collect();
        if let Err(error) = self.firewalld.allow_forwarding(netns, nft, names) {
            tracing::warn!(%error, "firewalld may reject packets of containers");
        }
        let dropping = nft.chains_that_drop_forwarded().unwrap_or_default();
        for chain in dropping.iter().filter(|chain| !self.dropping.contains(chain)) {
            tracing::warn!(
                chain,
                "this nftables chain drops forwarded packets: it must let Creel's bridges through"
            );
        }
        self.dropping = dropping;
    }

    /// Removes Creel's rules from iptables and firewalld, and disables forwarding if only Creel enabled it.
    pub(crate) fn release_firewall(
        &mut self,
        netns: &Netns,
        nft: &mut Nft,
    ) -> crate::types::error::Result<()> {
        self.released = true;
        Family::ALL.into_iter().try_for_each(|family| {
            forwarding::restore(netns, family)?;
            iptables::allow_forwarding(netns, nft, family, &[])
        })?;
        self.firewalld.allow_forwarding(netns, nft, Default::default())
    }
}
