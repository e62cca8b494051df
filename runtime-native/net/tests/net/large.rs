//! One node's tables in a cluster of 50 nodes with 5,000 tasks.

use crate::common::*;
use crate::overlay::{balancer, ingress, task_on};
use creel_net::{Balancer, IngressPort, OverlaySpec, Protocol, Update};
use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::time::Instant;

const NODES: u8 = 50;
const TASKS: u32 = 5000;
const PORT: u16 = 8080;

fn task(n: u32) -> Ipv4Addr {
    Ipv4Addr::from(u32::from(Ipv4Addr::new(10, 255, 192, 1)) + n)
}

fn web(tasks: impl Iterator<Item = u32>) -> Vec<Balancer> {
    let port = IngressPort {
        address6: None,
        ipv6_backends: false,
        ipv6: false,
        published: PORT,
        target: 80,
        protocol: Protocol::Tcp,
        address: None,
    };
    let backends: Vec<_> = tasks.map(task).collect();
    vec![balancer(Some(ingress(100)), &backends, vec![port])]
}

#[test]
fn balancing_works_with_five_thousand_tasks() {
    let world = World::new();
    let (client, nodes) = (world.machine(200), [world.node(1), world.node(2)]);
    for (n, node) in (1..).zip(&nodes) {
        let spec = OverlaySpec {
            subnet: "10.30.0.0/24".parse().unwrap(),
            second_subnet: "10.255.192.0/18".parse().ok(),
            ingress: true,
            node_address: Some(ingress(n)),
            ..overlay("ingress", 4096)
        };
        node.host().create_overlay(spec).unwrap();
        node.host().create_bridge(bridge("gwbridge", 1)).unwrap();
    }
    // These run on the second node; the others are only in the tables.
    let real = [1, 2501, 4951];
    let _sandboxes = [0, 1, 2].map(|i| {
        let id = format!("t{}", real[i]);
        let netns = task_on(&nodes[1], &id, 10 + i as u8);
        let on_ingress = endpoint(&id, "ingress", "eth0", task(real[i]));
        nodes[1].host().connect(on_ingress).unwrap();
        serve_tcp(&netns, 80, &id);
        netns
    });
    let home = |n: u32| machine_address(1 + (n % u32::from(NODES)) as u8);
    let peers: Vec<_> = (1..=NODES)
        .map(|n| peer(ingress(n), machine_address(n), true))
        .chain((0..TASKS).map(|n| peer(task(n), home(n), false)))
        .collect();
    let apply = |what: &str, update: Update| {
        let start = Instant::now();
        for node in &nodes {
            node.host().apply("ingress", update.clone()).unwrap();
        }
        println!("{what}: {:?} on each node", start.elapsed() / 2);
    };
    let only = |set| Update {
        set,
        ..Update::default()
    };
    let everything = Update {
        full: true,
        set_peers: peers,
        ..only(web(0..TASKS))
    };
    apply("all tasks", everything);
    apply("one task less", only(web((0..TASKS).filter(|n| *n != 7))));
    apply("one task more", only(web(0..TASKS)));
    apply("only the real ones", only(web(real.into_iter())));

    let answers: BTreeSet<_> = (0..60)
        .map(|_| ask(&client, machine_address(1), PORT).unwrap())
        .collect();
    assert_eq!(answers, real.map(|n| format!("t{n} 192.168.77.200")).into());
}
