//! Trying the paths between nodes, and what other programs may do to a node's end of them.

use crate::common::*;
use crate::firewall::soon;
use crate::overlay::{balancer, create_ingress_network, ingress, join_ingress, task_on};
use creel_net::{IngressPort, NodePath, Protocol, Update};
use std::time::Duration;

fn two_nodes(world: &World) -> [Node; 2] {
    [(1, 2), (2, 1)].map(|(n, other)| {
        let node = world.node(n);
        join_ingress(&node, n);
        let update = Update {
            set_peers: vec![peer(ingress(other), machine_address(other), true)],
            ..Update::default()
        };
        node.host().apply("ingress", update).unwrap();
        node
    })
}

/// The path to the only other node.
pub fn path_of(node: &Node) -> NodePath {
    let paths = node.host().try_paths().unwrap();
    assert_eq!(paths.len(), 1, "{paths:?}");
    paths[0]
}

/// Has the node's firewall drop these arriving packets.
pub fn drop_input(node: &Node, packets: &str) {
    let chain = format!("chain in {{ type filter hook input priority 0; {packets} drop; }}");
    shell(
        &node.netns,
        &format!("echo 'table ip own {{ {chain}; }}' | nft -f -"),
    );
}

#[test]
fn probe_distinguishes_dropped_icmp_from_a_blocked_vxlan_port() {
    let world = World::new();
    let nodes = two_nodes(&world);
    nodes.iter().for_each(|node| drop_input(node, "ip protocol icmp"));
    soon("the other node is heard", || {
        let path = path_of(&nodes[0]);
        path.passed == 0 && path.is_heard
    });
    drop_input(&nodes[0], "udp dport 4789");
    assert!(!path_of(&nodes[0]).is_heard);
}

#[test]
fn node_that_rejoins_at_once_with_another_address_still_reaches_the_others() {
    let world = World::new();
    let [node, other] = two_nodes(&world);
    let only_peer = |address, machine| Update {
        full: true,
        set_peers: vec![peer(ingress(address), machine_address(machine), true)],
        ..Update::default()
    };
    // Only a node that has answered the probe can become unresponsive.
    std::thread::sleep(Duration::from_secs(1));
    // Repeated, because the probe may happen to run while the node has no ingress network.
    for address in 3..=5 {
        other.host().apply("ingress", only_peer(address, 1)).unwrap();
        node.host().remove_network("ingress").unwrap();
        create_ingress_network(&node, address);
        node.host().apply("ingress", only_peer(2, 2)).unwrap();
        // Longer than the probe needs for three missed answers.
        std::thread::sleep(Duration::from_millis(2500));
        let path = path_of(&node);
        assert!(path.passed == path.mtu && !path.was_silent, "{path:?}");
    }
}

#[test]
fn published_ports_outlast_changes_to_forwarding_and_to_the_ingress_interface() {
    let world = World::new();
    let client = world.machine(9);
    let nodes = two_nodes(&world);
    let task = task_on(&nodes[0], "task", 2);
    let end = endpoint("task", "ingress", "eth1", ingress(11));
    nodes[0].host().connect(end).unwrap();
    serve_tcp(&task, 80, "task");
    let port = IngressPort {
        address6: None,
        ipv6_backends: false,
        ipv6: false,
        published: 8080,
        target: 80,
        protocol: Protocol::Tcp,
        address: None,
    };
    for node in &nodes {
        let update = Update {
            set: vec![balancer(None, &[ingress(11)], vec![port])],
            set_peers: vec![peer(ingress(11), machine_address(1), false)],
            ..Update::default()
        };
        node.host().apply("ingress", update).unwrap();
        node.host().listeners().unwrap();
    }
    for damage in [
        "echo 0 > /proc/sys/net/ipv4/ip_forward",
        "ip link set ci001000 down",
        "ip link set ci001000 down; ip link set ci001000 up",
        "ip link delete ci001000",
    ] {
        for node in &nodes {
            shell(&node.netns, damage);
            node.host().listeners().unwrap();
            soon(damage, || {
                shell(&node.netns, "cat /proc/sys/net/ipv4/ip_forward") == "2"
            });
        }
        for node in &nodes {
            let answer = ask(&client, node.address, 8080).expect(damage);
            assert_eq!(answer, "task 192.168.77.9");
            assert_eq!(path_of(node).passed, 1450, "{damage}");
        }
    }
}
