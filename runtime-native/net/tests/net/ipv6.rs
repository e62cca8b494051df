//! Bridge networks with IPv6, beside IPv4 and alone.

use crate::common::*;
use creel_net::link::Links;
use creel_net::netns::Netns;
use creel_net::{Ipv6Gateway, Protocol, PublishedPort};
use std::io::{Read, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, TcpStream, UdpSocket};

pub const OUTSIDE: Ipv6Addr = Ipv6Addr::new(0xfd77, 0, 0, 0, 0, 0, 0, 9);
pub const NODE: Ipv6Addr = Ipv6Addr::new(0xfd77, 0, 0, 0, 0, 0, 0, 1);

fn inside(net: u16, last: u16) -> Ipv6Addr {
    Ipv6Addr::new(0xfd30, net, 0, 0, 0, 0, 0, last)
}

/// Answers each connection with the client's address.
fn serve(netns: &Netns, port: u16) {
    let listener = netns
        .run(|| TcpListener::bind((Ipv6Addr::UNSPECIFIED, port)))
        .unwrap()
        .unwrap();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let client = stream.peer_addr().unwrap().ip();
            let _ = stream.write_all(client.to_string().as_bytes());
        }
    });
}

fn ask(netns: &Netns, ip: Ipv6Addr, port: u16) -> std::io::Result<IpAddr> {
    let to = SocketAddr::new(ip.into(), port);
    let mut stream = netns.run(|| TcpStream::connect_timeout(&to, WAIT)).unwrap()?;
    let mut text = String::new();
    stream.read_to_string(&mut text)?;
    Ok(text.parse().unwrap())
}

fn is_unreachable(netns: &Netns, ip: Ipv6Addr, port: u16) -> bool {
    let to = SocketAddr::new(ip.into(), port);
    netns
        .run(|| TcpStream::connect_timeout(&to, SILENCE))
        .unwrap()
        .is_err()
}

pub fn add_outer_address(netns: &Netns, address: Ipv6Addr) {
    shell(netns, "echo 0 >/proc/sys/net/ipv6/conf/uplink/disable_ipv6");
    let mut links = Links::open(netns).unwrap();
    let index = links.index("uplink").unwrap();
    links.add_address(index, address.into(), 64).unwrap();
}

#[test]
fn dual_stack_and_ipv6_only_networks_work() {
    let world = World::new();
    let client = world.machine(9);
    let node = world.node(1);
    add_outer_address(&client, OUTSIDE);
    add_outer_address(&node.netns, NODE);
    shell(&node.netns, "ip6tables-nft -P FORWARD DROP");
    let host = node.host();
    for (net, alone) in [(1, false), (2, true)] {
        let mut spec = bridge(&format!("net-{net}"), net);
        spec.ipv6 = Some(Ipv6Gateway {
            gateway: inside(net.into(), 1),
            prefix: 64,
        });
        spec.no_ipv4 = alone;
        host.create_bridge(spec).unwrap();
    }
    serve(&client, 7000);
    for net in [1u8, 2] {
        let connect = |last: u8, published| {
            let id = format!("box-{net}-{last}");
            let netns = node.sandbox(&id);
            let mut e = endpoint(&id, &format!("net-{net}"), "", Ipv4Addr::new(172, 30, net, last));
            e.address6 = Some(inside(net.into(), last.into()));
            e.dns_names = vec![id];
            e.published = published;
            host.connect(e).unwrap();
            netns
        };
        let port = 8080 + u16::from(net);
        let web = connect(2, vec![publish(port, 80, Protocol::Tcp)]);
        serve(&web, 80);
        let near = connect(3, Vec::new());
        let own = inside(net.into(), 2);
        assert_eq!(ask(&near, own, 80).unwrap(), inside(net.into(), 3), "neighbour");
        assert_eq!(
            ask(&web, OUTSIDE, 7000).unwrap(),
            NODE,
            "out, with the node's address"
        );
        assert_eq!(ask(&client, NODE, port).unwrap(), OUTSIDE, "published");
        assert!(ask(&node.netns, NODE, port).is_ok(), "from the node");
        assert!(ask(&node.netns, Ipv6Addr::LOCALHOST, port).is_ok(), "on ::1");
        assert!(ask(&near, NODE, port).is_ok(), "hairpin");
        assert!(ask(&web, NODE, port).is_ok(), "hairpin to itself");
        let by_ipv4 = connect_to_ipv4(&client, node.address, port);
        assert_eq!(by_ipv4, net == 1, "IPv4 of net-{net}");
        assert_eq!(shell(&web, "ip -4 address show eth0").is_empty(), net == 2);
    }
    let [first, second] = [1, 2].map(|net| Netns::open(&host.sandbox_path(&format!("box-{net}-3"))).unwrap());
    assert!(is_unreachable(&first, inside(2, 2), 80), "networks are apart");
    assert!(is_unreachable(&second, inside(1, 2), 80), "networks are apart");
    shell(&client, "ip -6 route add fd30::/16 via fd77::1");
    assert!(
        is_unreachable(&client, inside(1, 2), 80),
        "only published ports are open"
    );
    host.purge().unwrap();
    assert_eq!(shell(&node.netns, "nft list tables"), "table ip6 filter");
    assert!(!shell(&node.netns, "ip6tables-nft -S").contains("CREEL"));
    assert_eq!(
        shell(&node.netns, "cat /proc/sys/net/ipv6/conf/all/forwarding"),
        "0"
    );
}

