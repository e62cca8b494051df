//! Containers with interfaces of their own on the node's network.

use crate::common::*;
use creel_net::link::Links;
use creel_net::{MacvlanMode, MacvlanSpec};

fn network(id: &str, parent: &str) -> MacvlanSpec {
    MacvlanSpec {
        network_id: id.into(),
        parent: parent.into(),
        mode: MacvlanMode::Bridge,
        subnet: "192.168.77.0/24".parse().unwrap(),
        gateway: Some(machine_address(9)),
        mtu: 0,
        ipv6: None,
        no_ipv4: false,
    }
}

#[test]
fn containers_are_reachable_on_the_parent_network() {
    let world = World::new();
    let outside = world.machine(9);
    let node = world.node(1);
    let host = node.host();
    assert!(host.create_macvlan(network("none", "missing")).is_err());
    host.create_macvlan(network("lan", "uplink")).unwrap();
    host.create_macvlan(network("alone", "")).unwrap();
    let connect = |id: &str, on: &str, last| {
        let netns = node.sandbox(id);
        host.connect(endpoint(id, on, "", machine_address(last))).unwrap();
        serve_tcp(&netns, 80, id);
        netns
    };
    let web = connect("web", "lan", 50);
    let near = connect("near", "lan", 51);
    assert_eq!(
        ask(&outside, machine_address(50), 80).unwrap(),
        "web 192.168.77.9"
    );
    assert_eq!(ask(&near, machine_address(50), 80).unwrap(), "web 192.168.77.51");
    serve_tcp(&outside, 7000, "outside");
    assert_eq!(
        ask(&web, machine_address(9), 7000).unwrap(),
        "outside 192.168.77.50"
    );
    let _first = connect("first", "alone", 60);
    let second = connect("second", "alone", 61);
    assert!(ask(&second, machine_address(60), 80).is_ok());
    assert!(is_closed(&second, machine_address(9), 7000));

    host.disconnect("web", "lan").unwrap();
    assert!(is_closed(&outside, machine_address(50), 80));
    host.connect(endpoint("web", "lan", "", machine_address(52)))
        .unwrap();
    assert!(ask(&outside, machine_address(52), 80).is_ok());
    host.purge().unwrap();
    let links = Links::open(&node.netns).unwrap().list().unwrap();
    assert_eq!(links.len(), 2, "{links:?}");
}

#[test]
fn an_address_is_free_before_the_kernel_has_destroyed_its_namespace() {
    let world = World::new();
    let node = world.node(1);
    let host = node.host();
    host.create_macvlan(network("lan", "uplink")).unwrap();
    let connect = |id: &str| {
        let netns = node.sandbox(id);
        host.connect(endpoint(id, "lan", "", machine_address(50)))
            .unwrap();
        netns
    };
    let _still_open = connect("first");
    host.delete_sandboxes(&["first".into()]).unwrap();
    serve_tcp(&connect("second"), 80, "second");
    assert_eq!(
        ask(&world.machine(9), machine_address(50), 80).unwrap(),
        "second 192.168.77.9"
    );
}
