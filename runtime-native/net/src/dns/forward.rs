//! Forwards queries to upstream servers.

use super::resolv_conf::ResolvConf;
use super::sockets::Quota;
use crate::kernel::netns::Netns;
use hickory_proto::op::ResponseCode;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream, UdpSocket};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

const PORT: u16 = 53;
const HEADER: usize = 12;

/// The forwarder, which all sandboxes share.
pub(crate) struct Forwarder {
    /// The node's namespace, in which the thread runs.
    host: Netns,
    rotation: AtomicUsize,
}

impl Forwarder {
    pub(crate) fn new(host: Netns) -> Self {
        Self {
            host,
            rotation: AtomicUsize::new(0),
        }
    }

    /// Asks the servers in their order until one answers. A server that fails or refuses is followed by the next at
    /// once, and a silent one after the timeout; its late answer still counts while there are spare sockets. If all refuse,
    /// returns the first refusal. `from` is the namespace from which the servers are asked; none: the node's.
    pub(crate) async fn query(
        &self,
        question: &[u8],
        conf: &ResolvConf,
        from: Option<&Netns>,
        over_tcp: bool,
        quota: &Quota,
    ) -> Option<Vec<u8>> {
        let mut permits = vec![quota.acquire().await?];
        let mut servers = conf.servers.clone();
        if conf.rotate && !servers.is_empty() {
            let by = self.rotation.fetch_add(1, Ordering::Relaxed) % servers.len();
            servers.rotate_left(by);
        }
        let question: Arc<[u8]> = question.into();
        let mut asked = JoinSet::new();
        let mut refusal = None;
        for _ in 0..conf.attempts {
            for server in servers.clone() {
                if asked.len() == permits.len() {
                    match quota.spare() {
                        Some(permit) => permits.push(permit),
                        None => {
                            asked.shutdown().await;
                            permits.truncate(1);
                        }
                    }
                }
                let socket = self.open(server, from, over_tcp);
                let question = question.clone();
                asked.spawn(async move {
                    let answer = match socket {
                        Ok(socket) => socket.ask(&question, SocketAddr::new(server, PORT)).await,
                        Err(error) => Err(error),
                    };
                    (server, answer)
                });
                let end = Instant::now() + conf.timeout;
                loop {
                    let (failed, answer) = tokio::select! {
                        Some(Ok(done)) = asked.join_next() => done,
                        () = sleep_until(end) => break,
                    };
                    match answer {
                        Ok(answer) if !is_refusal(&answer) => return Some(answer),
                        Ok(answer) => drop(refusal.get_or_insert(answer)),
                        Err(_) => {}
                    }
                    servers.retain(|other| *other != failed);
                    if failed == server {
                        break;
                    }
                }
            }
        }
        refusal
    }

    /// Opens a socket in the namespace `from`. It does not wait in between, so that the thread is back in its own
    /// namespace before it does anything else.
    fn open(&self, server: IpAddr, from: Option<&Netns>, over_tcp: bool) -> io::Result<Upstream> {
        if let Some(netns) = from {
            netns.enter().map_err(io::Error::other)?;
        }
        let socket = match (over_tcp, server) {
            (true, IpAddr::V4(_)) => TcpSocket::new_v4().map(Upstream::Tcp),
            (true, IpAddr::V6(_)) => TcpSocket::new_v6().map(Upstream::Tcp),
            (false, IpAddr::V4(_)) => datagram_socket(Ipv4Addr::UNSPECIFIED.into()),
            (false, IpAddr::V6(_)) => datagram_socket(Ipv6Addr::UNSPECIFIED.into()),
        };
        if from.is_some() {
            self.host.enter().map_err(io::Error::other)?;
        }
        socket
    }
}

enum Upstream {
    Tcp(TcpSocket),
    Udp(UdpSocket),
}

fn datagram_socket(any: IpAddr) -> io::Result<Upstream> {
    let socket = std::net::UdpSocket::bind((any, 0))?;
    socket.set_nonblocking(true)?;
    UdpSocket::from_std(socket).map(Upstream::Udp)
}

