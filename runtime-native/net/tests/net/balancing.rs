//! How the backend of a connection is chosen, for published ports and virtual addresses alike.

use crate::common::*;
use crate::overlay::{ingress, join_ingress, task_on};
use creel_net::netns::Netns;
use creel_net::{
    Backend, BackendGroup, Balancer, IngressPort, Ipv6Gateway, Method, OverlaySpec, Pool, Protocol, Update,
};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, Ipv6Addr, UdpSocket};
use std::time::Instant;

/// Even tasks run on the first node, and odd ones on the second.
const TASKS: [u8; 5] = [10, 11, 12, 13, 14];
const PORTS: [u16; 2] = [80, 81];

fn user(n: u8) -> Ipv4Addr {
    Ipv4Addr::new(10, 20, 0, n)
}

fn user6(n: u8) -> Ipv6Addr {
    Ipv6Addr::new(0xfd20, 0, 0, 0, 0, 0, 0, n.into())
}

/// Two nodes with the tasks, which answer with `TASK:PORT`.
struct Cluster {
    nodes: [Node; 2],
    tasks: BTreeMap<u8, Netns>,
    /// A container on the first node, and a machine outside.
    inside: Netns,
    outside: Netns,
    _world: World,
}

impl Cluster {
    fn new() -> Self {
        let world = World::new();
        let nodes = [world.node(1), world.node(2)];
        for (n, node) in (1..).zip(&nodes) {
            join_ingress(node, n);
            let ipv6 = Some(Ipv6Gateway {
                gateway: user6(1),
                prefix: 64,
            });
            node.host()
                .create_overlay(OverlaySpec {
                    ipv6,
                    ..overlay("user", 4097)
                })
                .unwrap();
        }
        let start = |n: u8| {
            let (id, node) = (format!("t{n}"), &nodes[usize::from(n % 2)]);
            let netns = task_on(node, &id, n);
            for (network, name, address) in [("user", "eth0", user(n)), ("ingress", "eth1", ingress(n))] {
                let mut wanted = endpoint(&id, network, name, address);
                wanted.address6 = (network == "user").then(|| user6(n));
                node.host().connect(wanted).unwrap();
            }
            for port in PORTS {
                serve_tcp(&netns, port, &format!("{n}:{port}"));
                serve_udp(&netns, port, &format!("{n}:{port}"));
            }
            (n, netns)
        };
        let (tasks, inside) = (TASKS.map(start).into(), start(20).1);
        for (home, node) in (0..).zip(&nodes) {
            let other = machine_address(2 - home);
            let elsewhere = || TASKS.into_iter().chain([20]).filter(move |n| n % 2 != home);
            let on_ingress = elsewhere().map(|n| peer(ingress(n), other, false));
            for (network, set_peers) in [
                ("user", elsewhere().map(|n| peer(user(n), other, false)).collect()),
                (
                    "ingress",
                    on_ingress.chain([peer(ingress(2 - home), other, true)]).collect(),
                ),
            ] {
                let update = Update {
                    set_peers,
                    ..Update::default()
                };
                node.host().apply(network, update).unwrap();
            }
        }
        Self {
            nodes,
            tasks,
            inside,
            outside: world.machine(9),
            _world: world,
        }
    }

    fn set(&self, network: &str, balancer: Balancer) {
        for node in &self.nodes {
            set_on(node, network, balancer.clone());
        }
    }

    /// A service with the virtual address `n`, which publishes that port for TCP and UDP.
    fn serve(&self, n: u8, tasks: &[u8], method: Method) {
        for node in &self.nodes {
            serve_on(node, n, tasks, method);
        }
    }

    /// The ways to that service from the first node.
    fn ways(&self, n: u8) -> [(&Netns, Ipv4Addr, u16); 2] {
        [
            (&self.inside, user(n), 80),
            (&self.outside, machine_address(1), n.into()),
        ]
    }
}

fn set_on(node: &Node, network: &str, balancer: Balancer) {
    let update = Update {
        set: vec![balancer],
        ..Update::default()
    };
    node.host().apply(network, update).unwrap();
}

