//! Kernel settings of a network namespace.

use crate::error::{Context, Result};
use crate::netns::Netns;
use std::fs;
use std::io;

/// Writes settings (`ipv4/ip_forward`) inside a namespace.
pub(crate) fn write(netns: &Netns, settings: &[(String, &str)]) -> Result<()> {
    netns.run(|| {
        settings
            .iter()
            .try_for_each(|(name, value)| write_here(name, value))
    })?
}

/// Writes a setting in the calling thread's namespace.
pub(crate) fn write_here(name: &str, value: &str) -> Result<()> {
    fs::write(format!("/proc/sys/net/{name}"), value).context(|| format!("set net/{name}"))
}

/// The IPv4 setting of one interface.
pub(crate) fn interface_setting(interface: &str, name: &str) -> String {
    format!("ipv4/conf/{interface}/{name}")
}

/// Whether the kernel has IPv6, which `ipv6.disable=1` removes.
pub fn has_ipv6() -> bool {
    std::path::Path::new("/proc/sys/net/ipv6").exists()
}

/// Disables IPv6 on an interface without IPv6 addresses.
pub(crate) fn disable_ipv6(netns: &Netns, interface: &str) -> Result<()> {
    netns.run(|| disable_ipv6_here(interface))?
}

/// Enables IPv6 on an interface whose addresses and routes Creel sets.
pub(crate) fn enable_ipv6(netns: &Netns, interface: &str) -> Result<()> {
    let setting = |name: &str| format!("ipv6/conf/{interface}/{name}");
    write(
        netns,
        // Until a search for duplicates of the link-local address has ended, no packet would be forwarded there.
        &[
            (setting("accept_ra"), "0"),
            (setting("accept_dad"), "0"),
            (setting("disable_ipv6"), "0"),
        ],
    )
}

/// The same as [`disable_ipv6`] in the calling thread's namespace.
pub(crate) fn disable_ipv6_here(interface: &str) -> Result<()> {
    write_if_present(&format!("ipv6/conf/{interface}/disable_ipv6"), "1")
}

/// Disables packet filtering of bridged frames in the calling thread's namespace.
pub(crate) fn disable_bridge_netfilter_here() -> Result<()> {
    write_if_present("bridge/bridge-nf-call-ip6tables", "0")?;
    write_if_present("bridge/bridge-nf-call-iptables", "0")
}

fn write_if_present(name: &str, value: &str) -> Result<()> {
    match fs::write(format!("/proc/sys/net/{name}"), value) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other.context(|| format!("set net/{name}")),
    }
}
