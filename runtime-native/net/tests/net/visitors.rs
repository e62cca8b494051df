//! What a server sees of clients that reach its published port by IPv6, and its replies beside a VPN.

use crate::common::*;
use crate::ipv6::add_outer_address;
use crate::overlay::{balancer, ingress, join_ingress};
use creel_net::netns::Netns;
use creel_net::{Balancer, IngressPort, Ipv6Gateway, Protocol, PublishedPort, Subnet, Update};
use std::io::{self, Read, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::time::{Duration, Instant};

/// The first is served on IPv4 and IPv6, the second on IPv4 only. They are published in the mesh and on the task's node.
const BOTH: u16 = 80;
const FOUR: u16 = 81;
const MESH: u16 = 8000;
const HOST: u16 = 9000;
const PROTOCOLS: [Protocol; 2] = [Protocol::Tcp, Protocol::Udp];
/// More than one packet.
const PADDING: usize = 3000;

fn outer(n: u16) -> Ipv6Addr {
    Ipv6Addr::new(0xfd77, 0, 0, 0, 0, 0, 0, n)
}

/// Two nodes, and two visitors.
struct Cluster {
    nodes: [Node; 2],
    visitors: [Netns; 2],
    _world: World,
}

impl Cluster {
    fn new() -> Self {
        let world = World::new();
        let (nodes, visitors) = ([1, 2].map(|n| world.node(n)), [8, 9].map(|n| world.machine(n)));
        for (node, n) in nodes.iter().zip(1..) {
            add_outer_address(&node.netns, outer(n.into()));
            join_ingress(node, n);
        }
        for (visitor, n) in visitors.iter().zip(8..) {
            add_outer_address(visitor, outer(n));
        }
        let mut spec = overlay("six", 4097);
        let gateway = "fd20::1".parse().unwrap();
        spec.ipv6 = Some(Ipv6Gateway { gateway, prefix: 64 });
        nodes[1].host().create_overlay(spec).unwrap();
        Self {
            nodes,
            visitors,
            _world: world,
        }
    }

    /// Starts a task on the second node. Only number 10 has ports of that node.
    fn task(&self, n: u8, has_ipv6: bool) -> Netns {
        let (id, host) = (format!("t{n}"), self.nodes[1].host());
        let netns = self.nodes[1].sandbox(&id);
        host.connect(endpoint(&id, "ingress", "", ingress(n))).unwrap();
        if has_ipv6 {
            let mut six = endpoint(&id, "six", "", Ipv4Addr::new(10, 20, 0, n));
            six.address6 = Some(Ipv6Addr::new(0xfd20, 0, 0, 0, 0, 0, 0, n.into()));
            host.connect(six).unwrap();
        }
        let mut out = endpoint(&id, "gwbridge", "", Ipv4Addr::new(172, 30, 1, n));
        for (target, protocol) in targets().filter(|_| n == 10) {
            let port = publish(HOST + target, target, protocol);
            out.published.push(PublishedPort { ipv6: true, ..port });
        }
        host.connect(out).unwrap();
        serve(&netns, (Ipv6Addr::UNSPECIFIED, BOTH).into(), n);
        serve(&netns, (Ipv4Addr::UNSPECIFIED, FOUR).into(), n);
        netns
    }

    fn publish(&self, backend: u8, ipv6_backends: bool) {
        let port = |(target, protocol)| IngressPort {
            address6: None,
            published: MESH + target,
            target,
            protocol,
            address: None,
            ipv6: true,
            ipv6_backends,
        };
        for (node, other) in self.nodes.iter().zip([2, 1]) {
            let tasks = [10, 11].map(|n| peer(ingress(n), machine_address(2), false));
            let update = Update {
                set: vec![balancer(None, &[ingress(backend)], targets().map(port).collect())],
                set_peers: [&tasks[..], &[peer(ingress(other), machine_address(other), true)]].concat(),
                ..Update::default()
            };
            node.host().apply("ingress", update).unwrap();
        }
    }

    /// The source that the server sees of a visitor, which is the same by every node, mode and protocol.
    fn seen(&self, visitor: usize, target: u16) -> IpAddr {
        let doors = [(1, MESH), (2, MESH), (2, HOST)].map(|(n, base)| (outer(n), base + target).into());
        let all = PROTOCOLS.map(|protocol| doors.map(|door| seen(&self.visitors[visitor], protocol, door)));
        assert!(
            all.as_flattened().iter().all(|each| *each == all[0][0]),
            "{all:?}"
        );
        all[0][0]
    }

    fn assert_input_chain_decides(&self) {
        for (node, n) in self.nodes.iter().zip(1..) {
            // As ufw does it.
            shell(
                &node.netns,
                "ip6tables-nft -P INPUT DROP; ip6tables-nft -P FORWARD DROP
                 for rule in '-i lo' '-p icmpv6' '-m conntrack --ctstate ESTABLISHED,RELATED' \
                   '-s fd77::8 -p tcp' '-s fd77::8 -p udp'; do ip6tables-nft -A INPUT $rule -j ACCEPT; done",
            );
            let door = (outer(n), if n == 1 { MESH } else { HOST } + BOTH).into();
            assert!(is_silent(&self.visitors[1], door));
        }
    }
}

fn targets() -> impl Iterator<Item = (u16, Protocol)> {
    [BOTH, FOUR]
        .into_iter()
        .flat_map(|port| PROTOCOLS.map(|protocol| (port, protocol)))
}

/// Answers TCP and UDP with the task's number and the client's address.
fn serve(netns: &Netns, at: SocketAddr, n: u8) {
    let answer = move |client: SocketAddr| format!("{n} {:PADDING$}", client.ip().to_canonical().to_string());
    let bound = netns.run(|| (TcpListener::bind(at).unwrap(), UdpSocket::bind(at).unwrap()));
    let (listener, socket) = bound.unwrap();
    std::thread::spawn(move || {
        while let Ok((mut stream, client)) = listener.accept() {
            let _ = stream.write_all(answer(client).as_bytes());
        }
    });
    std::thread::spawn(move || {
        while let Ok((_, client)) = socket.recv_from(&mut [0; 8]) {
            let _ = socket.send_to(answer(client).as_bytes(), client);
        }
    });
}

fn udp_client(to: SocketAddr, wait: Duration) -> UdpSocket {
    let socket = UdpSocket::bind("[::]:0").unwrap();
    socket.set_read_timeout(Some(wait)).unwrap();
    socket.connect(to).unwrap();
    socket
}

fn exchange(socket: &UdpSocket) -> io::Result<String> {
    let mut bytes = [0; 2 * PADDING];
    socket.send(b"?")?;
    let length = socket.recv(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes[..length]).into_owned())
}

