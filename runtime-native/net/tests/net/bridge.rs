//! Bridge networks: published ports from everywhere, isolation, and nothing left behind.

use crate::common::*;
use creel_net::link::Links;
use creel_net::{Kind, Protocol};
use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

#[test]
fn a_published_port_is_reached_from_everywhere() {
    let world = World::new();
    let client = world.machine(9);
    let node = world.node(1);
    let host = node.host();
    host.create_bridge(bridge("net-a", 1)).unwrap();
    host.create_bridge(bridge("net-b", 2)).unwrap();
    let web = node.sandbox("web");
    let mut e = endpoint("web", "net-a", "eth0", Ipv4Addr::new(172, 30, 1, 2));
    e.published = vec![
        publish(8080, 80, Protocol::Tcp),
        publish(5353, 53, Protocol::Udp),
        publish(0, 80, Protocol::Tcp),
    ];
    let e = host.connect(e).unwrap();
    let chosen = e.published[2].host_port;
    assert!(chosen > 0);
    serve_tcp(&web, 80, "web");
    serve_udp(&web, 53, "dns");

    assert_eq!(
        ask(&client, node.address, 8080).unwrap(),
        "web 192.168.77.9",
        "from outside"
    );
    assert_eq!(
        ask(&client, node.address, chosen).unwrap(),
        "web 192.168.77.9",
        "on a chosen port"
    );
    assert_eq!(
        ask_udp(&client, node.address, 5353).unwrap(),
        "dns 192.168.77.9",
        "datagrams"
    );
    assert_eq!(
        ask(&node.netns, node.address, 8080).unwrap(),
        "web 192.168.77.1",
        "from the node itself"
    );
    assert_eq!(
        ask(&node.netns, Ipv4Addr::LOCALHOST, 8080).unwrap(),
        "web 172.30.1.1",
        "by loopback"
    );

    let near = node.sandbox("near");
    let n = endpoint("near", "net-a", "eth0", Ipv4Addr::new(172, 30, 1, 3));
    host.connect(n).unwrap();
    assert_eq!(
        ask(&near, Ipv4Addr::new(172, 30, 1, 2), 80).unwrap(),
        "web 172.30.1.3",
        "neighbour"
    );
    assert!(
        ask(&near, node.address, 8080).unwrap().starts_with("web "),
        "hairpin, same bridge"
    );
    assert!(
        ask(&web, node.address, 8080).unwrap().starts_with("web "),
        "hairpin to itself"
    );

    let far = node.sandbox("far");
    let f = endpoint("far", "net-b", "eth0", Ipv4Addr::new(172, 30, 2, 2));
    host.connect(f).unwrap();
    assert!(
        ask(&far, node.address, 8080).unwrap().starts_with("web "),
        "hairpin, other bridge"
    );
    assert!(
        is_closed(&far, Ipv4Addr::new(172, 30, 1, 2), 80),
        "bridges are apart"
    );

    serve_tcp(&client, 7000, "outside");
    let out = ask(&far, machine_address(9), 7000).unwrap();
    assert_eq!(out, "outside 192.168.77.1", "what leaves has the node's address");

    host.disconnect("web", "net-a").unwrap();
    assert!(is_closed(&client, node.address, 8080), "closed with its endpoint");
}

#[test]
fn conflicts_are_rejected_with_the_matching_error_kind() {
    let world = World::new();
    let node = world.node(1);
    let host = node.host();
    host.create_bridge(bridge("net-a", 1)).unwrap();
    host.create_bridge(bridge("net-a", 1)).unwrap();
    assert_eq!(
        host.create_bridge(bridge("net-c", 1)).unwrap_err().kind,
        Kind::Conflict,
        "same subnet"
    );
    let (a, b) = (node.sandbox("a"), node.sandbox("b"));
    let mut e = endpoint("a", "net-a", "eth0", Ipv4Addr::new(172, 30, 1, 2));
    e.published = vec![publish(8080, 80, Protocol::Tcp)];
    host.connect(e.clone()).unwrap();
    e.sandbox = "b".into();
    assert_eq!(
        host.connect(e.clone()).unwrap_err().kind,
        Kind::Conflict,
        "same address"
    );
    e.address = Ipv4Addr::new(172, 30, 1, 3);
    assert_eq!(
        host.connect(e.clone()).unwrap_err().kind,
        Kind::PortInUse,
        "same port"
    );
    e.published.clear();
    host.connect(e.clone()).unwrap();
    assert_eq!(host.remove_network("net-a").unwrap_err().kind, Kind::InUse);
    e.network_id = "nowhere".into();
    assert_eq!(host.connect(e).unwrap_err().kind, Kind::NotFound);
    drop((a, b));
}

