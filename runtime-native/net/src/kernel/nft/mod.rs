//! nf_tables over netlink: expressions and atomic batches.

mod batch;
mod expression;
mod query;
pub(crate) mod rules;
mod set;

pub(crate) use batch::{BRIDGE, Batch, Data, Element, Hook, Nft};
pub(crate) use expression::{Expr, PacketBytes, Verdict, ct, meta};
pub(crate) use set::{Field, Map};

/// The name of Creel's table on the node and in each sandbox.
pub(crate) const TABLE: &str = "creel";
