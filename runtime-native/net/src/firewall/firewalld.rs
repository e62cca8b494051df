//! Creel's interfaces in firewalld. Its nftables table rejects forwarded packets, which rules in other tables cannot override,
//! unless the interface is in a zone that accepts them. Only the runtime configuration is changed.

use super::program::{find, run};
use crate::kernel::netns::Netns;
use crate::kernel::nft::Nft;
use crate::types::error::{Error, Kind, Result};
use std::collections::{BTreeSet, HashMap};

const ZONE: &str = "trusted";

/// The interfaces that firewalld was last asked to accept.
#[derive(Default)]
pub(super) struct Firewalld {
    interfaces: BTreeSet<String>,
    /// Saves calls of `firewall-cmd`, which takes some tenths of a second.
    is_current: bool,
}

impl Firewalld {
    /// Notes that another program has changed the firewall.
    pub(super) fn invalidate(&mut self) {
        self.is_current = false;
    }

    /// If firewalld runs, adds these interfaces to the zone, unless they have one, and removes those of earlier calls.
    pub(super) fn allow_forwarding(
        &mut self,
        netns: &Netns,
        nft: &mut Nft,
        interfaces: BTreeSet<String>,
    ) -> Result<()> {
        if self.is_current && self.interfaces == interfaces
            || !nft.has_table(libc::NFPROTO_INET as u8, "firewalld")?
        {
            return Ok(());
        }
        let program = find("firewall-cmd").ok_or_else(|| {
            Error::new(
                Kind::Unsupported,
                "the host has rules of firewalld, but firewall-cmd is missing: install it",
            )
        })?;
        let listing = run(netns, &program, &["--get-active-zones"], "")?;
        let zones = zones_by_interface(&listing);
        let zone_of = |name: &String| zones.get(name.as_str()).copied();
        let missing = interfaces.iter().filter(|name| zone_of(name).is_none());
        let obsolete = self
            .interfaces
            .difference(&interfaces)
            .filter(|name| zone_of(name) == Some(ZONE));
        let changes: [Vec<&str>; 2] = [
            missing.flat_map(|name| ["--add-interface", name]).collect(),
            obsolete.flat_map(|name| ["--remove-interface", name]).collect(),
        ];
        for mut arguments in changes.into_iter().filter(|change| !change.is_empty()) {
            arguments.extend(["--zone", ZONE]);
            run(netns, &program, &arguments, "")?;
        }
        (self.interfaces, self.is_current) = (interfaces, true);
        Ok(())
    }
}

/// Parses the output of `--get-active-zones`: a line for each zone, and indented lines with its interfaces and sources.
fn zones_by_interface(listing: &str) -> HashMap<&str, &str> {
    let (mut zones, mut zone) = (HashMap::new(), "");
    for line in listing.lines() {
        let mut words = line.split_whitespace();
        match words.next() {
            Some("interfaces:") => zones.extend(words.map(|name| (name, zone))),
            Some(name) if !line.starts_with(' ') => zone = name,
            _ => {}
        }
    }
    zones
}