#[test]
fn disabled_icc_isolates_containers_and_internal_networks_have_no_egress() {
    let world = World::new();
    let client = world.machine(9);
    let node = world.node(1);
    let mut apart = bridge("apart", 1);
    apart.icc = false;
    let mut inner = bridge("inner", 2);
    inner.internal = true;
    node.host().create_bridge(apart).unwrap();
    node.host().create_bridge(inner).unwrap();
    let boxes: Vec<_> = [
        ("a", "apart", 1, 2),
        ("b", "apart", 1, 3),
        ("c", "inner", 2, 2),
        ("d", "inner", 2, 3),
    ]
    .into_iter()
    .map(|(id, net, third, fourth)| {
        let netns = node.sandbox(id);
        let address = Ipv4Addr::new(172, 30, third, fourth);
        node.host().connect(endpoint(id, net, "eth0", address)).unwrap();
        serve_tcp(&netns, 80, id);
        netns
    })
    .collect();
    assert!(is_closed(&boxes[0], Ipv4Addr::new(172, 30, 1, 3), 80));
    assert!(
        ask(&node.netns, Ipv4Addr::new(172, 30, 1, 3), 80)
            .unwrap()
            .starts_with("b ")
    );
    assert!(
        ask(&boxes[2], Ipv4Addr::new(172, 30, 2, 3), 80)
            .unwrap()
            .starts_with("d ")
    );
    serve_tcp(&client, 7000, "outside");
    assert!(is_closed(&boxes[2], machine_address(9), 7000));
}

#[test]
fn restart_keeps_connections_and_purge_removes_everything() {
    let world = World::new();
    let client = world.machine(9);
    let mut node = world.node(1);
    node.host().create_bridge(bridge("net-a", 1)).unwrap();
    let web = node.sandbox("web");
    let mut e = endpoint("web", "net-a", "eth0", Ipv4Addr::new(172, 30, 1, 2));
    e.published = vec![publish(8080, 80, Protocol::Tcp)];
    node.host().connect(e).unwrap();
    serve_tcp(&web, 80, "web");
    let mut open = connect(&client, node.address, 8080).unwrap();
    assert!(ask_on(&mut open).is_ok());

    node.host = None;
    assert!(ask_on(&mut open).is_ok(), "without the engine");
    std::fs::write(node.root().join("sandboxes/cut-short.new"), "{").unwrap();
    node.open();
    assert!(ask_on(&mut open).is_ok(), "after its return");
    assert!(ask(&client, node.address, 8080).is_ok(), "new connections too");
    assert_eq!(node.host().sandboxes(), ["web"]);
    assert_eq!(node.host().endpoints("web").unwrap().len(), 1);

    drop(web);
    node.host().purge().unwrap();
    let links = Links::open(&node.netns).unwrap().list().unwrap();
    let mut names: Vec<_> = links.iter().map(|l| l.name.as_str()).collect();
    names.sort_unstable();
    assert_eq!(names, ["lo", "uplink"]);
    for folder in ["netns", "overlays", "networks", "sandboxes"] {
        assert_eq!(
            std::fs::read_dir(node.root().join(folder)).unwrap().count(),
            0,
            "{folder}"
        );
    }
}

#[test]
fn udp_flow_moves_to_the_replacement_container() {
    let world = World::new();
    let client = world.machine(9);
    let node = world.node(1);
    node.host().create_bridge(bridge("net-a", 1)).unwrap();
    let start = |id: &str, n| {
        let netns = node.sandbox(id);
        let mut e = endpoint(id, "net-a", "eth0", Ipv4Addr::new(172, 30, 1, n));
        e.published = vec![publish(5353, 53, Protocol::Udp)];
        node.host().connect(e).unwrap();
        serve_udp(&netns, 53, id);
    };
    let socket = client
        .run(|| std::net::UdpSocket::bind("0.0.0.0:0"))
        .unwrap()
        .unwrap();
    socket.connect((node.address, 5353)).unwrap();
    socket.set_read_timeout(Some(Duration::from_millis(100))).unwrap();
    let mut buffer = [0u8; 64];
    // answers of the one before may still be on their way
    let mut finds = |id: &str| {
        let begun = Instant::now();
        (0..).take_while(|_| begun.elapsed() < WAIT).any(|_| {
            let _ = socket.send(b"?");
            let answer = socket.recv(&mut buffer);
            answer.is_ok_and(|n| buffer[..n].starts_with(id.as_bytes()))
        })
    };
    start("first", 2);
    assert!(finds("first "));
    node.host().delete_sandboxes(&["first".into()]).unwrap();
    start("second", 3);
    assert!(finds("second "));
}

