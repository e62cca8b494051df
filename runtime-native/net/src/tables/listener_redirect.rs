//! Redirects a new connection that no socket would accept to another address of the same sandbox, where one listens.
//! Only the destination changes, so the server sees the client's address.

use crate::kernel::nft::{Batch, Expr, Hook, Nft, Verdict, rules};
use crate::types::address::{Family, octets};
use crate::types::error::Result;
use std::collections::BTreeSet;
use std::net::IpAddr;

const TABLE: &str = "creel_listeners";
const CHAIN: &str = "redirects";

/// Connections to `from` may go to a socket that is bound to `to`.
#[derive(PartialEq, Eq)]
pub(crate) struct Redirect {
    pub(crate) from: IpAddr,
    pub(crate) to: IpAddr,
    /// Whether `from` receives published ports or the node's own connections.
    pub(crate) from_node: bool,
}

/// Replaces the `old` redirects. The first one that finds a socket applies.
pub(crate) fn write(nft: &mut Nft, old: &[Redirect], new: &[Redirect]) -> Result<()> {
    let what = "write a sandbox's redirects to its listeners";
    let families: BTreeSet<_> = old.iter().chain(new).map(|r| Family::of(r.from)).collect();
    let table = |add: fn(&mut Batch, &Redirect)| {
        let mut batch = Batch::new(TABLE);
        for family in &families {
            batch.select(*family).restart();
            // After the ingress guard, and before the sandbox's other translations.
            let hook = Hook {
                kind: "nat",
                number: Hook::PREROUTING,
                priority: -101,
            };
            batch.chain(CHAIN, Some(hook));
        }
        for redirect in new {
            add(batch.select(Family::of(redirect.from)), redirect);
        }
        batch
    };
    nft.commit(table(add_with_lookup), what).or_else(|error| {
        // The kernel lacks CONFIG_NFT_SOCKET, or forbids rewriting packets in a user namespace.
        tracing::debug!(%error, "cannot look up sockets; redirecting TCP to the sandbox's first address");
        nft.commit(table(add_without_lookup), what)
    })
}

/// The kernel only looks up the socket for a packet's own destination. So that is overwritten for the lookup, and restored
/// whatever the result.
fn add_with_lookup(batch: &mut Batch, &Redirect { from, to, .. }: &Redirect) {
    let set_destination = |address| [load(address), Expr::SetDestination { from: 0 }];
    let lookup = format!("lookup-{from}-{to}").replace(':', "_");
    batch.chain(&lookup, None);
    batch.rule(&lookup, [Expr::HasSocket, Expr::Verdict(Verdict::Accept)]);
    batch.rule(&lookup, set_destination(to));
    batch.rule(
        &lookup,
        [&[Expr::HasSocket][..], &set_destination(from), &translate(to)].concat(),
    );
    batch.rule(&lookup, set_destination(from));
    batch.rule(
        CHAIN,
        destination_is(from)
            .into_iter()
            .chain([Expr::Verdict(Verdict::Jump(lookup))]),
    );
}

/// A TCP server on all addresses accepts these connections too. One for UDP would reply from the wrong address.
fn add_without_lookup(batch: &mut Batch, redirect: &Redirect) {
    if redirect.from_node {
        let tcp = rules::protocol_is(libc::IPPROTO_TCP as u8);
        batch.rule(
            CHAIN,
            [tcp, destination_is(redirect.from), translate(redirect.to)].concat(),
        );
    }
}

fn load(address: IpAddr) -> Expr {
    Expr::Value {
        into: 0,
        value: octets(address),
    }
}

fn destination_is(address: IpAddr) -> [Expr; 2] {
    let compare = Expr::Compare {
        register: 0,
        equal: true,
        value: octets(address),
    };
    [rules::destination(Family::of(address), 0), compare]
}

fn translate(address: IpAddr) -> [Expr; 2] {
    [
        load(address),
        Expr::Dnat {
            address: 0,
            port: None,
        },
    ]
}