fn serve_on(node: &Node, n: u8, tasks: &[u8], method: Method) {
    let ports = [Protocol::Tcp, Protocol::Udp].map(|protocol| port(n.into(), 80, protocol));
    set_on(
        node,
        "user",
        Balancer {
            method,
            ..virtual_address(n, tasks)
        },
    );
    set_on(
        node,
        "ingress",
        Balancer {
            method,
            id: n.to_string(),
            ..published(ports.to_vec(), tasks)
        },
    );
}

/// Tasks 10 to 13 are replicas 1 to 4; task 14 is replica 5, or replaces task 10 if that is absent.
fn backends(address: fn(u8) -> Ipv4Addr, tasks: &[u8]) -> Vec<Backend> {
    let backend = |&n: &u8| Backend {
        address: address(n),
        names: vec![],
        replica: Some(if n == 14 && !tasks.contains(&10) { 1 } else { n - 9 }.to_string()),
    };
    tasks.iter().map(backend).collect()
}

fn virtual_address(n: u8, tasks: &[u8]) -> Balancer {
    Balancer {
        id: n.to_string(),
        vip: Some(user(n)),
        backends: backends(user, tasks),
        ..Balancer::default()
    }
}

fn published(ports: Vec<IngressPort>, tasks: &[u8]) -> Balancer {
    Balancer {
        id: "web".into(),
        backends: backends(ingress, tasks),
        ports,
        ..Balancer::default()
    }
}

fn port(published: u16, target: u16, protocol: Protocol) -> IngressPort {
    IngressPort {
        address6: None,
        ipv6_backends: false,
        published,
        target,
        protocol,
        address: None,
        ipv6: false,
    }
}

fn group(address: fn(u8) -> Ipv4Addr, tasks: &[u8], target_ports: Vec<u16>) -> BackendGroup {
    BackendGroup {
        backends: backends(address, tasks),
        target_ports,
    }
}

fn tag(answer: &str) -> String {
    answer.split(' ').next().unwrap().to_owned()
}

/// Who answers so many connections, sorted.
fn answers(count: usize, (client, address, port): (&Netns, Ipv4Addr, u16)) -> String {
    let mut all: Vec<_> = (0..count)
        .map(|_| tag(&ask(client, address, port).unwrap()))
        .collect();
    all.sort();
    all.join(" ")
}

fn exchange(socket: &UdpSocket) -> String {
    let mut answer = [0; 64];
    socket.set_read_timeout(Some(WAIT)).unwrap();
    socket.send(b"?").unwrap();
    let length = socket.recv(&mut answer).unwrap();
    tag(&String::from_utf8_lossy(&answer[..length]))
}

/// Asks again each second: the delayed flush of a backend that had left may delete a flow between a question and its answer.
fn first_answer(socket: &UdpSocket) -> String {
    let mut answer = [0; 64];
    let second = std::time::Duration::from_secs(1);
    socket.set_read_timeout(Some(second)).unwrap();
    let mut attempts = (0..WAIT.as_secs()).map(|_| socket.send(b"?").and_then(|_| socket.recv(&mut answer)));
    let length = attempts.find_map(Result::ok).expect("an answer");
    tag(&String::from_utf8_lossy(&answer[..length]))
}

fn flow(client: &Netns, from: Ipv4Addr, address: Ipv4Addr, port: u16) -> UdpSocket {
    let socket = client.run(|| UdpSocket::bind((from, 0))).unwrap().unwrap();
    socket.connect((address, port)).unwrap();
    socket
}