fn seen(netns: &Netns, protocol: Protocol, to: SocketAddr) -> IpAddr {
    answer(netns, protocol, to)
        .split_once(' ')
        .unwrap()
        .1
        .parse()
        .unwrap()
}

fn answer(netns: &Netns, protocol: Protocol, to: SocketAddr) -> String {
    let ask = || match protocol {
        Protocol::Udp => exchange(&udp_client(to, WAIT)),
        _ => {
            let (mut stream, mut text) = (TcpStream::connect_timeout(&to, WAIT)?, String::new());
            stream.set_read_timeout(Some(WAIT))?;
            stream.read_to_string(&mut text).map(|_| text)
        }
    };
    let answer = netns
        .run(ask)
        .unwrap()
        .unwrap_or_else(|error| panic!("{protocol:?} to {to}: {error}"));
    answer.trim().to_owned()
}

fn is_silent(netns: &Netns, to: SocketAddr) -> bool {
    netns
        .run(|| TcpStream::connect_timeout(&to, SILENCE))
        .unwrap()
        .is_err()
}

fn is_derived(address: IpAddr) -> bool {
    matches!(address, IpAddr::V4(address) if "240.0.0.0/4".parse::<Subnet>().unwrap().contains(address))
}

#[test]
fn a_visitor_of_a_task_without_ipv6_has_a_derived_address() {
    let cluster = Cluster::new();
    cluster.task(10, false);
    cluster.publish(10, false);
    let [first, second] = [0, 1].map(|visitor| cluster.seen(visitor, BOTH));
    assert!(
        is_derived(first) && is_derived(second) && first != second,
        "{first} {second}"
    );
    for protocol in PROTOCOLS {
        for own in [Ipv6Addr::LOCALHOST, outer(2)] {
            let seen = |base: u16| seen(&cluster.nodes[1].netns, protocol, (own, base + BOTH).into());
            assert_eq!([MESH, HOST].map(seen), [ingress(2), Ipv4Addr::new(172, 30, 1, 1)]);
        }
    }
    cluster.assert_input_chain_decides();
    assert_eq!(cluster.seen(0, BOTH), first);
}

