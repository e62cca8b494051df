//! The one table of virtual addresses that a network has on each node.

use crate::common::*;
use crate::overlay::balancer;
use creel_net::{Balancer, Mac, Update};
use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::net::{Ipv4Addr, UdpSocket};

fn at(n: u8) -> Ipv4Addr {
    Ipv4Addr::new(10, 20, 0, n)
}

#[test]
fn containers_share_the_table_and_keep_their_addresses() {
    let world = World::new();
    let nodes = [world.node(1), world.node(2)];
    for node in &nodes {
        node.host().create_overlay(overlay("user", 4097)).unwrap();
    }
    let [client, near, far] = [(2, 0), (10, 0), (11, 1)].map(|(n, home)| {
        let id = format!("t{n}");
        let netns = nodes[home].sandbox(&id);
        let mut wanted = endpoint(&id, "user", "eth0", at(n));
        wanted.mac = (n == 10).then_some(Mac([2, 0, 0, 0, 0, 7]));
        nodes[home].host().connect(wanted).unwrap();
        serve_tcp(&netns, 80, &id);
        serve_echo(&netns, 90);
        netns
    });
    let set = |services: &[(u8, &[u8])]| {
        let service = |(vip, backends): &(u8, &[u8])| Balancer {
            id: vip.to_string(),
            ..balancer(
                Some(at(*vip)),
                &backends.iter().copied().map(at).collect::<Vec<_>>(),
                vec![],
            )
        };
        for node in &nodes {
            let update = Update {
                full: true,
                set: services.iter().map(service).collect(),
                set_peers: [(2, 1), (10, 1), (11, 2)]
                    .map(|(n, home)| peer(at(n), machine_address(home), false))
                    .into_iter()
                    .filter(|peer| peer.vtep != node.address)
                    .collect(),
                ..Update::default()
            };
            node.host().apply("user", update).unwrap();
        }
    };
    set(&[(100, &[10]), (101, &[11]), (102, &[])]);
    assert!(
        !shell(&client, "nft list map ip creel vips").contains("elements"),
        "no copy"
    );
    for (vip, backend) in [(100, 10), (101, 11)] {
        let answer = format!("t{backend} 10.20.0.2");
        // To the backend, these are two connections between the same ports.
        let mut open = [vip, backend].map(|n| connect_from(&client, 20_000, at(n), 80));
        for stream in open.iter_mut().rev() {
            assert_eq!(ask_on(stream).unwrap(), answer);
        }
        echo_bulk(&client, at(vip), 90, 4 << 20).unwrap();
    }
    for vip in [101, 102] {
        assert_eq!(
            ask_udp(&client, at(vip), 9).unwrap_err().kind(),
            ErrorKind::ConnectionRefused
        );
    }

    let [asking, answering] =
        [&client, &far].map(|netns| netns.run(|| UdpSocket::bind("0.0.0.0:53")).unwrap().unwrap());
    let mut fragments = [0; 9000];
    for (from, to, address, seen) in [(&asking, &answering, 101, 2), (&answering, &asking, 2, 101)] {
        to.set_read_timeout(Some(WAIT)).unwrap();
        from.send_to(&fragments, (at(address), 53)).unwrap();
        assert_eq!(
            to.recv_from(&mut fragments).unwrap(),
            (9000, (at(seen), 53).into())
        );
    }

    // A task becomes a backend of a service that it is connected to, and then reaches itself, too.
    set(&[(101, &[11])]);
    let mut open = connect(&client, at(101), 80).unwrap();
    set(&[(101, &[2, 11])]);
    assert_eq!(ask_on(&mut open).unwrap(), "t11 10.20.0.2");
    let seen: BTreeSet<_> = (0..40).map(|_| ask(&client, at(101), 80).unwrap()).collect();
    assert_eq!(Vec::from_iter(seen), ["t11 10.20.0.2", "t2 10.20.0.2"]);
    set(&[(101, &[11])]);
    assert_eq!(ask(&client, at(101), 80).unwrap(), "t11 10.20.0.2");
    assert_eq!(ask(&near, at(101), 80).unwrap(), "t11 10.20.0.10");
}
