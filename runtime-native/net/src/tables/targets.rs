//! Where new connections go, and how the backends are laid out in the slots of the kernel's maps.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// Clients are hashed to this many slots. A change of this number, or of the functions below, moves nearly all clients, and makes
/// nodes of different releases disagree.
pub(crate) const STICKY_SLOTS: u32 = 1024;

/// In so many slots of round robin, the backends have the order that is particular to this node.
const ORDERED_SLOTS: usize = 16;

/// The backends among which new connections to some ports are balanced.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Targets<Address> {
    pub(crate) groups: Vec<Group<Address>>,
    /// By the client's address; otherwise round robin.
    pub(crate) sticky: bool,
    /// Without backends, TCP connections wait.
    pub(crate) hold: bool,
}

/// Backends with the same target ports.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Group<Address> {
    /// Each with the hash of the name by which it wins sticky slots.
    pub(crate) backends: Vec<(Address, u64)>,
    /// The target of each published port. Empty for a virtual address, whose ports stay.
    pub(crate) ports: BTreeMap<u16, u16>,
}

impl<A: Copy> Targets<A> {
    /// Converts the addresses, and leaves out the backends without a result.
    pub(crate) fn filter_map<B>(&self, convert: impl Fn(A) -> Option<B>) -> Targets<B> {
        let group = |group: &Group<A>| {
            let converted = |&(address, seed): &(A, u64)| Some((convert(address)?, seed));
            let backends: Vec<_> = group.backends.iter().filter_map(converted).collect();
            let ports = group.ports.clone();
            (!backends.is_empty()).then_some(Group { backends, ports })
        };
        Targets {
            groups: self.groups.iter().filter_map(group).collect(),
            sticky: self.sticky,
            hold: self.hold,
        }
    }

    pub(crate) fn addresses(&self) -> impl Iterator<Item = A> {
        self.groups.iter().flat_map(Group::addresses)
    }
}

impl<A: Copy> Group<A> {
    pub(crate) fn addresses(&self) -> impl Iterator<Item = A> {
        self.backends.iter().map(|(address, _)| *address)
    }
}

/// The content of one group's map. A slot without an address belongs to another group.
pub(crate) type Slots = Vec<Option<IpAddr>>;

impl Targets<IpAddr> {
    /// The slots of each group. `old` are those that the kernel has.
    pub(crate) fn slots(&self, old: &[Slots]) -> Vec<Slots> {
        if self.sticky {
            return self.sticky_slots();
        }
        let of_group = |(n, group)| arranged(old.get(n).map_or(&[], Vec::as_slice), group);
        self.groups.iter().enumerate().map(of_group).collect()
    }

    /// Rendezvous hashing: each slot goes to the backend with the highest score for it. So the result depends only on the
    /// present backends, and a new one takes just its own share from the others.
    fn sticky_slots(&self) -> Vec<Slots> {
        let mut all = vec![vec![None; STICKY_SLOTS as usize]; self.groups.len()];
        for slot in 0..STICKY_SLOTS {
            let (salt, mut winner) = (mix(slot.into()), None);
            for (n, group) in self.groups.iter().enumerate() {
                for &(address, seed) in &group.backends {
                    winner = winner.max(Some((mix(seed ^ salt), address, n)));
                }
            }
            if let Some((_, address, n)) = winner {
                all[n][slot as usize] = Some(address);
            }
        }
        all
    }
}

/// The hash of a backend's name.
pub(crate) fn seed_of(name: &[u8]) -> u64 {
    name.iter().fold(0, |hash, byte| mix(hash ^ u64::from(*byte)))
}

/// One step of SplitMix64.
fn mix(value: u64) -> u64 {
    let mut z = value.wrapping_add(0x9e37_79b9_7f4a_7c15);
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

/// A slot for each backend. The first are in their order. Most others stay in their old slots, so that one task changes few elements.
fn arranged(old: &[Option<IpAddr>], group: &Group<IpAddr>) -> Slots {
    if old.is_empty() {
        return group.addresses().map(Some).collect();
    }
    let mut unplaced: BTreeSet<_> = group.addresses().collect();
    let wanted = |(n, address)| match n < ORDERED_SLOTS {
        true => Some(address),
        false => *old.get(n)?,
    };
    let place = |slot| unplaced.take(&wanted(slot)?);
    let mut slots: Slots = group.addresses().enumerate().map(place).collect();
    let mut rest = unplaced.into_iter();
    for slot in slots.iter_mut().filter(|slot| slot.is_none()) {
        *slot = rest.next();
    }
    slots
}

#[cfg(test)]
mod tests {
    use super::*;

    fn group(names: &str) -> Group<IpAddr> {
        let backend = |name: u8| (IpAddr::from([10, 0, 0, name]), seed_of(&[name]));
        Group {
            backends: names.bytes().map(backend).collect(),
            ports: BTreeMap::new(),
        }
    }

    fn sticky(names: &str) -> Slots {
        let targets = Targets {
            groups: vec![group(names)],
            sticky: true,
            hold: false,
        };
        targets.slots(&[]).remove(0)
    }

    #[test]
    fn the_first_backends_are_in_order_and_the_others_keep_their_slots() {
        let slots = |names: &str| group(names).addresses().map(Some).collect::<Slots>();
        assert_eq!(arranged(&slots("abc"), &group("bcda")), slots("bcda"));
        let long = |names| format!("0123456789ABCDEF{names}");
        for (old, new, expected) in [
            ("bcd", "abcd", "bcda"),
            ("abcd", "bcd", "dbc"),
            ("abcd", "abde", "abed"),
            ("ab", "", ""),
        ] {
            assert_eq!(
                arranged(&slots(&long(old)), &group(&long(new))),
                slots(&long(expected))
            );
        }
    }

    #[test]
    fn a_fifth_replica_takes_only_its_share_of_sticky_slots() {
        let (four, five) = (sticky("1234"), sticky("53142"));
        let moved: Vec<_> = four.iter().zip(&five).filter(|(a, b)| a != b).collect();
        assert!(moved.iter().all(|(_, to)| **to == group("5").addresses().next()));
        for address in group("12345").addresses() {
            let share = five.iter().filter(|slot| **slot == Some(address)).count();
            assert!((170..240).contains(&share), "{address} has {share} slots");
        }
    }

    #[test]
    fn sticky_slots_are_the_same_in_every_release() {
        let name = |slot: &Option<IpAddr>| match slot {
            Some(IpAddr::V4(address)) => char::from(address.octets()[3]),
            _ => '?',
        };
        assert_eq!(
            String::from_iter(sticky("123")[..24].iter().map(name)),
            "233331132311323332321221"
        );
    }
}