#[test]
fn a_task_that_listens_on_ipv6_sees_the_visitor() {
    let mut cluster = Cluster::new();
    cluster.task(10, true);
    cluster.publish(10, true);
    assert_eq!(
        [0, 1].map(|visitor| cluster.seen(visitor, BOTH)),
        [outer(8), outer(9)]
    );
    for _ in 0..5 {
        assert!(is_derived(cluster.seen(0, FOUR)));
    }
    let own = seen(
        &cluster.nodes[0].netns,
        Protocol::Tcp,
        (outer(1), MESH + BOTH).into(),
    );
    assert_eq!(own, ingress(1));
    for node in &mut cluster.nodes {
        assert_eq!(
            shell(&node.netns, "cat /proc/sys/net/ipv6/conf/all/forwarding"),
            "0"
        );
        node.host = None;
        node.open();
    }
    assert_eq!(cluster.seen(0, BOTH), outer(8), "after a restart");
    cluster.assert_input_chain_decides();
    assert_eq!(cluster.seen(0, BOTH), outer(8), "through the firewall");

    let node = &cluster.nodes[1];
    node.host().purge().unwrap();
    let left = shell(
        &node.netns,
        "nft list tables; ip -6 rule; ip -6 route show table all",
    );
    assert!(!left.contains("creel") && !left.contains("4790"), "{left}");
}

#[test]
fn internal_ipv6_addresses_are_closed_except_for_published_ports() {
    let cluster = Cluster::new();
    let (task, neighbour) = (cluster.task(10, true), cluster.task(11, true));
    cluster.publish(10, true);
    let node = &cluster.nodes[1].netns;
    let [on_ingress, on_bridge] = ["fd63:7265:656c::a1e:a", "fd63:7265:656c:1::ac1e:10a"];
    let at = |address: &str, port| SocketAddr::new(address.parse().unwrap(), port);
    let addresses = shell(&task, "ip -6 address");
    assert!(
        addresses.contains(on_ingress) && addresses.contains(on_bridge),
        "{addresses}"
    );
    serve(&task, at("::", 7000), 10);
    serve(node, at("::", 7000), 2);

    shell(node, "echo 1 >/proc/sys/net/ipv6/conf/all/forwarding");
    shell(&cluster.visitors[0], "ip -6 route add default via fd77::2");
    assert!(
        is_silent(&cluster.visitors[0], at(on_bridge, 7000)),
        "routed from outside"
    );
    shell(
        &task,
        "ip -6 route add fd77::2 via fd63:7265:656c::a1e:2 dev eth0 onlink",
    );
    assert!(is_silent(&task, at("fd77::2", 7000)), "from a task to the node");
    shell(&task, "ip -6 route add fd63:7265:656c::a1e:b dev eth0");
    shell(&neighbour, &format!("ip -6 route add {on_ingress} dev eth0"));
    assert!(!is_silent(&neighbour, at(on_ingress, BOTH)));
    assert!(is_silent(&neighbour, at(on_ingress, 7000)), "an unpublished port");
}

#[test]
fn a_visitor_is_served_while_the_path_is_broken_and_its_udp_flow_follows_the_backends() {
    let cluster = Cluster::new();
    let task = cluster.task(10, true);
    cluster.task(11, true);
    cluster.publish(10, true);
    let door = (outer(1), MESH + BOTH).into();
    let flow = cluster.visitors[0].run(|| udp_client(door, SILENCE)).unwrap();
    let wait_for = |answer: &str| {
        let begun = Instant::now();
        while !exchange(&flow).is_ok_and(|it| it.starts_with(answer)) {
            assert!(begun.elapsed() < WAIT, "no {answer}");
            std::thread::sleep(Duration::from_millis(50));
        }
    };
    wait_for("10 fd77::8");
    shell(&task, "ip6tables-nft -P INPUT DROP");
    assert!(is_derived(seen(&cluster.visitors[0], Protocol::Tcp, door)));
    cluster.publish(11, true);
    wait_for("11 fd77::8");
}

#[test]
fn published_port_binds_only_its_address() {
    let cluster = Cluster::new();
    cluster.task(10, true);
    cluster.task(11, false);
    cluster.publish(10, true);
    let (node, visitor) = (&cluster.nodes[0], &cluster.visitors[0]);
    let service = |n: u8, addresses: [IpAddr; 2]| {
        let port = |address, protocol| {
            let (target, ipv6_backends) = (BOTH, n == 10);
            let (address6, ipv6) = (None, true);
            IngressPort {
                published: 7000,
                target,
                protocol,
                address: None,
                address6,
                ipv6,
                ipv6_backends,
            }
            .on(address)
        };
        let ports = addresses.map(|address| PROTOCOLS.map(|protocol| port(address, protocol)));
        Balancer {
            id: format!("service{n}"),
            ..balancer(None, &[ingress(n)], ports.concat())
        }
    };
    let public = [node.address.into(), outer(1).into()];
    let local = [Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()];
    let set = vec![service(10, public), service(11, local)];
    node.host()
        .apply(
            "ingress",
            Update {
                set,
                ..Update::default()
            },
        )
        .unwrap();
    for protocol in PROTOCOLS {
        let answer = |netns, address| answer(netns, protocol, SocketAddr::new(address, 7000));
        assert_eq!(
            public.map(|address| answer(visitor, address)),
            ["10 192.168.77.8", "10 fd77::8"]
        );
        assert_eq!(
            local.map(|address| answer(&node.netns, address)),
            ["11 10.30.0.1"; 2]
        );
    }
    // The number is free on other addresses.
    add_outer_address(&node.netns, outer(11));
    assert!(is_silent(visitor, (outer(11), 7000).into()));
    for other in [IpAddr::from([127, 0, 0, 2]), outer(11).into()] {
        node.netns
            .run(|| TcpListener::bind((other, 7000)))
            .unwrap()
            .unwrap();
    }
}

