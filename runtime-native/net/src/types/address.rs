//! Subnets and hardware addresses.

use crate::types::error::{Error, Kind};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

/// A version of IP.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Family {
    V4,
    V6,
}

impl Family {
    pub(crate) const ALL: [Self; 2] = [Self::V4, Self::V6];

    pub(crate) fn of(address: IpAddr) -> Self {
        if address.is_ipv4() { Self::V4 } else { Self::V6 }
    }

    /// Its number in sockets and in netfilter.
    pub(crate) fn number(self) -> u8 {
        match self {
            Self::V4 => libc::AF_INET as u8,
            Self::V6 => libc::AF_INET6 as u8,
        }
    }

    /// The length of an address.
    pub(crate) fn bytes(self) -> u32 {
        match self {
            Self::V4 => 4,
            Self::V6 => 16,
        }
    }

    pub(crate) fn unspecified(self) -> IpAddr {
        match self {
            Self::V4 => Ipv4Addr::UNSPECIFIED.into(),
            Self::V6 => Ipv6Addr::UNSPECIFIED.into(),
        }
    }

    pub(crate) fn loopback(self) -> Prefix {
        match self {
            Self::V4 => Prefix::new(Ipv4Addr::LOCALHOST, 8),
            Self::V6 => Prefix::new(Ipv6Addr::LOCALHOST, 128),
        }
    }
}

/// An address in network order.
pub(crate) fn octets(address: IpAddr) -> Vec<u8> {
    match address {
        IpAddr::V4(v4) => v4.octets().to_vec(),
        IpAddr::V6(v6) => v6.octets().to_vec(),
    }
}

/// A subnet of either family, as packet rules need it: in network order.
#[derive(Clone, Debug)]
pub(crate) struct Prefix {
    pub(crate) first: Vec<u8>,
    pub(crate) mask: Vec<u8>,
}

impl Prefix {
    /// The subnet with `length` bits that contains `address`.
    pub(crate) fn new(address: impl Into<IpAddr>, length: u8) -> Self {
        let address = octets(address.into());
        let bits = !u128::MAX.checked_shr(length.into()).unwrap_or(0);
        let mask = bits.to_be_bytes()[..address.len()].to_vec();
        let first = address.iter().zip(&mask).map(|(a, m)| a & m).collect();
        Self { first, mask }
    }

    pub(crate) fn contains(&self, address: IpAddr) -> bool {
        let address = octets(address);
        let network = address.iter().zip(&self.mask).map(|(a, m)| a & m);
        address.len() == self.mask.len() && network.eq(self.first.iter().copied())
    }

    /// The first address after the subnet, if there is one.
    pub(crate) fn end(&self) -> Option<Vec<u8>> {
        let mut last: Vec<u8> = self.first.iter().zip(&self.mask).map(|(a, m)| a | !m).collect();
        let carry = last.iter().rposition(|byte| *byte != u8::MAX)?;
        last[carry] += 1;
        last[carry + 1..].fill(0);
        Some(last)
    }
}

/// An Ethernet address.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Mac(pub [u8; 6]);

impl Mac {
    /// The hardware address that Docker and Creel derive from an IPv4 address: 02:42 and its four bytes.
    pub fn derived(address: Ipv4Addr) -> Self {
        let [a, b, c, d] = address.octets();
        Self([0x02, 0x42, a, b, c, d])
    }

    /// The same for an IPv6 address: 06 and its last five bytes.
    pub fn derived6(address: Ipv6Addr) -> Self {
        let [.., a, b, c, d, e] = address.octets();
        Self([0x06, a, b, c, d, e])
    }
}

impl fmt::Display for Mac {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        let [a, b, c, d, e, g] = self.0;
        write!(f, "{a:02x}:{b:02x}:{c:02x}:{d:02x}:{e:02x}:{g:02x}")
    }
}

impl FromStr for Mac {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let bad = || Error::new(Kind::Invalid, format!("{text:?} is not a hardware address"));
        let bytes: Vec<u8> = text
            .split(':')
            .map(|part| u8::from_str_radix(part, 16).map_err(|_| bad()))
            .collect::<Result<_, _>>()?;
        Ok(Self(bytes.try_into().map_err(|_| bad())?))
    }
}

