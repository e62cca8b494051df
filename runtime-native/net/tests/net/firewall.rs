//! The host's own firewall and forwarding: containers pass, nobody else does, and nothing is left.

use crate::common::*;
use creel_net::Protocol;
use creel_net::link::{Links, Peer as LinkPeer};
use creel_net::netns::Netns;
use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

const INSIDE: Ipv4Addr = Ipv4Addr::new(172, 30, 1, 2);
const BEHIND: Ipv4Addr = Ipv4Addr::new(192, 168, 78, 2);
/// Within which somebody else's change is dealt with.
const REPAIR: Duration = Duration::from_secs(60);

fn forwarding(netns: &Netns) -> String {
    shell(netns, "cat /proc/sys/net/ipv4/ip_forward")
}

pub fn soon(what: &str, holds: impl Fn() -> bool) {
    let end = Instant::now() + REPAIR;
    while !holds() {
        assert!(Instant::now() < end, "{what}: not within {REPAIR:?}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// A container that serves port 80, published as 8080 of its node.
fn web(node: &Node) -> Netns {
    node.host().create_bridge(bridge("net-a", 1)).unwrap();
    let web = node.sandbox("web");
    let mut e = endpoint("web", "net-a", "eth0", INSIDE);
    e.published = vec![publish(8080, 80, Protocol::Tcp)];
    node.host().connect(e).unwrap();
    serve_tcp(&web, 80, "web");
    web
}

/// A namespace with the address `last` of 192.168.78.0/24, joined to the node by a link of the node's.
fn beside(node: &Netns, link: &str, last: u8) -> Netns {
    let netns = Netns::anonymous().unwrap();
    let mut links = Links::open(node).unwrap();
    let peer = LinkPeer {
        netns: &netns,
        name: "eth0",
        mac: None,
    };
    let outer = links.add_veth(link, 0, &peer).unwrap();
    links.set_up(outer).unwrap();
    let mut inside = Links::open(&netns).unwrap();
    let inner = inside.index("eth0").unwrap();
    let address = Ipv4Addr::new(192, 168, 78, last);
    inside.add_address(inner, address.into(), 24).unwrap();
    inside.set_up(inner).unwrap();
    netns
}

#[test]
fn a_firewall_that_drops_forwarded_packets_lets_containers_through() {
    for iptables in ["iptables-nft", "iptables-legacy"] {
        let world = World::new();
        let client = world.machine(9);
        serve_tcp(&client, 7000, "outside");
        let node = world.node(1);
        let web = web(&node);
        let works = || {
            ask(&client, node.address, 8080).is_ok_and(|said| said == "web 192.168.77.9")
                && ask(&web, machine_address(9), 7000).is_ok_and(|said| said == "outside 192.168.77.1")
        };
        let rules = || shell(&node.netns, &format!("{iptables} -S"));
        assert!(works());

        shell(&node.netns, &format!("{iptables} -P FORWARD DROP"));
        soon("let through", || rules().contains("-A FORWARD -j CREEL-FORWARD"));
        assert!(works(), "{iptables}: {}", rules());

        shell(&node.netns, &format!("{iptables} -F && {iptables} -X"));
        soon("let through after a reload", || {
            rules().contains("-A FORWARD -j CREEL-FORWARD")
        });
        assert!(works(), "{iptables}: {}", rules());

        shell(
            &node.netns,
            &format!("{iptables} -N DOCKER-USER && {iptables} -A DOCKER-USER -j DROP"),
        );
        soon("the admin's rules count", || {
            rules().contains("-A CREEL-ACCEPT -j DOCKER-USER")
        });
        assert!(is_closed(&client, node.address, 8080));

        node.host().purge().unwrap();
        assert!(!rules().contains("CREEL"), "{iptables}: {}", rules());
        assert_eq!(forwarding(&node.netns), "0");
    }
}

#[test]
fn rules_come_back_after_all_were_flushed() {
    let world = World::new();
    let client = world.machine(9);
    let node = world.node(1);
    let _web = web(&node);
    shell(&node.netns, "nft flush ruleset");
    soon("the node's table", || {
        shell(&node.netns, "nft list tables").contains("table ip creel")
    });
    assert_eq!(ask(&client, node.address, 8080).unwrap(), "web 192.168.77.9");
}

#[test]
fn only_container_traffic_is_forwarded_unless_the_admin_enables_ip_forward() {
    let world = World::new();
    let client = world.machine(9);
    let node = world.node(1);
    let web = web(&node);
    let behind = beside(&node.netns, "other", 2);
    serve_tcp(&behind, 7000, "behind");
    shell(&node.netns, "ip addr add 192.168.78.1/24 dev other");
    shell(&behind, "ip route add default via 192.168.78.1");
    shell(&client, "ip route add 192.168.78.0/24 via 192.168.77.1");
    assert_ne!(forwarding(&node.netns), "0");
    assert_eq!(ask(&web, BEHIND, 7000).unwrap(), "behind 192.168.78.1");
    assert!(is_closed(&client, BEHIND, 7000), "the node is no router");

    let is_restricted = || shell(&node.netns, "nft list table ip creel").contains("chain foreign-forward");
    assert!(is_restricted());
    shell(&node.netns, "echo 1 > /proc/sys/net/ipv4/ip_forward");
    soon("the admin made it one", || !is_restricted());
    assert_eq!(ask(&client, BEHIND, 7000).unwrap(), "behind 192.168.77.9");
    node.host().purge().unwrap();
    assert_eq!(forwarding(&node.netns), "1", "the admin's setting stays");
}

#[test]
fn foreign_bridges_keep_forwarding() {
    let world = World::new();
    let node = world.node(1);
    let mut links = Links::open(&node.netns).unwrap();
    let bridge = links.add_bridge("br-vms", None, 0).unwrap();
    links.set_up(bridge).unwrap();
    let vms = [2, 3].map(|n| {
        let vm = beside(&node.netns, &format!("vm{n}"), n);
        let port = links.index(&format!("vm{n}")).unwrap();
        links.set_master(port, bridge).unwrap();
        vm
    });
    // Bridged packets meet the node's rules now.
    let setting = "/proc/sys/net/bridge/bridge-nf-call-iptables";
    shell(&node.netns, &format!("[ ! -e {setting} ] || echo 1 > {setting}"));
    serve_tcp(&vms[0], 7000, "vm");
    assert_eq!(ask(&vms[1], BEHIND, 7000).unwrap(), "vm 192.168.78.3");
}