#[test]
fn the_loopback_addresses_of_a_node_are_closed_to_its_neighbours() {
    let cluster = Cluster::new();
    cluster.task(10, false);
    cluster.publish(10, false);
    let (node, neighbour) = (&cluster.nodes[0], &cluster.visitors[0]);
    let port = |published, address: IpAddr| {
        IngressPort {
            published,
            target: BOTH,
            protocol: Protocol::Tcp,
            address: None,
            address6: None,
            ipv6: false,
            ipv6_backends: false,
        }
        .on(address)
    };
    let ports = [
        port(7000, Ipv4Addr::LOCALHOST.into()),
        port(7001, Ipv6Addr::LOCALHOST.into()),
        port(7002, outer(1).into()),
    ];
    let update = Update {
        set: vec![balancer(None, &[ingress(10)], ports.to_vec())],
        ..Update::default()
    };
    node.host().apply("ingress", update).unwrap();
    shell(
        neighbour,
        &format!(
            "echo 1 >/proc/sys/net/ipv4/conf/uplink/route_localnet; ip address flush dev lo
             ip route add 127.0.0.0/8 via {}",
            node.address
        ),
    );
    let doors = ports.map(|port| (port.address.unwrap(), port.published).into());
    assert_eq!(doors.map(|door| is_silent(neighbour, door)), [true; 3]);
    for door in doors {
        assert_eq!(seen(&node.netns, Protocol::Tcp, door), ingress(1));
    }
}

#[test]
fn new_udp_client_evicts_an_idle_one() {
    raise_file_limit();
    let cluster = Cluster::new();
    let task = cluster.task(10, false);
    let door = (outer(2), HOST + FOUR).into();
    let flood = || {
        let active = udp_client(door, WAIT);
        exchange(&active).unwrap();
        for port in 10_000..14_500 {
            let socket = UdpSocket::bind((outer(8), port)).unwrap();
            socket.set_read_timeout(Some(WAIT)).unwrap();
            socket.connect(door).unwrap();
            exchange(&socket).unwrap_or_else(|error| panic!("from port {port}: {error}"));
            if port % 500 == 0 {
                exchange(&active).unwrap();
            }
        }
    };
    cluster.visitors[0].run(flood).unwrap();
    drop(task);
    let sockets = shell(
        &cluster.nodes[1].netns,
        "grep -c ' 0A011EAC:0051 ' /proc/thread-self/net/udp",
    );
    assert!(sockets.parse::<u32>().unwrap() <= 4097, "{sockets}");
}

#[test]
fn a_task_with_a_vpn_answers_on_its_published_port() {
    let cluster = Cluster::new();
    let task = cluster.task(10, true);
    cluster.publish(10, true);
    let both = |line: &str| shell(&task, &format!("for ip in 'ip -4' 'ip -6'; do {line}; done"));
    let assert_answers = || {
        let seen = |to: IpAddr| seen(&cluster.visitors[0], Protocol::Tcp, (to, MESH + BOTH).into());
        assert_eq!(seen(machine_address(1).into()), machine_address(8));
        assert_eq!(seen(outer(1).into()), outer(8));
    };
    shell(
        &task,
        "ip link add tun0 up type veth peer name tun1; echo 0 >/proc/sys/net/ipv6/conf/tun0/disable_ipv6",
    );
    shell(&task, "ip link set tun1 up; ip address add 10.99.0.2/32 dev tun0");
    both("$ip route add default dev tun0 table 51820");
    // As gluetun does it.
    both("$ip rule add not fwmark 51820 table 51820 priority 101");
    assert_answers();
    // As wg-quick does it.
    both("$ip rule add not fwmark 51820 table 51820; $ip rule add table main suppress_prefixlength 0");
    cluster.nodes[1].host().listeners().unwrap();
    assert_answers();
    assert!(
        shell(&task, "ip route get 192.0.2.1").contains("tun0"),
        "its own connections use the VPN"
    );
    // Its priorities do not run out.
    both("$ip rule del priority 88; $ip rule del priority 89");
    cluster.nodes[1].host().listeners().unwrap();
    assert_eq!(both("$ip rule | grep -c '^90:'"), "2\n3");
}
