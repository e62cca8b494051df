//! The PROXY protocol, in both versions: a balancer begins a connection with the address of its client.

use crate::system::sockets::begins_with;
use std::io;
use std::net::IpAddr;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::net::TcpStream;

const TEXT: &[u8] = b"PROXY ";
const BINARY: &[u8] = b"\r\n\r\n\0\r\nQUIT\n";
const MAX_LINE_BYTES: usize = 107;

#[derive(Debug, PartialEq)]
pub enum Told {
    /// There is no header.
    Nothing,
    /// The balancer speaks for itself, as in a health check, or for a client without an address.
    NoClient,
    Client(IpAddr),
}

pub fn is_header(start: &[u8]) -> bool {
    start.starts_with(TEXT) || start.starts_with(BINARY)
}

/// Reads the header if there is one.
pub async fn client(stream: &mut TcpStream) -> io::Result<Told> {
    let client = if begins_with(stream, TEXT).await? {
        from_text(stream).await?
    } else if begins_with(stream, BINARY).await? {
        from_binary(stream).await?
    } else {
        return Ok(Told::Nothing);
    };
    Ok(client.map_or(Told::NoClient, |client| Told::Client(client.to_canonical())))
}

pub(super) async fn from_text(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Option<IpAddr>> {
    let mut line = String::new();
    while !line.ends_with("\r\n") && line.len() < MAX_LINE_BYTES {
        line.push(stream.read_u8().await?.into());
    }
    match line
        .strip_suffix("\r\n")
        .unwrap_or_default()
        .split(' ')
        .collect::<Vec<_>>()[..]
    {
        [_, "UNKNOWN", ..] => Ok(None),
        [_, "TCP4" | "TCP6", source, _, _, _] => source.parse().map(Some).map_err(io::Error::other),
        _ => Err(io::ErrorKind::InvalidData.into()),
    }
}

pub(super) async fn from_binary(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Option<IpAddr>> {
    const LOCAL: u8 = 0x20;
    const PROXIED: u8 = 0x21;
    let mut start = [0; 16];
    stream.read_exact(&mut start).await?;
    let [.., command, family, high, low] = start;
    let mut addresses = vec![0; u16::from_be_bytes([high, low]).into()];
    stream.read_exact(&mut addresses).await?;
    let client = match (command, family >> 4) {
        // too short for two addresses and two ports
        (PROXIED, 1) if addresses.len() < 12 => None,
        (PROXIED, 2) if addresses.len() < 36 => None,
        (PROXIED, 1) => addresses.first_chunk::<4>().map(|source| IpAddr::from(*source)),
        (PROXIED, 2) => addresses.first_chunk::<16>().map(|source| IpAddr::from(*source)),
        (PROXIED | LOCAL, _) => return Ok(None),
        _ => None,
    };
    client.map(Some).ok_or_else(|| io::ErrorKind::InvalidData.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::AsyncWriteExt;
    use tokio::net::TcpListener;

    /// The client, and what is left for HTTP. The first bytes come alone.
    async fn read(sent: Vec<u8>) -> io::Result<(Told, String)> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let mut balancer = TcpStream::connect(listener.local_addr()?).await?;
        let (mut stream, _) = listener.accept().await?;
        balancer.write_all(&sent[..2]).await?;
        tokio::spawn(async move { balancer.write_all(&sent[2..]).await });
        let (client, mut rest) = (client(&mut stream).await?, String::new());
        stream.read_to_string(&mut rest).await?;
        Ok((client, rest))
    }

    #[tokio::test]
    async fn reads_the_header_and_no_more() {
        let binary = |rest: &[u8]| [BINARY, rest].concat();
        let from = |address: &str| Told::Client(address.parse().unwrap());
        let with_extension = [
            0x21, 0x11, 0, 16, 192, 0, 2, 7, 10, 0, 0, 1, 0, 1, 0, 80, 4, 0, 1, 0,
        ];
        for (header, client) in [
            (
                b"PROXY TCP4 192.0.2.7 10.0.0.1 1 80\r\n".to_vec(),
                from("192.0.2.7"),
            ),
            (
                b"PROXY TCP6 2001:db8::7 ::1 1 80\r\n".to_vec(),
                from("2001:db8::7"),
            ),
            (b"PROXY UNKNOWN\r\n".to_vec(), Told::NoClient),
            (binary(&with_extension), from("192.0.2.7")),
            (
                binary(&[&[0x21, 0x21, 0, 36][..], &[0; 15], &[1], &[0; 20]].concat()),
                from("::1"),
            ),
            (binary(&[0x20, 0, 0, 0]), Told::NoClient),
            (Vec::new(), Told::Nothing),
        ] {
            let read = read([&header[..], b"PROPFIND /"].concat()).await.unwrap();
            assert_eq!(read, (client, "PROPFIND /".into()));
        }
    }

    #[tokio::test]
    async fn refuses_a_broken_header() {
        for header in [
            b"PROXY TCP4 somebody 10.0.0.1 1 80\r\n".to_vec(),
            [TEXT, &[b'a'; 200]].concat(),
            [BINARY, &[0x21, 0x11, 0, 1, 192]].concat(),
            [BINARY, &[0x21, 0x11, 0, 4, 192, 0, 2, 7]].concat(),
            [BINARY, &[0x31, 0x11, 0, 0]].concat(),
        ] {
            assert!(read(header).await.is_err());
        }
    }
}
