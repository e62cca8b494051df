//! Random load balancing in nf_tables: key → chain for n targets → (slot, key) → target.

use crate::kernel::nft::{Batch, Data, Element, Expr, Verdict, rules};
use crate::types::address::Family;
use std::collections::{BTreeMap, BTreeSet};

/// The sets of a balancer, and the rule that selects a target.
pub(crate) struct BalancerSets {
    /// The verdict map: key to chain.
    pub(crate) keys: &'static str,
    /// The map from (slot, key) to a target.
    pub(crate) slots: &'static str,
    /// The expressions of the chain for `n` targets.
    pub(crate) pick: fn(Family, n: usize) -> Vec<Expr>,
    /// A set of all keys, including those without targets. (The verdict map cannot be used for this: nf_tables only
    /// allows it in chains that may execute its verdicts.)
    pub(crate) known: Option<&'static str>,
}

/// Where new connections to one key go.
#[derive(Clone, Default)]
pub(crate) struct Targets<T> {
    pub(crate) backends: Vec<T>,
    /// Without backends, TCP connections wait.
    pub(crate) hold: bool,
}

impl<T> Targets<T> {
    /// Converts the backends, and leaves out those without a result.
    pub(crate) fn filter_map<U>(&self, convert: impl FnMut(&T) -> Option<U>) -> Targets<U> {
        Targets {
            backends: self.backends.iter().filter_map(convert).collect(),
            hold: self.hold,
        }
    }

    /// The number of the chain to which the key leads.
    fn chain(&self) -> Option<usize> {
        (self.hold || !self.backends.is_empty()).then_some(self.backends.len())
    }
}

/// The content of the kernel's sets, so that updates only contain the differences.
#[derive(Default)]
pub(crate) struct NftBalancer {
    targets: BTreeMap<Vec<u8>, Targets<Vec<u8>>>,
    chains: BTreeSet<usize>,
}

impl NftBalancer {
    /// Adds the update of one key to a batch; `None` removes the key.
    pub(crate) fn change(
        &mut self,
        batch: &mut Batch,
        shape: &BalancerSets,
        key: &[u8],
        targets: Option<Targets<Vec<u8>>>,
    ) {
        let old = self.targets.remove(key);
        match (shape.known, &old, &targets) {
            (Some(known), None, Some(_)) => batch.add(known, &[element(key, Data::None)]),
            (Some(known), Some(_), None) => batch.delete(known, &[element(key, Data::None)]),
            _ => {}
        }
        let (old, is_kept) = (old.unwrap_or_default(), targets.is_some());
        let mut new = targets.unwrap_or_default();
        new.backends = arranged(&old.backends, new.backends);
        let changes_chain = new.chain() != old.chain();
        if changes_chain && old.chain().is_some() {
            batch.delete(shape.keys, &[element(key, Data::None)]);
        }
        batch.delete(shape.slots, &differing_slots(key, &old.backends, &new.backends));
        batch.add(shape.slots, &differing_slots(key, &new.backends, &old.backends));
        if changes_chain && let Some(n) = new.chain() {
            let chain = chain_of(n);
            if self.chains.insert(n) {
                batch.chain(&chain, None);
                let rule = match n {
                    0 => hold(),
                    _ => (shape.pick)(batch.ip_family(), n),
                };
                batch.rule(&chain, rule);
            }
            batch.add(shape.keys, &[element(key, Data::Verdict(Verdict::Goto(chain)))]);
        }
        if is_kept {
            self.targets.insert(key.to_vec(), new);
        }
    }

    /// The keys in the kernel's sets.
    pub(crate) fn keys(&self) -> Vec<Vec<u8>> {
        self.targets.keys().cloned().collect()
    }
}

/// A dropped SYN leaves no conntrack entry, so its retransmission is balanced like a new connection.
fn hold() -> Vec<Expr> {
    let tcp = rules::protocol_is(libc::IPPROTO_TCP as u8);
    tcp.into_iter().chain([Expr::Verdict(Verdict::Drop)]).collect()
}

fn chain_of(n: usize) -> String {
    format!("n{n}")
}

fn element(key: &[u8], data: Data) -> Element {
    Element {
        key: key.to_vec(),
        data,
    }
}

/// The new targets in an order that leaves most of them in their old slots, so that one task changes few elements.
fn arranged(old: &[Vec<u8>], new: Vec<Vec<u8>>) -> Vec<Vec<u8>> {
    let mut unplaced: BTreeSet<_> = new.into_iter().collect();
    let mut slots: Vec<_> = (0..unplaced.len())
        .map(|n| old.get(n).and_then(|target| unplaced.take(target)))
        .collect();
    for (slot, target) in slots.iter_mut().filter(|slot| slot.is_none()).zip(unplaced) {
        *slot = Some(target);
    }
    slots.into_iter().flatten().collect()
}

/// The elements for those of `targets` that `others` do not have in the same slot.
fn differing_slots(key: &[u8], targets: &[Vec<u8>], others: &[Vec<u8>]) -> Vec<Element> {
    let slot = |(n, target): (usize, &Vec<u8>)| {
        let mut slot = (n as u32).to_ne_bytes().to_vec();
        slot.extend_from_slice(key);
        Element {
            key: slot,
            data: Data::Value(target.clone()),
        }
    };
    let all = targets.iter().enumerate();
    all.filter(|(n, target)| others.get(*n) != Some(target))
        .map(slot)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn targets_keep_their_slots() {
        let targets = |text: &str| text.bytes().map(|name| vec![name]).collect::<Vec<_>>();
        for (old, new, slots) in [
            ("", "ba", "ab"),
            ("bcd", "abcd", "bcda"),
            ("abcd", "bcd", "dbc"),
            ("abcd", "abde", "abed"),
            ("ab", "", ""),
        ] {
            assert_eq!(arranged(&targets(old), targets(new)), targets(slots));
        }
    }
}