#[test]
fn round_robin_is_independent_per_service_and_port() {
    let cluster = Cluster::new();
    cluster.serve(100, &[10, 11], Method::RoundRobin);
    cluster.serve(101, &[12, 13], Method::RoundRobin);
    let ports = PORTS.map(|target| port(8000 + target, target, Protocol::Tcp));
    cluster.set("ingress", published(ports.to_vec(), &[10, 11]));
    let by_port = [8080, 8081].map(|port| (&cluster.outside, machine_address(1), port));
    let ([inside, outside], [inside2, outside2]) = (cluster.ways(100), cluster.ways(101));
    for (ways, expected) in [
        ([inside, inside2], "10:80 11:80 12:80 13:80"),
        ([outside, outside2], "10:80 11:80 12:80 13:80"),
        (by_port, "10:80 10:81 11:80 11:81"),
    ] {
        for _ in 0..5 {
            let mut seen = [0, 1, 0, 1].map(|n| answers(1, ways[n]));
            seen.sort();
            assert_eq!(seen.join(" "), expected);
        }
    }
    cluster.serve(100, &[10, 11, 12], Method::RoundRobin);
    for way in [inside, outside, (&cluster.tasks[&10], user(100), 80)].repeat(5) {
        assert_eq!(answers(3, way), "10:80 11:80 12:80");
    }
}

#[test]
fn each_port_has_its_own_backends_and_targets() {
    let mut cluster = Cluster::new();
    let on_vip = |tcp_ports: Vec<u16>, tasks| Pool {
        tcp_ports,
        groups: vec![group(user, tasks, vec![])],
        ..Pool::default()
    };
    let pools = vec![on_vip(vec![81], &[12]), on_vip(vec![], &[10, 11, 13])];
    cluster.set(
        "user",
        Balancer {
            pools,
            ..virtual_address(100, &[10])
        },
    );
    let ports = vec![
        port(8080, 81, Protocol::Tcp),
        port(8081, 81, Protocol::Tcp),
        port(8080, 81, Protocol::Udp),
    ];
    let versions = Pool {
        published: vec![0, 2],
        groups: vec![
            group(ingress, &[10, 11], vec![80, 80]),
            group(ingress, &[12], vec![81, 81]),
        ],
        ..Pool::default()
    };
    cluster.set(
        "ingress",
        Balancer {
            pools: vec![versions],
            ..published(ports.clone(), &[12])
        },
    );
    for _ in 0..2 {
        let (inside, outside, node) = (&cluster.inside, &cluster.outside, machine_address(1));
        assert_eq!(answers(3, (inside, user(100), 80)), "10:80 11:80 13:80");
        assert_eq!(answers(2, (inside, user(100), 81)), "12:81 12:81");
        assert_eq!(answers(1, (&cluster.tasks[&12], user(100), 81)), "12:81");
        assert_eq!(answers(3, (outside, node, 8080)), "10:80 11:80 12:81");
        assert_eq!(answers(2, (outside, node, 8081)), "12:81 12:81");
        let udp = [0; 3].map(|_| tag(&ask_udp(outside, node, 8080).unwrap()));
        assert_eq!(
            BTreeSet::from(udp),
            ["10:80", "11:80", "12:81"].map(String::from).into()
        );
        cluster.nodes[0].host = None;
        cluster.nodes[0].open();
    }

    cluster.set("user", virtual_address(100, &[10]));
    cluster.set("ingress", published(ports, &[13]));
    assert_eq!(answers(2, (&cluster.inside, user(100), 81)), "10:81 10:81");
    assert_eq!(
        answers(2, (&cluster.outside, machine_address(1), 8080)),
        "13:81 13:81"
    );
    let remove = Update {
        remove: vec!["web".into()],
        ..Update::default()
    };
    cluster.nodes[0].host().apply("ingress", remove).unwrap();
    let rules = shell(&cluster.nodes[0].netns, "nft list table ip creel");
    assert!(!rules.contains("8080"), "{rules}");
}

