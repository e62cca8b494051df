//! Connections to receivers.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use creel_distribution::registry::client_tls;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket, UnixDatagram, UnixStream, lookup_host};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;

use super::address::{Address, TlsFiles};
use super::message::Batch;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The longest answer that is read.
const MAX_ANSWER: usize = 4 << 10;

pub trait Duplex: AsyncRead + AsyncWrite + Send + Sync + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Sync + Unpin> Duplex for T {}

/// A connection to a receiver.
pub enum Connection {
    Udp(UdpSocket),
    Datagram(UnixDatagram),
    Stream(Box<dyn Duplex>),
    Plugin(super::plugin::Pipe),
}

impl Connection {
    /// Connects. Receivers of datagrams on other machines are not asked whether they exist.
    pub async fn open(address: &Address) -> io::Result<Self> {
        timeout(CONNECT_TIMEOUT, Self::connect(address))
            .await
            .unwrap_or_else(|_| {
                let text = format!("no answer within {} seconds", CONNECT_TIMEOUT.as_secs());
                Err(io::Error::new(io::ErrorKind::TimedOut, text))
            })
    }

    async fn connect(address: &Address) -> io::Result<Self> {
        match address {
            Address::Plugin { .. } => Err(io::ErrorKind::Unsupported.into()),
            Address::Udp(host) => {
                let unknown = || io::Error::new(io::ErrorKind::NotFound, "the host has no address");
                let to = lookup_host(host).await?.next().ok_or_else(unknown)?;
                let from: SocketAddr = match to {
                    SocketAddr::V4(_) => (Ipv4Addr::UNSPECIFIED, 0).into(),
                    SocketAddr::V6(_) => (Ipv6Addr::UNSPECIFIED, 0).into(),
                };
                let socket = UdpSocket::bind(from).await?;
                socket.connect(to).await?;
                Ok(Self::Udp(socket))
            }
            Address::Tcp(host) => Ok(Self::Stream(Box::new(TcpStream::connect(host).await?))),
            Address::Tls(host, files) => {
                let connector = TlsConnector::from(Arc::new(tls_config(files)?));
                let name = host.rsplit_once(':').map_or(host.as_str(), |(name, _)| name);
                let name = name.trim_matches(['[', ']']).to_owned();
                let name = ServerName::try_from(name).map_err(io::Error::other)?;
                let stream = TcpStream::connect(host).await?;
                Ok(Self::Stream(Box::new(connector.connect(name, stream).await?)))
            }
            Address::Unix(path) => {
                let socket = UnixDatagram::unbound()?;
                match socket.connect(path) {
                    Ok(()) => Ok(Self::Datagram(socket)),
                    // A stream socket.
                    Err(error) if error.raw_os_error() == Some(libc::EPROTOTYPE) => {
                        Ok(Self::Stream(Box::new(UnixStream::connect(path).await?)))
                    }
                    Err(error) => Err(error),
                }
            }
        }
    }

    /// Sends a batch, and waits for its acknowledgement if it has to have one. The receiver may take no data for `limit`.
    pub async fn send(&mut self, batch: &Batch, limit: Duration) -> io::Result<()> {
        let late = |_| {
            let text = format!("it took no data for {} seconds", limit.as_secs_f32());
            io::Error::new(io::ErrorKind::TimedOut, text)
        };
        match self {
            Self::Plugin(pipe) => pipe.send(&batch.packets.concat()).await?,
            Self::Udp(socket) => {
                for packet in &batch.packets {
                    // An error may be about an earlier packet.
                    if socket.send(packet).await.is_err() {
                        socket.send(packet).await?;
                    }
                }
            }
            Self::Datagram(socket) => {
                for packet in &batch.packets {
                    timeout(limit, socket.send(packet)).await.map_err(late)??;
                }
            }
            Self::Stream(stream) => {
                drop_input(stream).await?;
                for chunk in batch.packets.concat().chunks(64 << 10) {
                    timeout(limit, stream.write_all(chunk)).await.map_err(late)??;
                }
                stream.flush().await?;
                if let Some(expected) = &batch.acknowledgement {
                    timeout(limit, acknowledged(stream, expected.as_bytes()))
                        .await
                        .map_err(late)??;
                }
            }
        }
        Ok(())
    }
}

/// Drops what has been received. It is an error if the receiver has closed the connection: what is written after that is
/// lost, and only a later write fails.
async fn drop_input(stream: &mut Box<dyn Duplex>) -> io::Result<()> {
    let mut buffer = [0; 1024];
    while let Ok(read) = timeout(Duration::ZERO, stream.read(&mut buffer)).await {
        if read? == 0 {
            return Err(closed());
        }
    }
    Ok(())
}

async fn acknowledged(stream: &mut Box<dyn Duplex>, expected: &[u8]) -> io::Result<()> {
    let mut answer = Vec::new();
    while answer.len() < MAX_ANSWER {
        if stream.read_buf(&mut answer).await? == 0 {
            return Err(closed());
        }
        if answer.windows(expected.len()).any(|part| part == expected) {
            return Ok(());
        }
    }
    Err(io::Error::other("its answers do not acknowledge the messages"))
}

fn closed() -> io::Error {
    io::Error::new(io::ErrorKind::ConnectionAborted, "it closed the connection")
}

fn tls_config(files: &TlsFiles) -> io::Result<tokio_rustls::rustls::ClientConfig> {
    let identity = files.certificate.as_deref().zip(files.key.as_deref());
    client_tls(files.authorities.as_deref(), identity, !files.skip_verify).map_err(io::Error::other)
}