#[test]
fn the_default_route_and_the_ports_go_to_the_first_network_in_order() {
    let world = World::new();
    let outside = world.machine(9);
    let node = world.node(1);
    let mut inner = bridge("inner", 4);
    inner.internal = true;
    node.host().create_bridge(inner).unwrap();
    for (third, name) in [(1, "b"), (2, "a"), (3, "c")] {
        node.host().create_bridge(bridge(name, third)).unwrap();
        node.host().name_network(name, name);
    }
    serve_tcp(&outside, 7000, "outside");
    let web = node.sandbox("web");
    serve_tcp(&web, 80, "web");
    let connect = |network: &str, third, priority| {
        let mut e = endpoint("web", network, "", Ipv4Addr::new(172, 30, third, 2));
        e.gateway_priority = priority;
        e.published = match network {
            "inner" => vec![publish(8080, 80, Protocol::Tcp)],
            _ => Vec::new(),
        };
        node.host().connect(e).unwrap();
    };
    let works_by = |network: &str| {
        let endpoints = node.host().endpoints("web").unwrap();
        let chosen = endpoints.iter().find(|e| e.default_route).unwrap();
        assert_eq!((chosen.network_id.as_str(), chosen.published.len()), (network, 1));
        assert!(ask(&web, machine_address(9), 7000).is_ok(), "out by {network}");
        assert!(ask(&outside, node.address, 8080).is_ok(), "in by {network}");
    };
    connect("inner", 4, 0);
    assert!(is_closed(&web, machine_address(9), 7000));
    connect("b", 1, 0);
    works_by("b");
    let mut standing = crate::common::connect(&outside, node.address, 8080).unwrap();
    assert!(ask_on(&mut standing).is_ok());
    connect("a", 2, 0);
    works_by("a");
    assert!(ask_on(&mut standing).is_ok(), "connections go on");
    connect("c", 3, 1);
    works_by("c");
    node.host().disconnect("web", "c").unwrap();
    works_by("a");
    node.host().disconnect("web", "a").unwrap();
    works_by("b");
    connect("a", 2, -1);
    works_by("b");
    let names: Vec<_> = node
        .host()
        .endpoints("web")
        .unwrap()
        .into_iter()
        .map(|e| e.ifname)
        .collect();
    assert_eq!(names, ["eth0", "eth1", "eth2"], "a free name each");
}

#[test]
fn a_port_with_closed_connections_can_be_published_but_only_once() {
    let world = World::new();
    let client = world.machine(9);
    let node = world.node(1);
    node.host().create_bridge(bridge("net-a", 1)).unwrap();
    let listener = node
        .netns
        .run(|| std::net::TcpListener::bind("0.0.0.0:8080"))
        .unwrap()
        .unwrap();
    let there = connect(&client, node.address, 8080).unwrap();
    let here = listener.accept().unwrap().0;
    let publish = |id: &str, last| {
        let mut e = endpoint(id, "net-a", "eth0", Ipv4Addr::new(172, 30, 1, last));
        e.published = vec![publish(8080, 80, Protocol::Tcp)];
        node.host().connect(e)
    };
    drop((node.sandbox("one"), node.sandbox("two")));
    assert_eq!(
        publish("one", 2).unwrap_err().kind,
        Kind::PortInUse,
        "a program listens"
    );
    // A child that another test has just forked shares the socket, and would keep it listening.
    let shared = socket2::SockRef::from(&listener);
    shared.shutdown(std::net::Shutdown::Read).unwrap();
    drop(listener);
    // The side that closes first keeps the port in TIME_WAIT.
    drop(here);
    drop(there);
    publish("one", 2).unwrap();
    assert_eq!(publish("two", 3).unwrap_err().kind, Kind::PortInUse);
    let other = node.netns.run(|| std::net::TcpListener::bind("0.0.0.0:8080"));
    assert!(other.unwrap().is_err(), "the port is reserved");
}

#[test]
fn mac_change_is_announced_to_neighbours() {
    let world = World::new();
    let node = world.node(1);
    let host = node.host();
    host.create_bridge(bridge("net-a", 1)).unwrap();
    let near = node.sandbox("near");
    let address = Ipv4Addr::new(172, 30, 1, 9);
    host.connect(endpoint("near", "net-a", "eth0", Ipv4Addr::new(172, 30, 1, 2)))
        .unwrap();
    // The kernel does not refresh its ARP cache by itself now, so only an announcement can.
    shell(
        &near,
        "echo 3600 >/proc/sys/net/ipv4/neigh/eth0/delay_first_probe_time",
    );
    for (index, mac) in [Some("02:00:00:00:00:07"), None, Some("02:00:00:00:00:08")]
        .into_iter()
        .enumerate()
    {
        let id = format!("far{index}");
        let far = node.sandbox(&id);
        let mut wanted = endpoint(&id, "net-a", "eth0", address);
        wanted.mac = mac.map(|mac| mac.parse().unwrap());
        host.connect(wanted).unwrap();
        serve_tcp(&far, 80, &id);
        assert!(ask(&near, address, 80).unwrap().starts_with(&id));
        host.disconnect(&id, "net-a").unwrap();
    }
}
