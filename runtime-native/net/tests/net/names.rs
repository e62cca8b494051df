//! Names inside sandboxes, on sockets as a container's libc uses them.

use crate::common::*;
use creel_net::netns::Netns;
use creel_net::{Backend, Balancer, DnsConfig, Update};
use hickory_proto::op::{Message, MessageType, OpCode, Query, ResponseCode};
use hickory_proto::rr::rdata::A;
use hickory_proto::rr::{Name, RData, Record, RecordType};
use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::str::FromStr;
use std::time::Duration;

const RESOLVER: (Ipv4Addr, u16) = (Ipv4Addr::new(127, 0, 0, 11), 53);

fn question(name: &str, kind: RecordType) -> Vec<u8> {
    let mut message = Message::new(4711, MessageType::Query, OpCode::Query);
    message.metadata.recursion_desired = true;
    message.add_query(Query::query(Name::from_str(name).unwrap(), kind));
    message.to_vec().unwrap()
}

fn resolve(netns: &Netns, name: &str, kind: RecordType) -> Message {
    resolve_within(WAIT, netns, name, kind).unwrap()
}

fn resolve_within(wait: Duration, netns: &Netns, name: &str, kind: RecordType) -> std::io::Result<Message> {
    let socket = netns.run(|| UdpSocket::bind("127.0.0.1:0")).unwrap().unwrap();
    socket.set_read_timeout(Some(wait)).unwrap();
    socket.connect(RESOLVER).unwrap();
    socket.send(&question(name, kind)).unwrap();
    let mut buffer = [0u8; 4096];
    let n = socket.recv(&mut buffer)?;
    Ok(Message::from_vec(&buffer[..n]).unwrap())
}

fn resolve_by_tcp(netns: &Netns, name: &str, kind: RecordType) -> Message {
    let to = SocketAddr::new(RESOLVER.0.into(), RESOLVER.1);
    let mut stream = netns
        .run(|| TcpStream::connect_timeout(&to, WAIT))
        .unwrap()
        .unwrap();
    stream.set_read_timeout(Some(WAIT)).unwrap();
    let question = question(name, kind);
    stream.write_all(&(question.len() as u16).to_be_bytes()).unwrap();
    stream.write_all(&question).unwrap();
    let mut length = [0u8; 2];
    stream.read_exact(&mut length).unwrap();
    let mut answer = vec![0u8; u16::from_be_bytes(length).into()];
    stream.read_exact(&mut answer).unwrap();
    Message::from_vec(&answer).unwrap()
}

fn addresses(message: &Message) -> Vec<Ipv4Addr> {
    assert_eq!(message.metadata.response_code, ResponseCode::NoError);
    assert_eq!(message.metadata.id, 4711);
    let mut found: Vec<_> = message
        .answers
        .iter()
        .filter_map(|r| match r.data {
            RData::A(A(address)) => Some(address),
            _ => None,
        })
        .collect();
    found.sort_unstable();
    found
}

/// A DNS server on port 53 of `address`. It answers all names with 203.0.113.N, where N is the end of its own address,
/// but `silent.…` never, `slow.…` after three seconds, and `refusedN.…` with a refusal.
fn dns_server(netns: &Netns, address: [u8; 4]) {
    let socket = netns
        .run(|| UdpSocket::bind((Ipv4Addr::from(address), 53)))
        .unwrap()
        .unwrap();
    std::thread::spawn(move || {
        let mut buffer = [0u8; 4096];
        while let Ok((n, from)) = socket.recv_from(&mut buffer) {
            let asked = Message::from_vec(&buffer[..n]).unwrap();
            let mut answer = Message::response(asked.metadata.id, OpCode::Query);
            let name = asked.queries[0].name.clone();
            answer.add_queries(asked.queries);
            let behaviour = String::from_utf8_lossy(name.iter().next().unwrap_or_default()).into_owned();
            if behaviour == format!("refused{}", address[3]) {
                answer.metadata.response_code = ResponseCode::Refused;
            } else {
                let data = RData::A(A(Ipv4Addr::new(203, 0, 113, address[3])));
                answer.add_answer(Record::from_rdata(name, 60, data));
            }
            let (socket, answer) = (socket.try_clone().unwrap(), answer.to_vec().unwrap());
            match behaviour.as_str() {
                "silent" => {}
                "slow" => drop(std::thread::spawn(move || {
                    std::thread::sleep(Duration::from_secs(3));
                    let _ = socket.send_to(&answer, from);
                })),
                _ => drop(socket.send_to(&answer, from)),
            }
        }
    });
}

