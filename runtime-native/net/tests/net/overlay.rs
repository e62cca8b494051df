//! Overlay networks over VXLAN, virtual addresses, and the cluster's ingress.

use crate::common::*;
use creel_net::link::Links;
use creel_net::netns::Netns;
use creel_net::{Backend, Balancer, Endpoint, IngressPort, Protocol, Update};
use std::collections::BTreeSet;
use std::io::{ErrorKind, Read};
use std::net::{Ipv4Addr, UdpSocket};
use std::time::{Duration, Instant};

const VIP: Ipv4Addr = Ipv4Addr::new(10, 20, 0, 100);

fn task(n: u8) -> Ipv4Addr {
    Ipv4Addr::new(10, 20, 0, n)
}

pub fn ingress(n: u8) -> Ipv4Addr {
    Ipv4Addr::new(10, 30, 0, n)
}

pub fn balancer(vip: Option<Ipv4Addr>, backends: &[Ipv4Addr], ports: Vec<IngressPort>) -> Balancer {
    let backends = backends
        .iter()
        .map(|a| Backend {
            address: *a,
            names: vec![],
            replica: None,
        })
        .collect();
    Balancer {
        id: "web".into(),
        vip,
        names: vec!["web".into()],
        backends,
        ports,
        ..Balancer::default()
    }
}

fn only(balancer: Balancer) -> Update {
    Update {
        set: vec![balancer],
        ..Update::default()
    }
}

/// A sandbox on the gateway bridge, as tasks have it.
pub fn task_on(node: &Node, id: &str, n: u8) -> Netns {
    let netns = node.sandbox(id);
    let out = endpoint(id, "gwbridge", "eth9", Ipv4Addr::new(172, 30, 1, n));
    node.host().connect(out).unwrap();
    netns
}

fn on_overlay(node: &Node, id: &str, address: Ipv4Addr) -> Endpoint {
    node.host()
        .connect(endpoint(id, "user", "eth0", address))
        .unwrap()
}

#[test]
fn vips_balance_drain_and_refuse_connections_without_backends() {
    let world = World::new();
    let mut nodes = [world.node(1), world.node(2)];
    for node in &nodes {
        node.host().create_overlay(overlay("user", 4097)).unwrap();
    }
    let caller = nodes[0].sandbox("caller");
    on_overlay(&nodes[0], "caller", task(2));
    let mut servers = Vec::new();
    for (n, node) in [(10, 0), (11, 1), (12, 1)] {
        let id = format!("t{n}");
        let netns = nodes[node].sandbox(&id);
        let e = on_overlay(&nodes[node], &id, task(n));
        assert_eq!(e.mac().to_string(), format!("02:42:0a:14:00:{n:02x}"));
        serve_tcp(&netns, 80, &id);
        servers.push(netns);
    }
    let where_all_are = || {
        let home = |n| if n == 2 || n == 10 { 1 } else { 2 };
        [2, 10, 11, 12]
            .map(|n| peer(task(n), machine_address(home(n)), false))
            .to_vec()
    };
    for node in &nodes {
        let update = Update {
            full: true,
            set_peers: where_all_are(),
            ..Update::default()
        };
        node.host().apply("user", update).unwrap();
    }
    assert_eq!(
        ask(&caller, task(11), 80).unwrap(),
        "t11 10.20.0.2",
        "straight to another node"
    );

    let all = [task(10), task(11), task(12)];
    nodes[0]
        .host()
        .apply("user", only(balancer(Some(VIP), &all, vec![])))
        .unwrap();
    let mut seen = BTreeSet::new();
    for _ in 0..60 {
        seen.insert(ask(&caller, VIP, 80).unwrap());
    }
    assert_eq!(seen.len(), 3, "all replicas are used: {seen:?}");

    // Drain: what is open goes on, what is new goes elsewhere.
    let mut open = loop {
        let mut stream = connect(&caller, VIP, 80).unwrap();
        if ask_on(&mut stream).unwrap().starts_with("t11") {
            break stream;
        }
    };
    nodes[0]
        .host()
        .apply("user", only(balancer(Some(VIP), &[task(10), task(12)], vec![])))
        .unwrap();
    for _ in 0..20 {
        assert!(!ask(&caller, VIP, 80).unwrap().starts_with("t11"));
    }
    assert!(ask_on(&mut open).unwrap().starts_with("t11"));

    // A restart of the engine: nothing is lost, and changes still arrive.
    nodes[0].host = None;
    assert!(ask_on(&mut open).unwrap().starts_with("t11"));
    nodes[0].open();
    assert!(ask_on(&mut open).unwrap().starts_with("t11"));
    assert!(ask(&caller, VIP, 80).is_ok());
    nodes[0]
        .host()
        .apply("user", only(balancer(Some(VIP), &[task(12)], vec![])))
        .unwrap();
    assert!(ask(&caller, VIP, 80).unwrap().starts_with("t12"));
    assert!(ask_on(&mut open).unwrap().starts_with("t11"));

    // A late sandbox sees the same; nobody behind means refused, at once.
    let late = nodes[0].sandbox("late");
    on_overlay(&nodes[0], "late", task(3));
    let update = Update {
        set_peers: vec![peer(task(3), machine_address(1), false)],
        ..Update::default()
    };
    nodes[1].host().apply("user", update).unwrap();
    assert!(ask(&late, VIP, 80).unwrap().starts_with("t12"));
    nodes[0]
        .host()
        .apply("user", only(balancer(Some(VIP), &[], vec![])))
        .unwrap();
    let refused = connect(&late, VIP, 80).unwrap_err();
    assert_eq!(refused.kind(), std::io::ErrorKind::ConnectionRefused);
    let gone = Update {
        remove: vec!["web".into()],
        ..Update::default()
    };
    nodes[0].host().apply("user", gone).unwrap();
}

