//! Builds the response to a DNS query, without I/O.

use super::names::{SandboxView, Tables};
use hickory_proto::op::{Edns, Message, MessageType, OpCode, Query, ResponseCode};
use hickory_proto::rr::rdata::{A, AAAA, PTR};
use hickory_proto::rr::{DNSClass, Name, RData, Record, RecordType};
use std::net::IpAddr;
use std::str::FromStr;

/// Short, because tasks start and stop often.
const TTL: u32 = 5;
const UDP_SIZE: u16 = 1232;
const SMALLEST: u16 = 512;

/// What the server does with a query.
#[derive(Debug)]
pub(crate) enum Outcome {
    Reply(Vec<u8>),
    Forward,
    Ignore,
}

/// Answers a query from the names that are visible to a sandbox. `rotation` rotates the addresses; responses by
/// `datagram` are limited in size.
pub(crate) fn answer(
    bytes: &[u8],
    tables: &Tables,
    view: &SandboxView,
    rotation: usize,
    datagram: bool,
) -> Outcome {
    let Ok(question) = Message::from_vec(bytes) else {
        return match bytes {
            // Never respond to a response, or two servers could go on forever.
            [high, low, flags, ..] if flags & 0x80 == 0 => reply(Message::error_msg(
                u16::from_be_bytes([*high, *low]),
                OpCode::Query,
                ResponseCode::FormErr,
            )),
            _ => Outcome::Ignore,
        };
    };
    if question.metadata.message_type != MessageType::Query {
        return Outcome::Ignore;
    }
    if question.metadata.op_code != OpCode::Query {
        return reply(response(&question, ResponseCode::NotImp));
    }
    let [query] = &question.queries[..] else {
        return reply(response(&question, ResponseCode::FormErr));
    };
    let Some(records) = records(query, tables, view, rotation) else {
        return match view.upstream {
            None => reply(response(&question, ResponseCode::NXDomain)),
            Some(_) => Outcome::Forward,
        };
    };
    let mut message = response(&question, ResponseCode::NoError);
    message.insert_answers(records);
    if datagram {
        let limit = question
            .edns
            .as_ref()
            .map_or(SMALLEST, |e| e.max_payload().clamp(SMALLEST, UDP_SIZE));
        truncate(&mut message, usize::from(limit));
    }
    reply(message)
}

/// The response if no upstream resolver answered.
pub(crate) fn failure(bytes: &[u8]) -> Option<Vec<u8>> {
    let question = Message::from_vec(bytes).ok()?;
    response(&question, ResponseCode::ServFail).to_vec().ok()
}

/// The records of a name, empty if it has none of the requested type; `None` if the name is unknown.
fn records(query: &Query, tables: &Tables, view: &SandboxView, rotation: usize) -> Option<Vec<Record>> {
    if query.query_class != DNSClass::IN {
        return None;
    }
    let record = |data| Record::from_rdata(query.name.clone(), TTL, data);
    if query.query_type == RecordType::PTR
        && let Some(address) = reversed(&query.name)
    {
        let name = Name::from_str(&format!("{}.", tables.name(view, address)?)).ok()?;
        return Some(vec![record(RData::PTR(PTR(name)))]);
    }
    let name = query.name.to_ascii().trim_end_matches('.').to_ascii_lowercase();
    let (addresses, rotation) = match tables.own_addresses(view, &name) {
        Some(ordered) => (ordered, 0),
        None => (tables.addresses(view, &name)?, rotation),
    };
    let wanted = addresses
        .iter()
        .filter_map(|address| match (address, query.query_type) {
            (IpAddr::V4(v4), RecordType::A | RecordType::ANY) => Some(RData::A(A(*v4))),
            (IpAddr::V6(v6), RecordType::AAAA | RecordType::ANY) => Some(RData::AAAA(AAAA(*v6))),
            _ => None,
        });
    let mut records: Vec<_> = wanted.map(record).collect();
    if !records.is_empty() {
        let by = rotation % records.len();
        records.rotate_left(by);
    }
    Some(records)
}

fn reversed(name: &Name) -> Option<IpAddr> {
    let net = name.parse_arpa_name().ok()?;
    (net.prefix_len() == net.max_prefix_len()).then_some(net.addr())
}

fn response(question: &Message, code: ResponseCode) -> Message {
    let mut message = Message::response(question.metadata.id, question.metadata.op_code);
    message.metadata.recursion_desired = question.metadata.recursion_desired;
    message.metadata.recursion_available = true;
    message.metadata.response_code = code;
    message.add_queries(question.queries.iter().cloned());
    if question.edns.is_some() {
        let mut edns = Edns::new();
        edns.set_max_payload(UDP_SIZE);
        message.set_edns(edns);
    }
    message
}

/// Truncates a response to the size of a datagram and sets the truncation flag.
fn truncate(message: &mut Message, limit: usize) {
    while let Ok(bytes) = message.to_vec() {
        if bytes.len() <= limit || message.answers.is_empty() {
            return;
        }
        message.metadata.truncation = true;
        let fewer = message.answers.len() * limit / bytes.len();
        message.answers.truncate(fewer);
    }
}

fn reply(message: Message) -> Outcome {
    message.to_vec().map_or(Outcome::Ignore, Outcome::Reply)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::Ipv4Addr;

    /// A name that refers to itself, and one that refers to a name that refers back.
    const LOOPS: [&[u8]; 2] = [
        b"\0\x07\x01\0\0\x01\0\0\0\0\0\0\xc0\x0c\0\x01\0\x01",
        b"\0\x07\x01\0\0\x02\0\0\0\0\0\0\x01a\xc0\x12\0\x01\0\x01\xc0\x0c\0\x01\0\x01",
    ];

    #[test]
    fn random_queries_are_answered_or_ignored() {
        let (mut tables, view) = (Tables::default(), SandboxView::of(&["net"]));
        let names = super::super::names::NetworkNames::new("mesh", [("db", Ipv4Addr::new(10, 0, 0, 2))]);
        tables.networks.insert("net".into(), names);
        for looping in LOOPS {
            assert!(matches!(
                answer(looping, &tables, &view, 0, true),
                Outcome::Reply(_)
            ));
        }
        let mut query = Message::new(7, MessageType::Query, OpCode::Query);
        query.add_query(Query::query(Name::from_ascii("db.mesh.").unwrap(), RecordType::A));
        query.set_edns(Edns::new());
        let good = query.to_vec().unwrap();
        creel_fuzz::run(&[1, 2, 3], |rng| {
            let mut bytes = match rng.below(4) {
                0 => LOOPS[rng.below(2)].to_vec(),
                _ => good.clone(),
            };
            creel_fuzz::bytes(rng, &mut bytes);
            if let Outcome::Reply(reply) = answer(&bytes, &tables, &view, rng.below(9), true) {
                assert!(reply[..2] == bytes[..2] && reply[2] & 0x80 != 0);
                assert!(reply.len() <= usize::from(UDP_SIZE));
            }
            let _ = failure(&bytes);
        });
    }
}
