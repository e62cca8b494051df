//! A node that gets no more tables from the leader still answers new containers.

use crate::common::*;
use crate::overlay::{balancer, ingress, join_ingress};
use creel_net::netns::Netns;
use creel_net::{AnnouncementKeys, OverlaySpec, Peer, PresharedKey, Update};
use ring::hmac;
use std::net::Ipv4Addr;

const SECRET: [u8; 32] = [7; 32];
/// The index of the lost node's last table.
const LAST_INDEX: u64 = 10;
const DATABASE: Ipv4Addr = Ipv4Addr::new(10, 20, 0, 2);
const CLIENT: Ipv4Addr = Ipv4Addr::new(10, 20, 0, 3);
const VIP: Ipv4Addr = Ipv4Addr::new(10, 20, 0, 100);

/// The lost node has a database, and has never heard of a container on the other node.
struct Cluster {
    lost: Node,
    other: Node,
    database: Netns,
    client: Netns,
}

fn start(node: &Node, address: Ipv4Addr) -> Netns {
    let id = format!("task{}", address.octets()[3]);
    let netns = node.sandbox(&id);
    node.host()
        .connect(endpoint(&id, "user", "eth0", address))
        .unwrap();
    serve_tcp(&netns, 80, &id);
    netns
}

fn apply(node: &Node, network: &str, fill: impl FnOnce(&mut Update)) {
    let mut update = Update::default();
    fill(&mut update);
    node.host().apply(network, update).unwrap();
}

impl Cluster {
    fn new(world: &World, encrypted: bool) -> Self {
        let (lost, other) = (world.node(1), world.node(2));
        for (node, own, remote) in [(&lost, 1, 2), (&other, 2, 1)] {
            join_ingress(node, own);
            apply(node, "ingress", |u| {
                u.set_peers = vec![peer(ingress(remote), machine_address(remote), true)]
            });
            node.host()
                .create_overlay(OverlaySpec {
                    encrypted,
                    ..overlay("user", 4097)
                })
                .unwrap();
        }
        apply(&other, "user", |update| {
            update.set = vec![balancer(Some(VIP), &[DATABASE], vec![])];
            update.set_peers = vec![Peer {
                key: lost.host().public_key().filter(|_| encrypted),
                preshared_key: encrypted.then_some(PresharedKey([1; 32])),
                ..peer(DATABASE, lost.address, false)
            }];
        });
        let (database, client) = (start(&lost, DATABASE), start(&other, CLIENT));
        let cluster = Self {
            lost,
            other,
            database,
            client,
        };
        cluster.send_empty_table(LAST_INDEX);
        cluster
    }

    fn send_empty_table(&self, index: u64) {
        apply(&self.lost, "user", |update| {
            update.full = true;
            update.announcement_keys = Some(AnnouncementKeys {
                index,
                secret: PresharedKey(SECRET),
                tickets: [].into(),
            });
        });
    }

    /// Gives the other node a ticket that was made for `sender`.
    fn issue_ticket(&self, sender: Ipv4Addr) {
        let index = LAST_INDEX + 1;
        let secret = hmac::Key::new(hmac::HMAC_SHA256, &SECRET);
        let ticket = hmac::sign(&secret, format!("{index} {sender}").as_bytes());
        let tickets = [(
            self.lost.address,
            PresharedKey::try_from(ticket.as_ref()).unwrap(),
        )]
        .into();
        apply(&self.other, "user", |update| {
            update.announcement_keys = Some(AnnouncementKeys {
                index,
                secret: PresharedKey([8; 32]),
                tickets,
            });
        });
    }
}

#[test]
fn a_lost_node_answers_new_containers_also_after_a_restart_of_its_engine() {
    for encrypted in [false, true] {
        let world = World::new();
        let mut cluster = Cluster::new(&world, encrypted);
        cluster.lost.host = None;
        cluster.lost.open();
        cluster.issue_ticket(cluster.other.address);
        assert_eq!(ask(&cluster.client, VIP, 80).unwrap(), "task2 10.20.0.3");
        // More than fit into one packet.
        let later: Vec<_> = (10..30)
            .map(|n| start(&cluster.other, Ipv4Addr::new(10, 20, 0, n)))
            .collect();
        for client in &later {
            ask(client, DATABASE, 80).unwrap();
        }
    }
}

#[test]
fn a_ticket_is_valid_for_one_sender_and_until_the_leader_is_back() {
    let world = World::new();
    let cluster = Cluster::new(&world, false);
    cluster.issue_ticket(machine_address(3));
    assert!(is_closed(&cluster.client, DATABASE, 80));
    cluster.issue_ticket(cluster.other.address);
    ask(&cluster.client, DATABASE, 80).unwrap();
    cluster.send_empty_table(LAST_INDEX + 2);
    std::thread::sleep(SILENCE);
    assert!(is_closed(&cluster.client, DATABASE, 80));
}

#[test]
fn reused_address_drops_its_stale_backend_and_vip_entries() {
    let world = World::new();
    let cluster = Cluster::new(&world, false);
    let former_vip = Ipv4Addr::new(10, 20, 0, 101);
    apply(&cluster.lost, "user", |update| {
        update.set_peers = vec![peer(CLIENT, machine_address(3), false)];
        update.set = vec![balancer(Some(former_vip), &[CLIENT], vec![])];
    });
    cluster.issue_ticket(cluster.other.address);
    ask(&cluster.client, DATABASE, 80).unwrap();
    assert!(
        is_closed(&cluster.database, former_vip, 80),
        "the client is not that service's backend"
    );
    ask(&start(&cluster.other, former_vip), DATABASE, 80).unwrap();
}