/// An IPv4 subnet.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Subnet {
    /// Its first address.
    pub network: Ipv4Addr,
    /// Its prefix length.
    pub prefix: u8,
}

impl Subnet {
    /// The subnet with `prefix` bits that contains `address`.
    pub fn new(address: Ipv4Addr, prefix: u8) -> Self {
        let network = Ipv4Addr::from(u32::from(address) & mask(prefix));
        Self {
            network,
            prefix: prefix.min(32),
        }
    }

    /// Its last address.
    pub fn broadcast(&self) -> Ipv4Addr {
        Ipv4Addr::from(u32::from(self.network) | !mask(self.prefix))
    }

    /// Its mask.
    pub fn mask(&self) -> Ipv4Addr {
        Ipv4Addr::from(mask(self.prefix))
    }

    /// Whether the subnet contains an address.
    pub fn contains(&self, address: Ipv4Addr) -> bool {
        u32::from(address) & mask(self.prefix) == u32::from(self.network)
    }

    /// Whether the two have addresses in common.
    pub fn overlaps(&self, other: &Self) -> bool {
        self.contains(other.network) || other.contains(self.network)
    }

    /// The `n`-th address (0 is the network address), if the subnet has that many.
    pub fn nth(&self, n: u32) -> Option<Ipv4Addr> {
        let address = Ipv4Addr::from(u32::from(self.network).checked_add(n)?);
        self.contains(address).then_some(address)
    }
}

fn mask(prefix: u8) -> u32 {
    u32::MAX.checked_shl(32 - u32::from(prefix.min(32))).unwrap_or(0)
}

impl fmt::Display for Subnet {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        write!(f, "{}/{}", self.network, self.prefix)
    }
}

impl FromStr for Subnet {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let bad = || Error::new(Kind::Invalid, format!("{text:?} is not an IPv4 subnet"));
        let (address, prefix) = text.split_once('/').ok_or_else(bad)?;
        let prefix: u8 = prefix.parse().map_err(|_| bad())?;
        if prefix > 32 {
            return Err(bad());
        }
        Ok(Self::new(address.parse().map_err(|_| bad())?, prefix))
    }
}

macro_rules! as_text {
    ($($kind:ty),*) => {$(
        impl Serialize for $kind {
            fn serialize<S: serde::Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
                s.collect_str(self)
            }
        }
        impl<'de> Deserialize<'de> for $kind {
            fn deserialize<D: serde::Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
                String::deserialize(d)?.parse().map_err(serde::de::Error::custom)
            }
        }
    )*};
}
as_text!(Mac, Subnet);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subnets() {
        let subnet: Subnet = "10.1.2.3/24".parse().unwrap();
        assert_eq!(subnet.to_string(), "10.1.2.0/24");
        assert_eq!(subnet.broadcast(), Ipv4Addr::new(10, 1, 2, 255));
        assert_eq!(subnet.nth(256), None);
        assert!(subnet.overlaps(&"10.0.0.0/8".parse().unwrap()));
        assert!(!subnet.contains(Ipv4Addr::new(10, 1, 3, 0)));
        assert!("10.0.0.0/33".parse::<Subnet>().is_err());
        assert!(
            "0.0.0.0/0"
                .parse::<Subnet>()
                .unwrap()
                .contains(Ipv4Addr::BROADCAST)
        );
    }

    #[test]
    fn prefixes() {
        let bytes = |text: &str| octets(text.parse().unwrap());
        let prefix = |text: &str, length| Prefix::new(text.parse::<IpAddr>().unwrap(), length);
        assert_eq!(prefix("10.1.255.3", 20).first, bytes("10.1.240.0"));
        assert_eq!(prefix("10.1.255.3", 20).end(), Some(bytes("10.2.0.0")));
        assert_eq!(prefix("fd00:1::7", 64).end(), Some(bytes("fd00:1:0:1::")));
        assert_eq!(prefix("::1", 128).first, bytes("::1"));
        assert_eq!(prefix("255.0.0.0", 8).end(), None);
    }

    #[test]
    fn macs() {
        let mac = Mac::derived(Ipv4Addr::new(172, 17, 0, 2));
        assert_eq!(mac.to_string(), "02:42:ac:11:00:02");
        assert_eq!(mac.to_string().parse::<Mac>().unwrap(), mac);
        assert!("02:42:ac:11:00".parse::<Mac>().is_err());
    }
}