impl Upstream {
    /// Sends the question and returns its answer; ignores everything else.
    async fn ask(self, question: &[u8], server: SocketAddr) -> io::Result<Vec<u8>> {
        match self {
            Self::Tcp(socket) => {
                let mut stream = socket.connect(server).await?;
                write_message(&mut stream, question).await?;
                loop {
                    let message = read_message(&mut stream).await?;
                    if is_answer(question, &message) {
                        return Ok(message);
                    }
                }
            }
            Self::Udp(socket) => {
                socket.connect(server).await?;
                socket.send(question).await?;
                loop {
                    socket.readable().await?;
                    let mut message = vec![0u8; usize::from(u16::MAX)];
                    match socket.try_recv(&mut message) {
                        Ok(n) if is_answer(question, &message[..n]) => {
                            message.truncate(n);
                            message.shrink_to_fit();
                            return Ok(message);
                        }
                        Err(e) if e.kind() != io::ErrorKind::WouldBlock => return Err(e),
                        _ => {}
                    }
                }
            }
        }
    }
}

/// Whether a message answers this question: a response with the same id and the same question. A server that could not
/// read the question may leave it out.
fn is_answer(question: &[u8], message: &[u8]) -> bool {
    message.len() >= HEADER
        && question.len() >= HEADER
        && message[..2] == question[..2]
        && message[2] & 0x80 != 0
        && match query_section(message) {
            Some(repeated) => {
                query_section(question).is_some_and(|asked| asked.eq_ignore_ascii_case(repeated))
            }
            None => message[4..6] == [0, 0] && message[3] & 0xf != 0,
        }
}

/// The name, type and class of a message's only query.
fn query_section(message: &[u8]) -> Option<&[u8]> {
    if message.get(4..6)? != [0, 1] {
        return None;
    }
    let mut end = HEADER;
    loop {
        match *message.get(end)? {
            0 => break,
            // A name in the first query cannot refer to an earlier one.
            length if length >= 64 => return None,
            length => end += 1 + usize::from(length),
        }
    }
    message.get(HEADER..end + 5)
}

/// Whether another server may know better: as the C library sees it.
fn is_refusal(answer: &[u8]) -> bool {
    let refusals = [
        ResponseCode::ServFail,
        ResponseCode::NotImp,
        ResponseCode::Refused,
    ];
    refusals.iter().any(|code| code.low() == answer[3] & 0xf)
}

/// Reads one message with its length prefix.
pub(crate) async fn read_message(stream: &mut TcpStream) -> io::Result<Vec<u8>> {
    let length = stream.read_u16().await?;
    let mut message = vec![0u8; usize::from(length)];
    stream.read_exact(&mut message).await?;
    Ok(message)
}

/// Writes one message with its length prefix.
pub(crate) async fn write_message(stream: &mut TcpStream, message: &[u8]) -> io::Result<()> {
    let length = u16::try_from(message.len()).map_err(|_| io::Error::from(io::ErrorKind::InvalidInput))?;
    let mut framed = length.to_be_bytes().to_vec();
    framed.extend_from_slice(message);
    stream.write_all(&framed).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use hickory_proto::op::{Message, MessageType, OpCode, Query};
    use hickory_proto::rr::{Name, RecordType};

    fn question(name: &str) -> Vec<u8> {
        let mut message = Message::new(7, MessageType::Query, OpCode::Query);
        message.add_query(Query::query(Name::from_ascii(name).unwrap(), RecordType::A));
        message.to_vec().unwrap()
    }

    #[test]
    fn response_must_match_the_query_id_and_name() {
        let asked = question("example.org.");
        let as_answer = |mut message: Vec<u8>| {
            message[2] |= 0x80;
            message
        };
        assert!(!is_answer(&asked, &asked));
        assert!(is_answer(&asked, &as_answer(question("EXAMPLE.org."))));
        assert!(!is_answer(&asked, &as_answer(question("example.net."))));
        let mut other = as_answer(asked.clone());
        other[1] ^= 1;
        assert!(!is_answer(&asked, &other));
    }

    #[test]
    fn random_answers_do_not_panic() {
        let asked = question("a.example.org.");
        creel_fuzz::run(&[1, 2, 3], |rng| {
            let mut message = asked.clone();
            message[2] |= 0x80;
            creel_fuzz::bytes(rng, &mut message);
            if is_answer(&asked, &message) {
                let _ = is_refusal(&message);
            }
            let _ = is_answer(&message, &asked);
        });
    }
}