#[test]
fn container_names_and_external_names_resolve() {
    let world = World::new();
    let mut node = world.node(1);
    node.host().create_bridge(bridge("net-a", 1)).unwrap();
    let mut inner = bridge("net-b", 2);
    inner.internal = true;
    node.host().create_bridge(inner).unwrap();
    let db = Ipv4Addr::new(172, 30, 1, 2);
    let asker = node.sandbox("asker");
    let _db = node.sandbox("db");
    let far = node.sandbox("far");
    let mut e = endpoint("db", "net-a", "eth0", db);
    e.dns_names = vec!["db-1".into(), "db".into()];
    node.host().connect(e).unwrap();
    let mut e = endpoint("asker", "net-a", "eth0", Ipv4Addr::new(172, 30, 1, 3));
    e.dns_names = vec!["asker".into()];
    node.host().connect(e).unwrap();
    let mut e = endpoint("far", "net-b", "eth0", Ipv4Addr::new(172, 30, 2, 2));
    e.dns_names = vec!["far".into()];
    node.host().connect(e).unwrap();

    assert_eq!(addresses(&resolve(&asker, "db.", RecordType::A)), [db]);
    assert_eq!(addresses(&resolve(&asker, "DB-1.", RecordType::A)), [db]);
    assert_eq!(addresses(&resolve_by_tcp(&asker, "db.", RecordType::A)), [db]);
    node.host().name_network("net-a", "Shop");
    assert_eq!(addresses(&resolve(&asker, "db.shop.", RecordType::A)), [db]);
    let six = resolve(&asker, "db.", RecordType::AAAA);
    assert_eq!(
        (six.metadata.response_code, six.answers.len()),
        (ResponseCode::NoError, 0)
    );
    let back = resolve(&asker, "2.1.30.172.in-addr.arpa.", RecordType::PTR);
    assert_eq!(back.answers[0].data.to_string(), "db-1.shop.");
    let unseen = resolve(&far, "db.", RecordType::A);
    assert_eq!(
        unseen.metadata.response_code,
        ResponseCode::NXDomain,
        "other networks' names are not seen"
    );

    let nobody = resolve(&asker, "example.org.", RecordType::A);
    assert_eq!(
        nobody.metadata.response_code,
        ResponseCode::ServFail,
        "nobody outside answers"
    );
    dns_server(&node.netns, [127, 0, 0, 1]);
    assert_eq!(
        addresses(&resolve(&asker, "example.org.", RecordType::A)),
        [Ipv4Addr::new(203, 0, 113, 1)]
    );
    node.host = None;
    node.open();
    assert_eq!(
        addresses(&resolve(&asker, "example.org.", RecordType::A)),
        [Ipv4Addr::new(203, 0, 113, 1)]
    );
    assert_eq!(
        addresses(&resolve(&asker, "db.", RecordType::A)),
        [db],
        "after a restart"
    );

    // Port 53 stays the container's own.
    let own = asker.run(|| {
        (
            UdpSocket::bind("0.0.0.0:53").is_ok(),
            TcpListener::bind("0.0.0.0:53").is_ok(),
        )
    });
    assert_eq!(own.unwrap(), (true, true));

    node.host()
        .set_endpoint_names("db", "net-a", vec!["store".into()])
        .unwrap();
    assert_eq!(addresses(&resolve(&asker, "store.", RecordType::A)), [db]);
    node.host().delete_sandboxes(&["db".into()]).unwrap();
    let gone = resolve(&asker, "store.", RecordType::A);
    assert_ne!(addresses(&gone), [db]);
}

