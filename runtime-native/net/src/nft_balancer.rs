//! Random load balancing in nf_tables: key → chain for n targets → (slot, key) → target.

use crate::address::Family;
use crate::nft::{Batch, Data, Element, Expr, Verdict};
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

/// The content of the kernel's sets, so that updates only contain the differences.
#[derive(Default)]
pub(crate) struct NftBalancer {
    targets: BTreeMap<Vec<u8>, Vec<Vec<u8>>>,
    chains: BTreeSet<usize>,
}

impl NftBalancer {
    /// Adds the update of one key to a batch; `None` removes the key.
    pub(crate) fn change(
        &mut self,
        batch: &mut Batch,
        shape: &BalancerSets,
        key: &[u8],
        targets: Option<Vec<Vec<u8>>>,
    ) {
        if self.targets.get(key) == targets.as_ref() {
            return;
        }
        let old = self.targets.remove(key);
        if let (Some(known), None, Some(_)) = (shape.known, &old, &targets) {
            batch.add(known, &[element(key, Data::None)]);
        }
        if let Some(old) = old {
            if !old.is_empty() {
                batch.delete(shape.keys, &[element(key, Data::None)]);
            }
            if let (Some(known), None) = (shape.known, &targets) {
                batch.delete(known, &[element(key, Data::None)]);
            }
            batch.delete(shape.slots, &slots(key, &old));
        }
        let Some(new) = targets else { return };
        if !new.is_empty() && self.chains.insert(new.len()) {
            let chain = chain_of(new.len());
            batch.chain(&chain, None);
            batch.rule(&chain, (shape.pick)(batch.ip_family(), new.len()));
        }
        batch.add(shape.slots, &slots(key, &new));
        if !new.is_empty() {
            let verdict = Data::Verdict(Verdict::Goto(chain_of(new.len())));
            batch.add(shape.keys, &[element(key, verdict)]);
        }
        self.targets.insert(key.to_vec(), new);
    }

    /// The keys in the kernel's sets.
    pub(crate) fn keys(&self) -> Vec<Vec<u8>> {
        self.targets.keys().cloned().collect()
    }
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

fn slots(key: &[u8], targets: &[Vec<u8>]) -> Vec<Element> {
    let slot = |(n, target): (usize, &Vec<u8>)| {
        let mut slot = (n as u32).to_ne_bytes().to_vec();
        slot.extend_from_slice(key);
        Element {
            key: slot,
            data: Data::Value(target.clone()),
        }
    };
    targets.iter().enumerate().map(slot).collect()
}