#[test]
fn a_range_of_ports_shares_its_backends() {
    const COUNT: u16 = 2000;
    let cluster = Cluster::new();
    let node = &cluster.nodes[0];
    let ports: Vec<_> = (0..COUNT)
        .map(|n| port(10_000 + n, 80 + n, Protocol::Tcp))
        .collect();
    let size = || {
        shell(&node.netns, "nft list table ip creel")
            .matches(" : 10.30.0.1")
            .count()
    };
    let before = size();
    for (method, tasks) in [
        (Method::Sticky, &[11][..]),
        (Method::RoundRobin, &[10, 11, 12]),
        (Method::RoundRobin, &[10, 11]),
    ] {
        let start = Instant::now();
        set_on(
            node,
            "ingress",
            Balancer {
                method,
                ..published(ports.clone(), tasks)
            },
        );
        println!("{method:?}, {} backends: {:?}", tasks.len(), start.elapsed());
        let slots = if method == Method::Sticky {
            1024
        } else {
            tasks.len()
        };
        assert_eq!(size(), before + slots);
    }
    assert_eq!(
        answers(2, (&cluster.outside, node.address, 10_001)),
        "10:81 11:81"
    );

    // A new version has moved the whole range.
    let from = |first: u16| (first..first + COUNT).collect();
    let versions = Pool {
        published: (0..COUNT.into()).collect(),
        groups: vec![group(ingress, &[10], from(79)), group(ingress, &[11], from(80))],
        ..Pool::default()
    };
    set_on(
        node,
        "ingress",
        Balancer {
            pools: vec![versions],
            ..published(ports, &[11])
        },
    );
    assert_eq!(
        answers(2, (&cluster.outside, node.address, 10_001)),
        "10:80 11:81"
    );
    assert_eq!(size(), before + 2);
}

#[test]
fn a_sticky_client_reaches_one_backend_through_every_node() {
    let cluster = Cluster::new();
    let clients: Vec<_> = (100..220).map(machine_address).collect();
    let commands: String = clients
        .iter()
        .map(|a| format!("address add {a}/24 dev uplink\n"))
        .collect();
    shell(&cluster.outside, &format!("echo '{commands}' | ip -batch -"));
    let mapping = || {
        let through = |node| -> Vec<_> {
            let ask = |client: &Ipv4Addr| {
                first_answer(&flow(&cluster.outside, *client, machine_address(node), 100))
            };
            clients.iter().map(ask).collect()
        };
        let first = through(1);
        assert_eq!(first, through(2));
        first
    };
    // The nodes have different histories.
    serve_on(&cluster.nodes[0], 100, &[13, 14], Method::RoundRobin);
    serve_on(&cluster.nodes[1], 100, &[12], Method::Sticky);
    serve_on(&cluster.nodes[0], 100, &[10, 11, 12, 13], Method::Sticky);
    serve_on(&cluster.nodes[1], 100, &[13, 12, 11, 10], Method::Sticky);
    let four = mapping();
    assert_eq!(BTreeSet::from_iter(&four).len(), 4);
    for way in cluster.ways(100) {
        assert_eq!(BTreeSet::from_iter(answers(6, way).split(' ')).len(), 1);
    }

    cluster.serve(100, &TASKS, Method::Sticky);
    let five = mapping();
    let moved: Vec<_> = five.iter().zip(&four).filter(|(now, was)| now != was).collect();
    assert!(moved.iter().all(|(now, _)| *now == "14:80"));
    assert!((1..=clients.len() / 3).contains(&moved.len()), "{}", moved.len());

    cluster.serve(100, &[11, 12, 13, 14], Method::Sticky);
    let inherited: Vec<_> = four.iter().map(|was| was.replace("10:", "14:")).collect();
    assert_eq!(mapping(), inherited);
}

#[test]
fn local_backends_are_preferred() {
    let cluster = Cluster::new();
    for (tasks, expected) in [
        (&[10, 11, 12][..], "10:80 12:80"),
        (&[11, 13], "11:80 13:80"),
        (&[11, 12], "12:80 12:80"),
    ] {
        cluster.serve(100, tasks, Method::Local);
        for way in cluster.ways(100) {
            assert_eq!(answers(2, way), expected);
        }
    }
    assert_eq!(
        answers(2, (&cluster.outside, machine_address(2), 100)),
        "11:80 11:80"
    );
    assert_eq!(answers(2, (&cluster.tasks[&11], user(100), 80)), "11:80 11:80");
}

