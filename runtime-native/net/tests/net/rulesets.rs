//! Other programs read all rules of a namespace, and operators save and load them.

use crate::common::*;
use crate::firewall::soon;
use creel_net::Protocol;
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
