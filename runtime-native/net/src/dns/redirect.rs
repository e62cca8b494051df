//! Redirects port 53 of 127.0.0.11 inside a sandbox to the DNS server's own ports, so that the container's programs
//! can use port 53. Ports are rewritten without connection tracking.

use crate::kernel::nft::{Batch, Expr, Hook, Nft, PacketBytes, rules};
use crate::types::address::Family;
use crate::types::error::Result;
use std::net::Ipv4Addr;

/// The address of the DNS server in sandboxes.
pub(crate) const ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 11);
const TABLE: &str = "creel_names";
const PORT: u16 = 53;
const SOURCE_PORT: u32 = 0;
const DESTINATION_PORT: u32 = 2;

/// Redirects queries for port 53 to these ports.
pub(crate) fn install(nft: &mut Nft, udp: u16, tcp: u16) -> Result<()> {
    let ports = [(libc::IPPROTO_UDP as u8, udp), (libc::IPPROTO_TCP as u8, tcp)];
    let what = "redirect a sandbox's DNS queries";
    match nft.commit(rewriting(ports), what) {
        // In user namespaces, newer kernels do not allow rewriting packets.
        Err(error) if error.is_forbidden() => nft.commit(translating(ports), what),
        done => done,
    }
}

fn rewriting(ports: [(u8, u16); 2]) -> Batch {
    let mut batch = Batch::new(TABLE);
    batch.restart();
    // Connection tracking (priority -200) must see port 53 in both directions: queries are rewritten after it,
    // responses before.
    batch.chain("ask", Some(on_output("filter", -150)));
    batch.chain("answer", Some(on_output("filter", -300)));
    for (protocol, port) in ports {
        let of = || rules::protocol_is(protocol).into_iter();
        let ask = rewrite(
            protocol,
            rules::destination(Family::V4, 0),
            DESTINATION_PORT,
            PORT,
            port,
        );
        batch.rule("ask", of().chain(ask));
        let answer = rewrite(protocol, rules::source(Family::V4, 0), SOURCE_PORT, port, PORT);
        batch.rule("answer", of().chain(answer));
    }
    batch
}

/// The same rules with connection tracking.
fn translating(ports: [(u8, u16); 2]) -> Batch {
    let mut batch = Batch::new(TABLE);
    batch.restart();
    batch.chain("ask", Some(on_output("nat", -100)));
    for (protocol, port) in ports {
        let [address, to] = [ADDRESS.octets().to_vec(), port.to_be_bytes().to_vec()];
        let translate = [
            Expr::Value {
                into: 0,
                value: address,
            },
            Expr::Value { into: 1, value: to },
            Expr::Dnat {
                address: 0,
                port: Some(1),
            },
        ];
        let asked = matching(rules::destination(Family::V4, 0), DESTINATION_PORT, PORT);
        batch.rule(
            "ask",
            rules::protocol_is(protocol)
                .into_iter()
                .chain(asked)
                .chain(translate),
        );
    }
    batch
}

fn on_output(kind: &'static str, priority: i32) -> Hook {
    Hook {
        kind,
        number: Hook::OUTPUT,
        priority,
    }
}

/// Matches the DNS server's address and this port.
fn matching(load: Expr, offset: u32, port: u16) -> [Expr; 4] {
    let is = |value: &[u8]| Expr::Compare {
        register: 0,
        equal: true,
        value: value.to_vec(),
    };
    let load_port = PacketBytes::transport(offset, 2).load(0);
    [load, is(&ADDRESS.octets()), load_port, is(&port.to_be_bytes())]
}

fn rewrite(protocol: u8, load: Expr, offset: u32, from: u16, to: u16) -> impl Iterator<Item = Expr> {
    let set = [
        Expr::Value {
            into: 0,
            value: to.to_be_bytes().to_vec(),
        },
        Expr::SetTransport {
            from: 0,
            offset,
            length: 2,
            checksum: if i32::from(protocol) == libc::IPPROTO_UDP {
                6
            } else {
                16
            },
        },
    ];
    matching(load, offset, from).into_iter().chain(set)
}