#[test]
fn ports_of_containers_without_ipv6_answer_on_its_loopback_address() {
    let world = World::new();
    let node = world.node(1);
    node.host().create_bridge(bridge("four", 1)).unwrap();
    let loopback = |port| SocketAddr::new(Ipv6Addr::LOCALHOST.into(), port);
    let connect = |port| node.netns.run(|| TcpStream::connect(loopback(port))).unwrap();
    // The second container gets the same ports at once.
    for id in ["first", "second"] {
        let netns = node.sandbox(id);
        let mut wanted = endpoint(id, "four", "", Ipv4Addr::new(172, 30, 1, 2));
        let on = |ip: &str, port| PublishedPort {
            host_ip: ip.parse().ok(),
            ..publish(port, 80, Protocol::Tcp)
        };
        wanted.published = vec![
            on("", 8080),
            on("::1", 8081),
            on("127.0.0.1", 8082),
            publish(8080, 80, Protocol::Udp),
        ];
        node.host().connect(wanted).unwrap();
        serve_tcp(&netns, 80, id);
        serve_udp(&netns, 80, id);
        let mut open = [8080, 8081].map(|port| connect(port).unwrap());
        for stream in &mut open {
            assert_eq!(ask_on(stream).unwrap(), format!("{id} 172.30.1.1"));
        }
        assert!(connect(8082).is_err() && is_closed(&node.netns, Ipv4Addr::LOCALHOST, 8081));
        let socket = node.netns.run(|| UdpSocket::bind(loopback(0))).unwrap().unwrap();
        socket.set_read_timeout(Some(WAIT)).unwrap();
        socket.send_to(b"?", loopback(8080)).unwrap();
        assert_eq!(socket.recv_from(&mut [0; 64]).unwrap().1, loopback(8080));
        node.host().delete_sandboxes(&[id.into()]).unwrap();
        assert!(connect(8080).is_err());
    }
}

fn connect_to_ipv4(netns: &Netns, ip: Ipv4Addr, port: u16) -> bool {
    !is_closed(netns, ip, port)
}

#[test]
fn ipv6_forwarding_is_disabled_with_the_last_network() {
    let world = World::new();
    let node = world.node(1);
    let mut spec = bridge("six", 1);
    spec.ipv6 = Some(Ipv6Gateway {
        gateway: inside(1, 1),
        prefix: 64,
    });
    let forwarding = || shell(&node.netns, "cat /proc/sys/net/ipv6/conf/all/forwarding");
    node.host().create_bridge(spec).unwrap();
    assert_ne!(forwarding(), "0");
    node.host().remove_network("six").unwrap();
    assert_eq!(forwarding(), "0");
}
