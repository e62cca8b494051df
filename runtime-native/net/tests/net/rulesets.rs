//! Other programs read all rules of a namespace, and operators save and load them.

use crate::common::*;
use crate::firewall::soon;
use crate::overlay::balancer;
use creel_net::netns::Netns;
use creel_net::{Protocol, Update};
use std::net::Ipv4Addr;

#[test]
fn outdated_rules_from_a_saved_ruleset_are_replaced() {
    let world = World::new();
    let client = world.machine(9);
    let node = world.node(1);
    node.host().create_bridge(bridge("net-a", 1)).unwrap();
    let saved = node.root().join("saved.nft");
    let saved = saved.display();
    shell(
        &node.netns,
        &format!("(echo flush ruleset; nft list ruleset) > {saved}"),
    );
    let web = node.sandbox("web");
    let mut wanted = endpoint("web", "net-a", "eth0", Ipv4Addr::new(172, 30, 1, 2));
    wanted.published = vec![publish(8080, 80, Protocol::Tcp)];
    node.host().connect(wanted).unwrap();
    serve_tcp(&web, 80, "web");

    shell(&node.netns, &format!("nft -f {saved}"));
    for table in ["ip", "bridge"] {
        soon("the container's address is back", || {
            shell(&node.netns, &format!("nft list table {table} creel")).contains("172.30.1.2")
        });
    }
    assert_eq!(ask(&client, node.address, 8080).unwrap(), "web 192.168.77.9");
}

#[test]
fn upgrade_migrates_connected_addresses_and_deletes_the_old_nft_sets() {
    let world = World::new();
    let mut node = world.node(1);
    node.host().create_overlay(overlay("user", 4097)).unwrap();
    let update = Update {
        set: vec![balancer(Some(Ipv4Addr::new(10, 20, 0, 100)), &[], vec![])],
        ..Update::default()
    };
    node.host().apply("user", update).unwrap();
    node.host = None;
    let netns = Netns::open(&node.root().join("overlays/user")).unwrap();
    let old = "flush table bridge creel_balancer; table bridge creel_balancer {
        set vips { type ipv4_addr; }
        set ends { type ipv4_addr; flags dynamic; elements = { 10.20.0.2, 10.20.0.7 }; }
        chain arriving { ip daddr @ends ip saddr @ends ip daddr @vips accept; }
    }";
    shell(&netns, &format!("nft '{old}'"));

    node.open();
    let table = shell(&netns, "nft list table bridge creel_balancer");
    assert!(
        !table.contains("set ends") && !table.contains("set vips"),
        "{table}"
    );
    let ends = shell(&netns, "nft list set bridge creel_balancer connected");
    assert!(ends.contains("10.20.0.2") && ends.contains("10.20.0.7"), "{ends}");
}
