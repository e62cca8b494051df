//! Containers that use addresses of others.

use crate::common::*;
use crate::firewall::soon;
use creel_net::Ipv6Gateway;
use creel_net::link::Links;
use std::net::{IpAddr, Ipv4Addr, UdpSocket};
use std::time::Duration;

#[test]
fn a_container_cannot_use_addresses_of_others() {
    let world = World::new();
    let node = world.node(1);
    let host = node.host();
    host.create_bridge(bridge("net-a", 1)).unwrap();
    let address = |last| Ipv4Addr::new(172, 30, 1, last);
    let [victim, friend, thief] = [("victim", 2), ("friend", 3), ("thief", 4)].map(|(id, last)| {
        let netns = node.sandbox(id);
        host.connect(endpoint(id, "net-a", "eth0", address(last)))
            .unwrap();
        serve_tcp(&netns, 80, id);
        netns
    });
    let inbox = victim.run(|| UdpSocket::bind("0.0.0.0:53")).unwrap().unwrap();
    let mut buffer = [0u8; 8];
    let mut receives = |from: Ipv4Addr, wait: Duration| {
        inbox.set_read_timeout(Some(wait)).unwrap();
        let socket = thief.run(|| UdpSocket::bind((from, 0))).unwrap().unwrap();
        socket.send_to(b"?", (address(2), 53)).unwrap();
        inbox.recv(&mut buffer).is_ok()
    };
    assert!(receives(address(4), WAIT), "from its own address");

    let mut links = Links::open(&thief).unwrap();
    let port = links.index("eth0").unwrap();
    links.add_address(port, address(77).into(), 24).unwrap();
    assert!(
        ask(&friend, address(77), 80).unwrap().starts_with("thief "),
        "nobody has this address"
    );
    for taken in [1, 2, 3] {
        links.add_address(port, address(taken).into(), 24).unwrap();
    }
    assert!(!receives(address(3), SILENCE), "from a neighbour's address");
    // Announces all its addresses to the neighbours.
    links
        .announce(port, "02:42:ac:1e:01:04".parse().unwrap())
        .unwrap();
    assert_eq!(ask(&friend, address(2), 80).unwrap(), "victim 172.30.1.3");
    assert_eq!(ask(&node.netns, address(2), 80).unwrap(), "victim 172.30.1.1");

    shell(&node.netns, "nft flush ruleset");
    soon("the rules are back", || {
        let tables = shell(&node.netns, "nft list tables");
        tables.contains("table ip creel") && tables.contains("table bridge creel")
    });
}

#[test]
fn mac_spoofing_does_not_divert_traffic() {
    let world = World::new();
    let node = world.node(1);
    let host = node.host();
    host.create_bridge(bridge("net-a", 1)).unwrap();
    let address = |last| Ipv4Addr::new(172, 30, 1, last);
    let [_victim, friend, thief] = [("victim", 2), ("friend", 3), ("thief", 4)].map(|(id, last)| {
        let netns = node.sandbox(id);
        host.connect(endpoint(id, "net-a", "eth0", address(last)))
            .unwrap();
        serve_tcp(&netns, 80, id);
        netns
    });
    assert!(ask(&friend, address(2), 80).is_ok());
    let mut links = Links::open(&thief).unwrap();
    let port = links.index("eth0").unwrap();
    links.set_mac(port, "02:42:ac:1e:01:02".parse().unwrap()).unwrap();
    let socket = thief.run(|| UdpSocket::bind("0.0.0.0:0")).unwrap().unwrap();
    socket.send_to(b"?", (address(1), 9)).unwrap();
    assert_eq!(ask(&friend, address(2), 80).unwrap(), "victim 172.30.1.3");
}

#[test]
fn spoofing_is_blocked_on_bridges_and_overlays_for_ipv4_and_ipv6() {
    for on_overlay in [false, true] {
        let world = World::new();
        let node = world.node(1);
        let ipv6 = Ipv6Gateway {
            gateway: "fd30::1".parse().unwrap(),
            prefix: 64,
        };
        let (mut local, mut spanning) = (bridge("net", 1), overlay("net", 4097));
        let subnet = local.subnet;
        (local.ipv6, spanning.ipv6, spanning.subnet) = (Some(ipv6), Some(ipv6), subnet);
        match on_overlay {
            true => node.host().create_overlay(spanning).unwrap(),
            false => node.host().create_bridge(local).unwrap(),
        }
        let v4 = |n| subnet.nth(n).unwrap();
        let both = |n| [IpAddr::V4(v4(n)), ipv6.address_like(&[subnet], v4(n)).into()];
        let [victim, friend, thief] = [("victim", 2), ("friend", 3), ("thief", 4)].map(|(id, n)| {
            let netns = node.sandbox(id);
            let mut e = endpoint(id, "net", "eth0", v4(n));
            e.address6 = Some(ipv6.address_like(&[subnet], v4(n)));
            node.host().connect(e).unwrap();
            netns
        });
        let inbox = victim.run(|| UdpSocket::bind("[::]:53")).unwrap().unwrap();
        inbox.set_read_timeout(Some(SILENCE)).unwrap();
        let receives = |sender: &creel_net::netns::Netns, from| {
            [0, 1].map(|family| {
                let socket = sender
                    .run(|| UdpSocket::bind((both(from)[family], 0)))
                    .unwrap()
                    .unwrap();
                socket.send_to(b"?", (both(2)[family], 53)).unwrap();
                inbox.recv(&mut [0; 8]).is_ok()
            })
        };
        assert_eq!(receives(&thief, 4), [true; 2]);
        assert_eq!(receives(&friend, 3), [true; 2]);
        shell(
            &thief,
            "ip addr add 172.30.1.3/24 dev eth0; ip addr add fd30::3/64 dev eth0 nodad",
        );
        assert_eq!(receives(&thief, 3), [false; 2], "overlay: {on_overlay}");
        shell(&thief, "ip link set eth0 address 02:42:ac:1e:01:02");
        let socket = thief.run(|| UdpSocket::bind((v4(4), 0))).unwrap().unwrap();
        socket.send_to(b"?", (v4(9), 9)).unwrap();
        assert_eq!(receives(&friend, 3), [true; 2], "overlay: {on_overlay}");
    }
}
