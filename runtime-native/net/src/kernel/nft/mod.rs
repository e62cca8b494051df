//! nf_tables over netlink: expressions and atomic batches.

mod batch;
mod expression;
mod query;
pub(crate) mod rules;

pub(crate) use batch::{BRIDGE, Batch, Data, Element, Hook, Map, Nft};
pub(crate) use expression::{Expr, Verdict, ct, meta};

/// The name of Creel's table on the node and in each sandbox.
pub(crate) const TABLE: &str = "creel";