#[test]
fn udp_flows_have_moved_when_the_update_returns() {
    let cluster = Cluster::new();
    let flows = cluster
        .ways(100)
        .map(|(client, to, port)| flow(client, Ipv4Addr::UNSPECIFIED, to, port));
    for (tasks, expected) in [
        (&[10][..], "10:80"),
        (&[10, 11], "10:80"),
        (&[11], "11:80"),
        (&[12], "12:80"),
        (&[13], "13:80"),
    ] {
        serve_on(&cluster.nodes[0], 100, tasks, Method::RoundRobin);
        for flow in &flows {
            assert_eq!(exchange(flow), expected);
        }
    }
    let retargeted = published(vec![port(100, 81, Protocol::Udp)], &[13]);
    set_on(
        &cluster.nodes[0],
        "ingress",
        Balancer {
            id: "100".into(),
            ..retargeted
        },
    );
    assert_eq!(exchange(&flows[1]), "13:81");
}

#[test]
fn virtual_addresses_of_ipv6_use_the_same_methods() {
    let cluster = Cluster::new();
    let bind = |netns: &Netns, port| {
        netns
            .run(|| UdpSocket::bind((Ipv6Addr::UNSPECIFIED, port)))
            .unwrap()
            .unwrap()
    };
    for (&n, netns) in &cluster.tasks {
        let socket = bind(netns, 90);
        std::thread::spawn(move || {
            while let Ok((_, client)) = socket.recv_from(&mut [0]) {
                socket.send_to(n.to_string().as_bytes(), client).unwrap();
            }
        });
    }
    for (method, count) in [(Method::RoundRobin, 3), (Method::Local, 2), (Method::Sticky, 1)] {
        cluster.serve(100, &[10, 11, 12], method);
        let flows = [0; 6].map(|_| bind(&cluster.inside, 0));
        let ask = |flow: &UdpSocket| {
            flow.connect((user6(100), 90)).unwrap();
            exchange(flow)
        };
        assert_eq!(
            BTreeSet::from_iter(flows.iter().map(ask)).len(),
            count,
            "{method:?}"
        );
    }
}

#[test]
fn nodes_start_at_different_backends_after_every_change() {
    let world = World::new();
    // Their addresses leave the same remainder by two, three and four.
    let nodes = [12, 24, 36].map(|n| world.node(n));
    let clients = [0, 1, 2].map(|n| {
        let (node, id) = (&nodes[usize::from(n)], format!("client{n}"));
        node.host().create_overlay(overlay("user", 4097)).unwrap();
        let netns = node.sandbox(&id);
        let attached = endpoint(&id, "user", "eth0", user(20 + n));
        node.host().connect(attached).unwrap();
        netns
    });
    for n in TASKS {
        let id = format!("t{n}");
        let netns = nodes[0].sandbox(&id);
        let attached = endpoint(&id, "user", "eth0", user(n));
        nodes[0].host().connect(attached).unwrap();
        serve_tcp(&netns, 80, &id);
    }
    let assert_all_differ = |when: &str| {
        let first = |client| tag(&ask(client, user(100), 80).unwrap());
        let reached = clients.each_ref().map(first);
        assert_eq!(BTreeSet::from_iter(&reached).len(), 3, "{when}: {reached:?}");
    };
    // The service grows before the nodes know of each other.
    for count in 1..=3 {
        for node in &nodes {
            set_on(node, "user", virtual_address(100, &TASKS[..count]));
        }
    }
    for node in &nodes {
        let tasks = TASKS.map(|n| peer(user(n), nodes[0].address, false));
        let clients = (20..).zip(&nodes).map(|(n, at)| peer(user(n), at.address, false));
        let update = Update {
            set_peers: clients.chain(tasks).collect(),
            ..Update::default()
        };
        node.host().apply("user", update).unwrap();
    }
    assert_all_differ("at first");
    for tasks in [&[10, 11, 12, 13][..], &[11, 12, 13], &[11, 13, 14], &TASKS] {
        ask(&clients[0], user(100), 80).unwrap();
        for node in &nodes {
            set_on(node, "user", virtual_address(100, tasks));
        }
        assert_all_differ(&format!("{tasks:?}"));
    }
}
