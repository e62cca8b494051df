//! The driver options of an endpoint: the name and the sysctls of its interface.

use std::path::Path;

use creel_net::netns::Netns;

use super::net_error;
use crate::error::{EngineError, Result};
use crate::proto::{Network, NetworkAttachment};

const NAME: &str = "com.docker.network.endpoint.ifname";
/// An option of the network.
const PREFIX: &str = "com.docker.network.container_iface_prefix";
const SYSCTLS: &str = "com.docker.network.endpoint.sysctls";

/// The interface of an endpoint, as it was requested.
pub(super) struct Interface {
    /// Empty: the next free `ethN`.
    pub(super) name: String,
    pub(super) sysctls: Vec<Sysctl>,
}

/// `net.ipv4.conf.IFNAME.forwarding=1`.
pub(super) struct Sysctl {
    /// `ipv4/conf`.
    group: String,
    name: String,
    value: String,
}

impl Interface {
    /// Reads and checks the options.
    pub(super) fn of(wanted: &NetworkAttachment) -> Result<Self> {
        let option = |key: &str| wanted.driver_options.get(key).map_or("", String::as_str);
        let name = option(NAME);
        let is_allowed = |letter: u8| letter.is_ascii_graphic() && !b"/:%".contains(&letter);
        let is_reserved = matches!(name, "." | ".." | "lo" | "all" | "default");
        if name.len() > 15 || is_reserved || !name.bytes().all(is_allowed) {
            let text = format!("invalid interface name {name:?}: use up to 15 letters and digits");
            return Err(EngineError::invalid(text));
        }
        let sysctls = option(SYSCTLS).split(',').filter(|text| !text.is_empty());
        Ok(Self {
            name: name.to_owned(),
            sysctls: sysctls.map(Sysctl::parse).collect::<Result<_>>()?,
        })
    }

    /// The name for the network layer, which numbers the interfaces that have none.
    pub(super) fn name_on(&self, network: &Network) -> String {
        let is_valid = |prefix: &&String| {
            (1..=12).contains(&prefix.len())
                && prefix
                    .bytes()
                    .all(|b| b.is_ascii_alphanumeric() || b"-_".contains(&b))
        };
        match network.options.get(PREFIX).filter(is_valid) {
            Some(prefix) if self.name.is_empty() => format!("{prefix}%"),
            _ => self.name.clone(),
        }
    }

    /// Whether a name is requested.
    pub(super) fn is_named(wanted: &NetworkAttachment) -> bool {
        wanted.driver_options.contains_key(NAME)
    }
}

impl Sysctl {
    fn parse(text: &str) -> Result<Self> {
        let (key, value) = text.split_once('=').unwrap_or_default();
        let is_word =
            |word: &str| !word.is_empty() && word.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_');
        match key.split('.').collect::<Vec<_>>()[..] {
            // The docker client converts options to lower case.
            [
                "net",
                family @ ("ipv4" | "ipv6" | "mpls"),
                group,
                "IFNAME" | "ifname",
                name,
            ] if is_word(group) && is_word(name) => Ok(Self {
                group: format!("{family}/{group}"),
                name: name.to_owned(),
                value: value.to_owned(),
            }),
            _ => Err(EngineError::invalid(format!(
                "invalid sysctl {text:?} of an interface: write it as net.ipv4.conf.IFNAME.forwarding=1"
            ))),
        }
    }
}

/// Sets the sysctls of an interface in the network namespace at `sandbox`. Blocks.
pub(super) fn set_sysctls(sandbox: &Path, interface: &str, sysctls: &[Sysctl]) -> Result<()> {
    let set = |Sysctl { group, name, value }: &Sysctl| {
        let key = format!("net/{group}/{interface}/{name}");
        std::fs::write(format!("/proc/sys/{key}"), value)
            .map_err(|e| EngineError::invalid(format!("cannot set the sysctl {key} to {value:?}: {e}")))
    };
    let netns = Netns::open(sandbox).map_err(net_error)?;
    netns
        .run(|| sysctls.iter().try_for_each(set))
        .map_err(net_error)?
}
