//! Sandboxes that are connected together, and that take over the addresses of ended ones.

use crate::common::*;
use crate::overlay::join_ingress;
use creel_net::{Endpoint, Kind};
use std::net::Ipv4Addr;

fn at(n: u8) -> Ipv4Addr {
    Ipv4Addr::new(10, 20, 0, n)
}

fn node_with_overlay(world: &World) -> Node {
    let node = world.node(1);
    join_ingress(&node, 1);
    node.host().create_overlay(overlay("user", 4097)).unwrap();
    node
}

/// A task's endpoints, by the last bytes of their addresses.
fn task(id: &str, on_overlay: u8, on_bridge: u8) -> Vec<Endpoint> {
    vec![
        endpoint(id, "user", "eth0", at(on_overlay)),
        endpoint(id, "gwbridge", "eth1", Ipv4Addr::new(172, 30, 1, on_bridge)),
    ]
}

#[test]
fn a_sandbox_that_fails_in_a_batch_keeps_nothing_and_spares_the_others() {
    let world = World::new();
    let node = node_with_overlay(&world);
    let [first, _, last] = ["first", "failing", "last"].map(|id| node.sandbox(id));
    // The second has the first one's address on the bridge, and the third takes the second one's on the overlay.
    let batch = vec![task("first", 2, 2), task("failing", 3, 2), task("last", 3, 4)];

    let results = node.host().connect_all(batch);

    let outcomes = results.iter().map(|result| match result {
        Ok(endpoints) => Ok(endpoints.len()),
        Err((position, error)) => Err((*position, error.kind)),
    });
    assert_eq!(Vec::from_iter(outcomes), [Ok(2), Err((1, Kind::Conflict)), Ok(2)]);
    assert!(node.host().endpoints("failing").unwrap().is_empty());
    serve_tcp(&last, 80, "last");
    assert!(ask(&first, at(3), 80).unwrap().starts_with("last"));
}

#[test]
fn an_overlay_address_passes_on_once_its_sandbox_has_ended_and_stays_after_the_deletion() {
    let world = World::new();
    let node = node_with_overlay(&world);
    let [client, old, new] = ["client", "old", "new"].map(|id| node.sandbox(id));
    let connect = |endpoints| node.host().connect_at_once(endpoints);
    connect(task("client", 2, 2)).unwrap();
    connect(task("old", 3, 3)).unwrap();
    serve_tcp(&old, 80, "old");
    serve_tcp(&new, 80, "new");
    assert!(ask(&client, at(3), 80).unwrap().starts_with("old"));
    assert_eq!(connect(task("new", 3, 4)).unwrap_err().1.kind, Kind::Conflict);

    node.host().withdraw_names("old");
    connect(task("new", 3, 4)).unwrap();
    assert!(ask(&client, at(3), 80).unwrap().starts_with("new"));

    node.host().delete_sandboxes(&["old".into()]).unwrap();
    assert!(ask(&client, at(3), 80).unwrap().starts_with("new"));
    let links = creel_net::link::Links::open(&old).unwrap().list().unwrap();
    assert!(links.iter().all(|link| link.kind != "veth"), "{links:?}");
}