#[test]
fn packets_that_do_not_come_from_a_node_of_the_network_are_dropped() {
    let world = World::new();
    let nodes = [world.node(1), world.node(2)];
    let [receiver, sender] = [10, 11].map(|n| {
        let (node, id) = (&nodes[usize::from(n) - 10], format!("t{n}"));
        node.host().create_overlay(overlay("user", 4097)).unwrap();
        let netns = node.sandbox(&id);
        on_overlay(node, &id, task(n));
        netns.run(|| UdpSocket::bind("0.0.0.0:9")).unwrap().unwrap()
    });
    let set_peer = |node: &Node, address, vtep| {
        let update = Update {
            set_peers: vec![peer(address, vtep, false)],
            ..Update::default()
        };
        node.host().apply("user", update).unwrap();
    };
    let mut buffer = [0; 8];
    set_peer(&nodes[1], task(10), machine_address(1));
    receiver.set_read_timeout(Some(SILENCE)).unwrap();
    sender.send_to(b"stranger", (task(10), 9)).unwrap();
    assert!(receiver.recv(&mut buffer).is_err());

    set_peer(&nodes[0], task(11), machine_address(2));
    receiver.set_read_timeout(Some(WAIT)).unwrap();
    sender.send_to(b"a node's", (task(10), 9)).unwrap();
    receiver.recv(&mut buffer).unwrap();
    assert_eq!(&buffer, b"a node's");
}