#[test]
fn service_and_task_names_resolve() {
    let world = World::new();
    let node = world.node(1);
    node.host().create_overlay(overlay("user", 4097)).unwrap();
    let asker = node.sandbox("asker");
    let mut e = endpoint("asker", "user", "eth0", Ipv4Addr::new(10, 20, 0, 2));
    e.dns_names = vec!["asker".into()];
    node.host().connect(e).unwrap();
    let all: Vec<_> = (0..100).map(|n| Ipv4Addr::new(10, 20, 0, 100 + n)).collect();
    let vip = Ipv4Addr::new(10, 20, 0, 5);
    let named = |n: usize| Backend {
        address: all[n],
        names: vec![format!("web.{}", n + 1)],
        replica: None,
    };
    let service = |id: &str, vip, n| Balancer {
        id: id.into(),
        vip,
        names: vec![id.into()],
        backends: (0..n).map(named).collect(),
        ..Balancer::default()
    };
    let update = Update {
        set: vec![service("web", Some(vip), 100), service("rr", None, 3)],
        ..Update::default()
    };
    node.host().apply("user", update).unwrap();

    assert_eq!(addresses(&resolve(&asker, "web.", RecordType::A)), [vip]);
    assert_eq!(addresses(&resolve(&asker, "web.7.", RecordType::A)), [all[6]]);
    assert_eq!(addresses(&resolve(&asker, "rr.", RecordType::A)), all[..3]);
    assert_eq!(addresses(&resolve(&asker, "tasks.rr.", RecordType::A)), all[..3]);
    let first = |_| resolve(&asker, "rr.", RecordType::A).answers[0].data.to_string();
    let firsts: std::collections::BTreeSet<_> = (0..6).map(first).collect();
    assert_eq!(firsts.len(), 3, "in turn");
    let cut = resolve(&asker, "tasks.web.", RecordType::A);
    assert!(cut.metadata.truncation && !cut.answers.is_empty() && cut.to_vec().unwrap().len() <= 512);
    assert_eq!(
        addresses(&resolve_by_tcp(&asker, "tasks.web.", RecordType::A)),
        all
    );
}

#[test]
fn external_queries_are_forwarded_according_to_resolv_conf() {
    let world = World::new();
    let node = world.node(1);
    node.host().create_bridge(bridge("net-a", 1)).unwrap();
    let connect = |id: &str, last, dns| {
        let path = node.host().create_sandbox(id, dns, None).unwrap();
        let mut e = endpoint(id, "net-a", "eth0", Ipv4Addr::new(172, 30, 1, last));
        e.dns_names = vec![id.into()];
        node.host().connect(e).unwrap();
        Netns::open(&path).unwrap()
    };
    let asker = connect("asker", 2, DnsConfig::default());
    for last in [2, 3, 4] {
        dns_server(&node.netns, [127, 0, 0, last]);
    }
    let write = |text: &str| std::fs::write(node.resolv_conf(), text).unwrap();
    let ask = |name: &str| addresses(&resolve(&asker, name, RecordType::A));
    let by = |last| [Ipv4Addr::new(203, 0, 113, last)];

    write("nameserver 127.0.0.2\nnameserver 127.0.0.3\n");
    assert_eq!(ask("example.org."), by(2), "in their order");
    assert_eq!(ask("refused2.example.org."), by(3), "another may know it");
    assert_eq!(ask("slow.example.org."), by(2), "three seconds are not too late");
    write("nameserver 127.0.0.4\noptions timeout:4 attempts:1\n");
    assert_eq!(ask("example.org."), by(4), "the file has changed");
    let refused = resolve(&asker, "refused4.example.org.", RecordType::A);
    assert_eq!(refused.metadata.response_code, ResponseCode::Refused);
    let silent = resolve(&asker, "silent.example.org.", RecordType::A);
    assert_eq!(silent.metadata.response_code, ResponseCode::ServFail);
    assert_eq!(
        ask("example.org."),
        by(4),
        "one unanswered question says nothing about others"
    );
    write("nameserver 127.0.0.9\nnameserver 127.0.0.3\n");
    assert_eq!(ask("example.org."), by(3), "nobody listens at the first");
    write("nameserver 127.0.0.2\nnameserver 127.0.0.3\noptions rotate\n");
    assert_ne!(ask("example.org."), ask("example.org."), "in turn");

    let own = DnsConfig {
        servers: vec![Ipv4Addr::new(127, 0, 0, 7).into()],
        ..DnsConfig::default()
    };
    let own = connect("own", 3, own);
    dns_server(&own, [127, 0, 0, 7]);
    assert_eq!(
        addresses(&resolve(&own, "example.org.", RecordType::A)),
        by(7),
        "a container's own servers are asked from its namespace"
    );
}

