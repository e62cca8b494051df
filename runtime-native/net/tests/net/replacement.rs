//! Connections to a virtual address and a published port while their backend is replaced.

use crate::common::*;
use crate::overlay::{balancer, ingress, join_ingress, task_on};
use creel_net::netns::Netns;
use creel_net::{Balancer, IngressPort, Protocol, Update, client_activity, has_servers};
use std::io::{ErrorKind, Read, Write};
use std::net::{Ipv4Addr, Shutdown, TcpListener, UdpSocket};
use std::time::{Duration, Instant};

fn at(n: u8) -> Ipv4Addr {
    Ipv4Addr::new(10, 20, 0, n)
}

/// A node with the tasks t10 and t11, and each way to reach their service.
fn service(world: &World) -> (Node, [(Netns, Ipv4Addr); 4]) {
    let node = world.node(1);
    join_ingress(&node, 1);
    node.host().create_overlay(overlay("user", 4097)).unwrap();
    let [caller, ..] = [2, 10, 11].map(|n| {
        let id = format!("t{n}");
        let netns = task_on(&node, &id, n);
        for (network, name, address) in [("user", "eth0", at(n)), ("ingress", "eth1", ingress(n))] {
            node.host()
                .connect(endpoint(&id, network, name, address))
                .unwrap();
        }
        serve_tcp(&netns, 80, &id);
        serve_udp(&netns, 80, &id);
        netns
    });
    let clients = [
        (caller.clone(), at(100)),
        (caller, node.address),
        (world.machine(9), node.address),
        (node.netns.clone(), Ipv4Addr::LOCALHOST),
    ];
    (node, clients)
}

fn set_backend(node: &Node, backend: Option<u8>, hold: bool) {
    let ports = [Protocol::Tcp, Protocol::Udp].map(|protocol| IngressPort {
        address6: None,
        ipv6_backends: false,
        ipv6: false,
        published: 80,
        target: 80,
        protocol,
        address: None,
    });
    for (network, balancer) in [
        (
            "user",
            balancer(Some(at(100)), backend.map(at).as_slice(), vec![]),
        ),
        (
            "ingress",
            balancer(None, backend.map(ingress).as_slice(), ports.to_vec()),
        ),
    ] {
        let update = Update {
            set: vec![Balancer { hold, ..balancer }],
            ..Update::default()
        };
        node.host().apply(network, update).unwrap();
    }
}

#[test]
fn held_connections_reach_the_next_backend_or_are_refused_when_the_hold_ends() {
    let world = World::new();
    let (mut node, clients) = service(&world);
    for (next, expected) in [
        (Some(11), Ok("t11".to_owned())),
        (None, Err(ErrorKind::ConnectionRefused)),
    ] {
        set_backend(&node, Some(10), false);
        let open = clients
            .each_ref()
            .map(|(netns, to)| connect(netns, *to, 80).unwrap());
        set_backend(&node, None, true);
        let waiting = clients
            .clone()
            .map(|(netns, to)| std::thread::spawn(move || ask(&netns, to, 80)));
        // A restart of the engine keeps the hold.
        node.host = None;
        node.open();
        std::thread::sleep(SILENCE);
        assert!(waiting.iter().all(|client| !client.is_finished()));
        for mut stream in open {
            assert!(ask_on(&mut stream).unwrap().starts_with("t10"));
        }
        set_backend(&node, next, false);
        for client in waiting {
            let answer = client.join().unwrap();
            assert_eq!(
                answer.map(|text| text[..3].to_owned()).map_err(|e| e.kind()),
                expected
            );
        }
    }
}

