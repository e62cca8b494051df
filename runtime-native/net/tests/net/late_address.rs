//! A data-path address that appears after the overlays were created, as a VPN's does at boot.

use crate::common::*;
use creel_net::Update;
use creel_net::link::Links;
use std::net::Ipv4Addr;

#[test]
fn overlays_get_the_mtu_and_source_of_a_late_address() {
    let world = World::new();
    let (outer, inner) = (|n| machine_address(100 + n), |n| Ipv4Addr::new(10, 20, 0, n));
    let [(_first, client), (_second, server)] = [(1, 2), (2, 1)].map(|(n, other)| {
        let node = world.node(n);
        let set_data_path = |mtu| node.host().set_data_path(outer(n), 0, mtu).unwrap();
        assert_eq!(set_data_path(Some(1420)), Some(1420));
        node.host().create_overlay(overlay("late", 4097)).unwrap();
        let update = Update {
            set_peers: vec![peer(inner(other), outer(other), false)],
            ..Update::default()
        };
        node.host().apply("late", update).unwrap();
        let netns = node.sandbox("task");
        node.host()
            .connect(endpoint("task", "late", "eth0", inner(n)))
            .unwrap();
        assert_eq!(
            Links::open(&netns).unwrap().get("eth0").unwrap().unwrap().mtu,
            1370
        );
        // The route prefers the interface's first address, from which the other node accepts nothing.
        shell(
            &node.netns,
            &format!(
                "ip link set uplink mtu 1420; ip addr add {}/24 dev uplink",
                outer(n)
            ),
        );
        assert_eq!(set_data_path(None), Some(1420));
        (node, netns)
    });
    serve_echo(&server, 7);
    echo_bulk(&client, inner(2), 7, 1 << 20).unwrap();
}