/// What a bridge has learned of an address must not outlive the address's move.
#[test]
fn an_address_that_moves_is_reached_at_once() {
    let world = World::new();
    let nodes = [world.node(1), world.node(2)];
    for node in &nodes {
        node.host().create_overlay(overlay("user", 4097)).unwrap();
    }
    let caller = nodes[0].sandbox("caller");
    on_overlay(&nodes[0], "caller", task(2));
    for round in 0..4 {
        let home = (round + 1) % 2;
        let id = format!("at{round}");
        let netns = nodes[home].sandbox(&id);
        on_overlay(&nodes[home], &id, task(10));
        serve_tcp(&netns, 80, &id);
        for node in &nodes {
            let update = Update {
                set_peers: vec![
                    peer(task(2), machine_address(1), false),
                    peer(task(10), nodes[home].address, false),
                ],
                ..Update::default()
            };
            node.host().apply("user", update).unwrap();
        }
        let answer = ask(&caller, task(10), 80);
        assert_eq!(answer.unwrap(), format!("{id} 10.20.0.2"));
        nodes[home].host().disconnect(&id, "user").unwrap();
        let update = || Update {
            remove_peers: vec![task(10)],
            ..Update::default()
        };
        for node in &nodes {
            node.host().apply("user", update()).unwrap();
        }
    }
}

/// This node's part of the ingress network, and its bridge to the outside.
pub fn join_ingress(node: &Node, n: u8) {
    create_ingress_network(node, n);
    node.host().create_bridge(bridge("gwbridge", 1)).unwrap();
}

/// The node gets the address `ingress(n)`.
pub fn create_ingress_network(node: &Node, n: u8) {
    let mut spec = overlay("ingress", 4096);
    spec.subnet = "10.30.0.0/24".parse().unwrap();
    spec.ingress = true;
    spec.node_address = Some(ingress(n));
    node.host().create_overlay(spec).unwrap();
}

/// Long before the managers mark a node as down, new connections avoid it.
#[test]
fn a_node_that_does_not_answer_gets_no_new_connections() {
    let world = World::new();
    let client = world.machine(9);
    let nodes = [world.node(1), world.node(2), world.node(3)];
    let node_peers = |but: u8| {
        (1..=3)
            .filter(move |n| *n != but)
            .map(|n| peer(ingress(n), machine_address(n), true))
    };
    let mut servers = Vec::new();
    for (node, n) in nodes.iter().zip(1..) {
        join_ingress(node, n);
        node.host().create_overlay(overlay("user", 4097)).unwrap();
        let id = format!("t{n}");
        let netns = task_on(node, &id, n + 1);
        on_overlay(node, &id, task(n));
        node.host()
            .connect(endpoint(&id, "ingress", "eth1", ingress(10 + n)))
            .unwrap();
        serve_tcp(&netns, 80, &id);
        servers.push(netns);
    }
    for (node, n) in nodes.iter().zip(1..) {
        let tasks = |of: fn(u8) -> Ipv4Addr, offset| {
            (1..=3).map(move |n| peer(of(n + offset), machine_address(n), false))
        };
        let port = IngressPort {
            address6: None,
            ipv6_backends: false,
            ipv6: false,
            published: 8080,
            target: 80,
            protocol: Protocol::Tcp,
            address: None,
        };
        let published = Update {
            set: vec![balancer(None, &[11, 12, 13].map(ingress), vec![port])],
            set_peers: node_peers(n).chain(tasks(ingress, 10)).collect(),
            ..Update::default()
        };
        node.host().apply("ingress", published).unwrap();
        let internal = Update {
            set: vec![balancer(Some(VIP), &[1, 2, 3].map(task), vec![])],
            set_peers: tasks(task, 0).collect(),
            ..Update::default()
        };
        node.host().apply("user", internal).unwrap();
    }
    let answers = || {
        let inside = (0..30).map(|_| ask(&servers[0], VIP, 80).unwrap()[..2].to_string());
        let outside = (0..30).map(|_| ask(&client, machine_address(1), 8080).unwrap()[..2].to_string());
        [inside.collect::<BTreeSet<_>>(), outside.collect()]
    };
    let all = ["t1", "t2", "t3"].map(String::from);
    let wait_for = |wanted: &[String]| {
        let begun = Instant::now();
        let wanted = [
            BTreeSet::from_iter(wanted.iter().cloned()),
            BTreeSet::from_iter(wanted.iter().cloned()),
        ];
        while answers() != wanted {
            assert!(begun.elapsed() < WAIT, "{:?}", answers());
        }
    };
    // They have been seen.
    std::thread::sleep(Duration::from_secs(2));
    wait_for(&all);
    let mut open = loop {
        let mut stream = connect(&servers[0], VIP, 80).unwrap();
        if ask_on(&mut stream).unwrap().starts_with("t2") {
            break stream;
        }
    };

    // Requests that begin now are late, and none fails: the first packet is sent again, to another backend.
    world.set_connected(2, false);
    wait_for(&[all[0].clone(), all[2].clone()]);
    // Without any node that answers, its own backend remains to the third.
    world.set_connected(3, false);
    wait_for(&all[..1]);
    world.set_connected(2, true);
    world.set_connected(3, true);
    wait_for(&all);
    assert!(
        ask_on(&mut open).unwrap().starts_with("t2"),
        "what was open goes on"
    );

    // Once the managers have given up the node, clients that wait for its answers get an error.
    world.set_connected(2, false);
    let waiting = std::thread::spawn(move || open.read(&mut [0]).unwrap_err().kind());
    let lost = Update {
        set: vec![balancer(Some(VIP), &[1, 3].map(task), vec![])],
        remove_peers: vec![task(2)],
        ..Update::default()
    };
    nodes[0].host().apply("user", lost).unwrap();
    assert_eq!(waiting.join().unwrap(), ErrorKind::ConnectionAborted);
}