#[test]
fn a_backend_on_standby_keeps_its_tcp_connections_and_loses_its_udp_flows() {
    let world = World::new();
    let (node, clients) = service(&world);
    let flows = clients.each_ref().map(|(netns, to)| {
        let socket = netns.run(|| UdpSocket::bind("0.0.0.0:0")).unwrap().unwrap();
        socket.connect((*to, 80)).unwrap();
        socket.set_read_timeout(Some(SILENCE)).unwrap();
        socket
    });
    let mut open = Vec::new();
    for backend in [10, 11, 10] {
        set_backend(&node, Some(backend), false);
        let tag = format!("t{backend}");
        for flow in &flows {
            let (begun, mut answer) = (Instant::now(), [0; 64]);
            while flow.send(b"?").and_then(|_| flow.recv(&mut answer)).is_err()
                || !answer.starts_with(tag.as_bytes())
            {
                assert!(begun.elapsed() < WAIT, "{flow:?} does not reach {tag}");
                std::thread::sleep(Duration::from_millis(20));
            }
        }
        open.extend(
            clients
                .iter()
                .map(|(netns, to)| (connect(netns, *to, 80).unwrap(), tag.clone())),
        );
        for (stream, tag) in &mut open {
            assert!(ask_on(stream).unwrap().starts_with(tag.as_str()));
        }
    }
}

#[test]
fn a_request_in_flight_differs_from_an_idle_connection() {
    let world = World::new();
    let (server, client) = (world.machine(1), world.machine(2));
    let listener = server.run(|| TcpListener::bind("0.0.0.0:80")).unwrap().unwrap();
    let activity = |port| client_activity(&server, &[port].into()).unwrap();
    assert_eq!(activity(80).quiet_millis, None);
    let mut asking = connect(&client, machine_address(1), 80).unwrap();
    let (mut answering, _) = listener.accept().unwrap();
    assert!(activity(80).unanswered_millis.is_empty());
    for _ in 0..2 {
        asking.write_all(b"?").unwrap();
        answering.read_exact(&mut [0]).unwrap();
        assert_eq!(activity(80).unanswered_millis.len(), 1);
        assert_eq!(activity(81).quiet_millis, None);
        answering.write_all(b"!").unwrap();
        asking.read_exact(&mut [0]).unwrap();
        std::thread::sleep(Duration::from_millis(100));
        let idle = activity(80);
        assert!(
            idle.unanswered_millis.is_empty() && idle.quiet_millis >= Some(50),
            "{idle:?}"
        );
    }
}

#[test]
fn unsent_data_is_a_backlog_even_after_the_server_has_closed() {
    let world = World::new();
    let (server, client) = (world.machine(1), world.machine(2));
    let listener = server.run(|| TcpListener::bind("0.0.0.0:80")).unwrap().unwrap();
    let activity = || client_activity(&server, &[80].into()).unwrap();
    let _slow = connect(&client, machine_address(1), 80).unwrap();
    let (mut sending, _) = listener.accept().unwrap();
    let idle = activity().connections.remove(0);
    assert!(!idle.has_backlog && idle.segments_sent == 0, "{idle:?}");
    sending
        .set_write_timeout(Some(Duration::from_millis(300)))
        .unwrap();
    while sending.write(&[0; 65_536]).is_ok() {}
    // A child that another test has just forked shares the socket, and would keep it open.
    sending.shutdown(Shutdown::Both).unwrap();
    drop(sending);
    let closed = activity();
    let found = &closed.connections[0];
    assert!(
        found.id == idle.id && found.is_closed && found.has_backlog,
        "{found:?}"
    );
    assert!(
        found.segments_sent > 0 && found.segments_received == 0,
        "{found:?}"
    );
    assert_eq!(closed.quiet_millis, None);
}

#[test]
fn only_non_loopback_listeners_count_as_servers() {
    let world = World::new();
    let host = world.machine(1);
    let tcp = |address: &'static str| host.run(move || TcpListener::bind(address)).unwrap().unwrap();
    let udp = |address: &'static str| {
        host.run(move || std::net::UdpSocket::bind(address))
            .unwrap()
            .unwrap()
    };
    let client = udp("0.0.0.0:0");
    client.connect((machine_address(2), 53)).unwrap();
    let _hidden = (tcp("127.0.0.1:80"), udp("127.0.0.1:53"));
    assert!(!has_servers(&host).unwrap());
    let listener = tcp("[::]:81");
    assert!(has_servers(&host).unwrap());
    drop(listener);
    assert!(!has_servers(&host).unwrap());
    let _receiver = udp("0.0.0.0:8125");
    assert!(has_servers(&host).unwrap());
}
