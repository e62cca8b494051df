//! The host's forwarding settings. If Creel enabled them, foreign packets must not be forwarded.

use crate::kernel::netns::Netns;
use crate::types::address::Family;
use crate::types::error::{Context, Result};
use std::fs;

const OFF: &str = "0";
/// The value that Creel writes to enable forwarding. The kernel accepts it like 1, which other programs write, so the value
/// shows who enabled it, even after a crash of Creel.
const ON_BY_CREEL: &str = "2";

impl Family {
    fn setting(self) -> &'static str {
        match self {
            Self::V4 => "/proc/sys/net/ipv4/ip_forward",
            Self::V6 => "/proc/sys/net/ipv6/conf/all/forwarding",
        }
    }

    fn read(self) -> Result<String> {
        if self == Self::V6 && !crate::kernel::sysctl::has_ipv6() {
            return Ok(OFF.into());
        }
        let text = fs::read_to_string(self.setting()).context(|| format!("read {}", self.setting()))?;
        Ok(text.trim().to_owned())
    }

    fn write(self, value: &str) -> Result<()> {
        fs::write(self.setting(), value).context(|| format!("write {value} to {}", self.setting()))
    }
}

/// Whether forwarding is enabled in the calling thread's namespace.
pub(crate) fn is_enabled_here(family: Family) -> Result<bool> {
    Ok(family.read()? != OFF)
}

/// Whether another program has enabled forwarding in the calling thread's namespace.
pub(crate) fn is_enabled_by_others_here(family: Family) -> Result<bool> {
    Ok(!matches!(family.read()?.as_str(), OFF | ON_BY_CREEL))
}

/// The same for a given namespace.
pub(crate) fn is_enabled_by_others(netns: &Netns, family: Family) -> Result<bool> {
    netns.run(|| is_enabled_by_others_here(family))?
}

/// Enables forwarding if it is disabled.
pub(crate) fn enable(netns: &Netns, family: Family) -> Result<()> {
    netns.run(|| match family.read()?.as_str() {
        OFF => {
            if family == Family::V6 {
                keep_router_advertisements()?;
            }
            family.write(ON_BY_CREEL)
        }
        _ => Ok(()),
    })?
}

/// Interfaces that accept router advertisements only without forwarding accept them always, or the host would lose its
/// IPv6 addresses and routes.
fn keep_router_advertisements() -> Result<()> {
    const INTERFACES: &str = "/proc/sys/net/ipv6/conf";
    const WITHOUT_FORWARDING: &str = "1";
    const ALWAYS: &str = "2";
    for interface in fs::read_dir(INTERFACES)
        .context(|| format!("list {INTERFACES}"))?
        .flatten()
    {
        let setting = interface.path().join("accept_ra");
        if fs::read_to_string(&setting).is_ok_and(|value| value.trim() == WITHOUT_FORWARDING) {
            fs::write(&setting, ALWAYS).context(|| format!("write {ALWAYS} to {}", setting.display()))?;
        }
    }
    Ok(())
}

/// Disables forwarding if only Creel has enabled it.
pub(crate) fn restore(netns: &Netns, family: Family) -> Result<()> {
    netns.run(|| match family.read()?.as_str() {
        ON_BY_CREEL => family.write(OFF),
        _ => Ok(()),
    })?
}
