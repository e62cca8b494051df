//! What tasks reach of each other over the ingress network.

use crate::common::*;
use crate::overlay::{balancer, ingress, join_ingress, task_on};
use creel_net::{IngressPort, Protocol, Update};
use std::net::Ipv4Addr;

#[test]
fn only_published_ports_pass_between_tasks() {
    let world = World::new();
    let client = world.machine(9);
    let nodes = [world.node(1), world.node(2)];
    join_ingress(&nodes[0], 1);
    join_ingress(&nodes[1], 2);
    let homes = [(10, 1), (11, 1), (12, 2)];
    let [server, near, far] = homes.map(|(n, home)| {
        let (node, id) = (&nodes[usize::from(home) - 1], format!("t{n}"));
        let netns = task_on(node, &id, n);
        node.host()
            .connect(endpoint(&id, "ingress", "eth0", ingress(n)))
            .unwrap();
        netns
    });
    for port in [80, 81, 82] {
        serve_tcp(&server, port, "server");
    }
    serve_udp(&server, 80, "server");
    let port = |target, address| IngressPort {
        address6: None,
        ipv6_backends: false,
        ipv6: false,
        published: 8000 + target,
        target,
        protocol: Protocol::Tcp,
        address,
    };
    let publish = |ports: &[IngressPort]| {
        for (node, other) in nodes.iter().zip([2, 1]) {
            let tasks = homes.map(|(n, home)| peer(ingress(n), machine_address(home), false));
            let update = Update {
                set: vec![balancer(None, &[ingress(10)], ports.to_vec())],
                set_peers: [&tasks[..], &[peer(ingress(other), machine_address(other), true)]].concat(),
                ..Update::default()
            };
            node.host().apply("ingress", update).unwrap();
        }
    };
    publish(&[port(80, None), port(82, Some(Ipv4Addr::LOCALHOST))]);
    for n in [1, 2] {
        ask(&client, machine_address(n), 8080).unwrap();
    }
    ask(&nodes[1].netns, Ipv4Addr::LOCALHOST, 8082).unwrap();
    for neighbour in [&near, &far] {
        ask(neighbour, ingress(10), 80).unwrap();
        assert!(is_closed(neighbour, ingress(10), 81), "not published");
        assert!(is_closed(neighbour, ingress(10), 82), "only for the nodes");
    }
    assert!(ask_udp(&near, ingress(10), 80).is_err(), "another protocol");

    publish(&[port(81, None)]);
    ask(&far, ingress(10), 81).unwrap();
    assert!(is_closed(&far, ingress(10), 80));
}
