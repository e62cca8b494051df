//! Encrypted overlay networks, by the kernel's WireGuard or in user space, whichever this machine has.

use crate::common::*;
use crate::firewall::soon;
use crate::paths::{drop_input, path_of};
use creel_net::netns::Netns;
use creel_net::{OverlaySpec, PresharedKey, Update};
use std::net::{Ipv4Addr, TcpStream, UdpSocket};
use std::time::Duration;

fn task(n: u8) -> Ipv4Addr {
    Ipv4Addr::new(10, 20, 0, n)
}

/// Whether a UDP port is open in a namespace.
fn is_open(netns: &Netns, port: u16) -> bool {
    let sockets = netns.run(|| std::fs::read_to_string("/proc/thread-self/net/udp"));
    sockets.unwrap().unwrap().contains(&format!(":{port:04X} "))
}

/// Creates the network with one task on each node.
fn start_tasks(nodes: &[Node; 2], encrypted: bool) -> [Netns; 2] {
    [0, 1].map(|i: usize| {
        let spec = OverlaySpec {
            encrypted,
            ..overlay("user", 4097)
        };
        nodes[i].host().create_overlay(spec).unwrap();
        let netns = nodes[i].sandbox("task");
        let end = endpoint("task", "user", "eth0", task(i as u8 + 1));
        nodes[i].host().connect(end).unwrap();
        serve_echo(&netns, 7);
        netns
    })
}

/// Gives node `i` the other node's task, with a preshared key made of the byte `key`.
fn set_peer(nodes: &[Node; 2], i: usize, key: u8) {
    let other = 1 - i;
    let mut there = peer(task(other as u8 + 1), machine_address(other as u8 + 1), false);
    there.key = nodes[other].host().public_key();
    there.preshared_key = Some(PresharedKey([key; 32]));
    let update = Update {
        set_peers: vec![there],
        ..Update::default()
    };
    nodes[i].host().apply("user", update).unwrap();
}

fn remove_tasks(nodes: &[Node; 2]) {
    for node in nodes {
        node.host().delete_sandboxes(&["task".into()]).unwrap();
        node.host().remove_network("user").unwrap();
    }
}

#[test]
fn nodes_need_the_same_preshared_key_and_lose_no_packet_when_it_changes() {
    let world = World::new();
    let nodes = [world.node(1), world.node(2)];
    let sandboxes = start_tasks(&nodes, true);
    set_peer(&nodes, 0, 1);
    set_peer(&nodes, 1, 2);
    let attempt = || TcpStream::connect_timeout(&(task(2), 7).into(), Duration::from_secs(1));
    assert!(sandboxes[0].run(attempt).unwrap().is_err());
    set_peer(&nodes, 1, 1);
    connect(&sandboxes[0], task(2), 7).unwrap();

    let sockets = sandboxes.each_ref().map(|netns| {
        let socket = netns.run(|| UdpSocket::bind("0.0.0.0:9")).unwrap().unwrap();
        socket.set_read_timeout(Some(WAIT)).unwrap();
        socket
    });
    for (node, key) in [(0, 3), (1, 3), (1, 4), (1, 5), (0, 5), (0, 6), (1, 6)] {
        set_peer(&nodes, node, key);
        for (from, to) in [(0, 1), (1, 0)].repeat(100) {
            sockets[from].send_to(b"x", (task(to as u8 + 1), 9)).unwrap();
            assert!(
                sockets[to].recv(&mut [0]).is_ok(),
                "lost after key {key} on node {node}"
            );
        }
    }
    remove_tasks(&nodes);
}

#[test]
fn an_overlay_is_encrypted_while_it_is_used_and_survives_restarts() {
    let world = World::new();
    let mut nodes = [world.node(1), world.node(2)];
    let key = nodes[0].host().public_key().expect("this machine can encrypt");
    let sandboxes = start_tasks(&nodes, false);
    set_peer(&nodes, 0, 1);
    set_peer(&nodes, 1, 1);
    let talk = || {
        echo_bulk(&sandboxes[0], task(2), 7, 300_000).unwrap();
        echo_bulk(&sandboxes[1], task(1), 7, 300_000).unwrap();
    };
    talk();
    assert!(is_open(&nodes[0].netns, 4789));

    for node in &nodes {
        let encrypted = OverlaySpec {
            encrypted: true,
            ..overlay("user", 4097)
        };
        node.host().create_overlay(encrypted).unwrap();
        assert!(!is_open(&node.netns, 4789), "nothing can be sent in clear");
        assert!(is_open(&node.netns, 4790));
    }
    talk();

    nodes[0].host = None;
    talk();
    nodes[0].open();
    talk();
    assert_eq!(nodes[0].host().public_key(), Some(key));
    remove_tasks(&nodes);
}

#[test]
fn tunnel_probe_works_when_icmp_is_dropped() {
    let world = World::new();
    let nodes = [world.node(1), world.node(2)];
    let _sandboxes = start_tasks(&nodes, true);
    set_peer(&nodes, 0, 1);
    set_peer(&nodes, 1, 1);
    drop_input(&nodes[1], "ip protocol icmp");
    soon("full packets pass", || {
        let path = path_of(&nodes[0]);
        path.is_encrypted && path.node == nodes[1].address && path.passed == path.mtu
    });
    drop_input(&nodes[1], "udp dport 4790");
    assert_eq!(path_of(&nodes[0]).passed, 0);
    remove_tasks(&nodes);
}