#[test]
fn any_node_answers_and_the_client_keeps_its_address() {
    let world = World::new();
    let client = world.machine(9);
    let nodes = [world.node(1), world.node(2), world.node(3)];
    for (n, node) in nodes.iter().enumerate() {
        join_ingress(node, n as u8 + 1);
    }
    let mut tasks = Vec::new();
    for (n, node) in [(10, 0), (11, 1)] {
        let id = format!("t{n}");
        let netns = task_on(&nodes[node], &id, n);
        nodes[node]
            .host()
            .connect(endpoint(&id, "ingress", "eth0", ingress(n)))
            .unwrap();
        serve_tcp(&netns, 80, &id);
        serve_udp(&netns, 80, &id);
        serve_echo(&netns, 90);
        tasks.push(netns);
    }
    let port = |published, protocol| IngressPort {
        address6: None,
        ipv6_backends: false,
        ipv6: false,
        address: None,
        published,
        target: if published == 8090 { 90 } else { 80 },
        protocol,
    };
    let ports = vec![
        port(8080, Protocol::Tcp),
        port(8081, Protocol::Udp),
        port(8090, Protocol::Tcp),
    ];
    let mut peers: Vec<_> = (1..=3)
        .map(|n| peer(ingress(n), machine_address(n), true))
        .collect();
    peers.extend([(10, 1), (11, 2)].map(|(n, at)| peer(ingress(n), machine_address(at), false)));
    let say = |backends: &[Ipv4Addr]| {
        for (n, node) in nodes.iter().enumerate() {
            let others = peers
                .iter()
                .filter(|p| !p.node || p.address != ingress(n as u8 + 1))
                .cloned();
            let update = Update {
                full: true,
                set: vec![balancer(None, backends, ports.clone())],
                set_peers: others.collect(),
                ..Update::default()
            };
            node.host().apply("ingress", update).unwrap();
        }
    };
    say(&[ingress(10), ingress(11)]);

    for n in 1..=3 {
        let mut seen = BTreeSet::new();
        for _ in 0..30 {
            seen.insert(ask(&client, machine_address(n), 8080).unwrap());
        }
        let wanted = ["t10 192.168.77.9", "t11 192.168.77.9"].map(String::from);
        assert_eq!(seen, BTreeSet::from(wanted), "through node {n}");
        assert!(
            ask_udp(&client, machine_address(n), 8081)
                .unwrap()
                .ends_with(" 192.168.77.9"),
            "datagrams"
        );
    }
    for n in 1..=3 {
        echo_bulk(&client, machine_address(n), 8090, 4 << 20).expect("large transfers both ways");
    }
    for node in &nodes {
        for _ in 0..6 {
            let own = ask(&node.netns, node.address, 8080).unwrap();
            assert!(
                own.ends_with(&format!(" {}", node.address)),
                "from the node itself: {own}"
            );
            ask(&node.netns, Ipv4Addr::LOCALHOST, 8080).unwrap();
            ask_udp(&node.netns, Ipv4Addr::LOCALHOST, 8081).unwrap();
            ask_udp(&node.netns, node.address, 8081).unwrap();
            for other in &nodes {
                ask(&node.netns, other.address, 8080).unwrap();
            }
        }
    }
    for (n, netns) in tasks.iter().enumerate() {
        for _ in 0..6 {
            ask(netns, nodes[n].address, 8080).unwrap();
            ask(netns, nodes[2].address, 8080).unwrap();
        }
    }
    serve_tcp(&client, 7000, "outside");
    let out = ask(&tasks[0], machine_address(9), 7000).unwrap();
    assert_eq!(
        out, "outside 192.168.77.1",
        "a task's own connections go out by its node"
    );

    // A client may use one port for connections through several nodes, also to the same task.
    for port in 20_000..20_010 {
        let mut open: Vec<_> = (1..=3)
            .map(|n| connect_from(&client, port, machine_address(n), 8080))
            .collect();
        for stream in open.iter_mut().rev() {
            assert!(ask_on(stream).unwrap().ends_with(" 192.168.77.9"));
        }
    }

    // Drain through a node without a replica.
    let mut open = loop {
        let mut stream = connect(&client, machine_address(3), 8080).unwrap();
        if ask_on(&mut stream).unwrap().starts_with("t10") {
            break stream;
        }
    };
    say(&[ingress(11)]);
    for _ in 0..20 {
        assert!(ask(&client, machine_address(3), 8080).unwrap().starts_with("t11"));
    }
    assert!(ask_on(&mut open).unwrap().starts_with("t10"));
    say(&[]);
    let refused = connect(&client, machine_address(3), 8080).unwrap_err();
    assert_eq!(refused.kind(), std::io::ErrorKind::ConnectionRefused);

    for node in &nodes {
        node.host().purge().unwrap();
        let links = Links::open(&node.netns).unwrap().list().unwrap();
        let names: BTreeSet<_> = links.iter().map(|l| l.name.as_str()).collect();
        assert_eq!(names, BTreeSet::from(["lo", "uplink"]), "nothing is left");
    }
}