#[test]
fn resolver_survives_malformed_queries() {
    let world = World::new();
    let node = world.node(1);
    node.host().create_bridge(bridge("net-a", 1)).unwrap();
    let [bad, good] = [("bad", 2), ("good", 3)].map(|(id, last)| {
        let netns = node.sandbox(id);
        let mut e = endpoint(id, "net-a", "eth0", Ipv4Addr::new(172, 30, 1, last));
        e.dns_names = vec![id.into()];
        node.host().connect(e).unwrap();
        netns
    });
    let socket = bad.run(|| UdpSocket::bind("127.0.0.1:0")).unwrap().unwrap();
    socket.connect(RESOLVER).unwrap();
    creel_fuzz::run(&[1, 2, 3], |rng| {
        let mut bytes = question("good.", RecordType::A);
        creel_fuzz::bytes(rng, &mut bytes);
        let _ = socket.send(&bytes);
    });
    assert_eq!(
        addresses(&resolve(&good, "bad.", RecordType::A)),
        [Ipv4Addr::new(172, 30, 1, 2)]
    );
    // The garbage may still fill the queue of its own socket, and the kernel then drops a question: a resolver asks again.
    let answer =
        (0..30).find_map(|_| resolve_within(Duration::from_secs(1), &bad, "good.", RecordType::A).ok());
    assert_eq!(addresses(&answer.unwrap()), [Ipv4Addr::new(172, 30, 1, 3)]);
}

/// A node whose resolv.conf has these lines, and containers on it.
fn node_with_clients<const N: usize>(world: &World, resolv_conf: &str) -> (Node, [Netns; N]) {
    raise_file_limit();
    let node = world.node(1);
    node.host().create_bridge(bridge("net-a", 1)).unwrap();
    std::fs::write(node.resolv_conf(), resolv_conf).unwrap();
    let clients = std::array::from_fn(|n| {
        let id = format!("client{n}");
        let netns = node.sandbox(&id);
        let mut e = endpoint(&id, "net-a", "eth0", Ipv4Addr::new(172, 30, 1, 2 + n as u8));
        e.dns_names = vec![id];
        node.host().connect(e).unwrap();
        netns
    });
    (node, clients)
}

/// Sends so many queries, and returns when the resolver has read them.
fn send_queries(client: &Netns, name: &str, count: usize) -> UdpSocket {
    let socket = client.run(|| UdpSocket::bind("127.0.0.1:0")).unwrap().unwrap();
    socket.set_read_timeout(Some(WAIT)).unwrap();
    socket.connect(RESOLVER).unwrap();
    for n in 1..=count {
        socket.send(&question(name, RecordType::A)).unwrap();
        if n % 100 == 0 || n == count {
            resolve(client, "client0.", RecordType::A);
        }
    }
    socket
}

#[test]
fn a_container_has_1024_pending_queries_and_does_not_starve_its_neighbours() {
    let world = World::new();
    let (node, [quiet, busy @ ..]) =
        node_with_clients::<6>(&world, "nameserver 127.0.0.2\noptions timeout:30\n");
    dns_server(&node.netns, [127, 0, 0, 2]);
    let found = [Ipv4Addr::new(203, 0, 113, 2)];
    // The server's socket may be full of the other queries.
    let ask = |client| {
        let once = |_| resolve_within(Duration::from_secs(2), client, "example.org.", RecordType::A).ok();
        addresses(&(0..10).find_map(once).unwrap())
    };
    send_queries(&busy[0], "silent.example.org.", 1000);
    assert_eq!(ask(&busy[0]), found);

    send_queries(&busy[0], "silent.example.org.", 100);
    let asked = std::time::Instant::now();
    let late = resolve(&busy[0], "example.org.", RecordType::A);
    assert_eq!(late.metadata.response_code, ResponseCode::ServFail);
    assert!(asked.elapsed() >= Duration::from_secs(4), "it has waited");

    for client in &busy[1..] {
        send_queries(client, "silent.example.org.", 1100);
    }
    assert_eq!(ask(&quiet), found);
}

#[test]
fn queries_for_a_dead_domain_do_not_hold_a_socket_for_each_attempt() {
    let world = World::new();
    let conf = "nameserver 127.0.0.2\noptions timeout:1 attempts:5\n";
    let (node, [client]) = node_with_clients(&world, conf);
    dns_server(&node.netns, [127, 0, 0, 2]);
    let dead = send_queries(&client, "silent.example.org.", 600);
    dead.set_nonblocking(true).unwrap();
    let mut most = 0;
    while dead.recv(&mut [0; 512]).is_err() {
        let sockets = shell(&node.netns, "ss -Hun dst 127.0.0.2:53 | wc -l");
        most = most.max(sockets.parse().unwrap());
        std::thread::sleep(Duration::from_millis(200));
    }
    assert!((1..900).contains(&most), "{most} sockets");
}
