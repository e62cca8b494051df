//! Nodes whose own network has the subnet of the ingress network, and routes of VPNs.

use crate::common::*;
use crate::overlay::{balancer, ingress, join_ingress, task_on};
use creel_net::{IngressPort, Protocol, Update};
use std::net::Ipv4Addr;

/// Every address is used twice: node 1 has the client's on the ingress network, node 2 that of node 1, and the tasks those of
/// another client and of node 2, on which that one runs.
#[test]
fn ingress_subnet_may_overlap_the_nodes_subnet() {
    let world = World::new();
    let at = machine_address;
    let (client, twin) = (world.machine(9), world.machine(8));
    let nodes = [world.node(1), world.node(2)];
    let own = [at(9), at(1)];
    let mut tasks = Vec::new();
    for (n, node) in nodes.iter().enumerate() {
        let mut spec = overlay("ingress", 4096);
        (spec.subnet, spec.ingress, spec.node_address) =
            ("192.168.77.0/24".parse().unwrap(), true, Some(own[n]));
        node.host().create_overlay(spec).unwrap();
        node.host().create_bridge(bridge("gwbridge", 1)).unwrap();
        shell(&node.netns, "echo 1 | tee /proc/sys/net/ipv4/conf/*/rp_filter");
        let task = task_on(node, "task", 2);
        node.host()
            .connect(endpoint("task", "ingress", "eth0", [at(8), at(2)][n]))
            .unwrap();
        serve_tcp(&task, 80, "task");
        serve_udp(&task, 80, "task");
        serve_echo(&task, 90);
        tasks.push(task);
    }
    let port = |published, target, protocol| IngressPort {
        address6: None,
        ipv6_backends: false,
        ipv6: false,
        published,
        target,
        protocol,
        address: None,
    };
    let ports = vec![
        port(80, 80, Protocol::Tcp),
        port(8081, 80, Protocol::Udp),
        port(8090, 90, Protocol::Tcp),
    ];
    for backend in [at(2), at(8)] {
        for node in &nodes {
            let update = Update {
                set: vec![balancer(None, &[backend], ports.clone())],
                set_peers: match node.address == at(1) {
                    true => vec![peer(own[1], at(2), true), peer(at(2), at(2), false)],
                    false => vec![peer(own[0], at(1), true), peer(at(8), at(1), false)],
                },
                ..Update::default()
            };
            node.host().apply("ingress", update).unwrap();
        }
        for node in &nodes {
            assert_eq!(ask(&client, node.address, 80).unwrap(), "task 192.168.77.9");
            assert_eq!(ask_udp(&client, node.address, 8081).unwrap(), "task 192.168.77.9");
            echo_bulk(&client, node.address, 8090, 1 << 20).unwrap();
            ask(&twin, node.address, 80).unwrap();
            ask(&node.netns, node.address, 80).unwrap();
            ask(&node.netns, Ipv4Addr::LOCALHOST, 80).unwrap();
        }
    }

    serve_tcp(&client, 7000, "client");
    serve_tcp(&twin, 7000, "twin");
    for (node, other) in nodes.iter().zip([at(2), at(1)]) {
        let container = task_on(node, "plain", 3);
        for from in [&node.netns, &container] {
            assert_eq!(
                ask(from, at(9), 7000).unwrap(),
                format!("client {}", node.address)
            );
            assert_eq!(ask(from, at(8), 7000).unwrap(), format!("twin {}", node.address));
        }
        let paths = node.host().try_paths().unwrap();
        let paths: Vec<_> = paths.iter().map(|path| (path.node, path.passed)).collect();
        assert_eq!(paths, [(other, 1450)], "probes are answered");
    }
    // A VPN adds a rule for all packets, as wg-quick does.
    let vpn = "table 7; ip rule $how table main suppress_prefixlength 0";
    shell(
        &nodes[0].netns,
        &format!("how=add; ip route add blackhole default table 7; ip rule $how {vpn}"),
    );
    nodes[0].host().listeners().unwrap();
    assert_eq!(ask(&client, at(1), 80).unwrap(), "task 192.168.77.9");
    shell(&nodes[0].netns, &format!("how=delete; ip rule $how {vpn}"));

    for node in &nodes {
        node.host().purge().unwrap();
        assert_eq!(shell(&node.netns, "ip rule"), shell(&client, "ip rule"));
    }
}

#[test]
fn the_network_of_an_unsupported_release_is_left_alone_until_a_reboot() {
    let world = World::new();
    let mut node = world.node(1);
    join_ingress(&node, 1);
    node.host = None;
    let link = "link=$(ip route show table 4789 | cut -d' ' -f3)";
    shell(
        &node.netns,
        &format!(
            "{link}; ip address add {}/24 dev $link; nft flush ruleset",
            ingress(1)
        ),
    );
    let error = node.try_open().unwrap_err().to_string();
    assert!(error.contains("reboot this machine"), "{error}");
    assert_eq!(shell(&node.netns, "nft list ruleset").trim(), "");

    // 0.7.0 may have left the address without its route.
    shell(
        &node.netns,
        &format!("{link}; ip route delete 10.30.0.0/24 dev $link"),
    );
    node.open();
}

#[test]
fn bridges_follow_the_uplink_and_may_lie_within_what_a_vpn_routes() {
    let world = World::new();
    let node = world.node(1);
    shell(
        &node.netns,
        "ip link set uplink mtu 1420; ip route add 0.0.0.0/1 dev uplink; ip route add 128.0.0.0/1 dev uplink; \
         ip route add 172.16.0.0/12 via 192.168.77.9; ip route add 172.30.2.0/25 via 192.168.77.9",
    );
    node.host().create_bridge(bridge("gwbridge", 1)).unwrap();
    assert!(node.host().create_bridge(bridge("hidden", 2)).is_err());
    assert!(shell(&task_on(&node, "one", 2), "ip link show eth9").contains("mtu 1420 "));
    node.host().set_default_mtu(Some(1300));
    assert!(shell(&task_on(&node, "two", 3), "ip link show eth9").contains("mtu 1300 "));
}