#[test]
fn nodes_may_be_on_different_subnets() {
    let world = World::new();
    let router = world.machine(9);
    shell(
        &router,
        "cd /proc/sys/net/ipv4; echo 1 > ip_forward; echo 0 | tee conf/*/send_redirects",
    );
    let (outer, inner) = (|n| Ipv4Addr::new(10, 30, n, 2), |n| Ipv4Addr::new(10, 20, 0, n));
    let [(_first, client), (_second, server)] = [(1, 2), (2, 1)].map(|(n, other)| {
        let node = world.node(n);
        shell(&router, &format!("ip addr add 10.30.{n}.1/24 dev uplink"));
        shell(
            &node.netns,
            &format!("ip addr add 10.30.{n}.2/24 dev uplink; ip route add 10.30.0.0/16 via 10.30.{n}.1"),
        );
        node.host().set_data_path(outer(n), 0, None).unwrap();
        node.host().create_overlay(overlay("far", 4097)).unwrap();
        let update = Update {
            set_peers: vec![peer(inner(other), outer(other), false)],
            ..Update::default()
        };
        node.host().apply("far", update).unwrap();
        let netns = node.sandbox("task");
        node.host()
            .connect(endpoint("task", "far", "", inner(n)))
            .unwrap();
        (node, netns)
    });
    serve_echo(&server, 7);
    echo_bulk(&client, inner(2), 7, 1 << 20).unwrap();
}
