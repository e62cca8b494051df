//! `creel-engine relay`: carries a program's input and output to another node, encrypted, so that creeld need not.
//!
//! creeld has authenticated both nodes on a TCP connection, and then hands it over. The descriptors of this process:
//!
//! | descriptor | is |
//! |---|---|
//! | 0, 1 | stream sockets from and to the program |
//! | 3 | a UNIX socket of creeld, which sends the secret and gets lines with the bytes received so far. The relay ends with it |
//! | 4 | the connection |

mod tls;

use std::future::poll_fn;
use std::io;
use std::os::fd::{BorrowedFd, OwnedFd, RawFd};
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::Poll;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader, ReadBuf};
use tokio::net::{TcpStream, UnixStream};
use tokio::time::timeout;

pub use tls::Side;

const BUFFER: usize = 256 << 10;
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(30);
const REPORT_EVERY: Duration = Duration::from_millis(500);
const BATCH_EVERY: Duration = Duration::from_millis(100);
/// After a batch of this size there is no pause, so that batching does not limit the throughput.
const FULL_BATCH: usize = 1 << 20;

/// Relays until the other node or creeld closes its connection. Call it first in a process, as it takes descriptors by number.
///
/// With `batch`, the program's small writes collect in its socket and are sent together, which saves both nodes many wake-ups.
pub fn run(side: Side, batch: bool) -> io::Result<()> {
    let [input, output, control, connection] = [0, 1, 3, 4].map(inherited);
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(async {
        let (input, output, mut control) = (unix(input?)?, unix(output?)?, unix(control?)?);
        let connection = BufReader::with_capacity(BUFFER, TcpStream::from_std(connection?.into())?);
        let handshake = async {
            let mut secret = tls::Secret::default();
            control.read_exact(&mut secret).await?;
            tls::handshake(side, &secret, connection).await
        };
        let remote = timeout(HANDSHAKE_TIMEOUT, handshake).await??;
        let received = AtomicU64::new(0);
        tokio::select! {
            ended = join(input, output, remote, &received, batch) => {
                // Only the program knows whether it has all that it needs, so this is no failure of the relay.
                if let Err(error) = ended {
                    eprintln!("the connection to the other node has ended: {error}");
                }
            }
            () = report(control, &received) => {}
        }
        Ok(())
    })
}

/// A copy of the descriptor. The original stays open, so that the program sees the end only after this process has said why.
fn inherited(number: RawFd) -> io::Result<OwnedFd> {
    // SAFETY: nothing in this process closes it, and the call fails for a number that is not open.
    let copy = rustix::io::fcntl_dupfd_cloexec(unsafe { BorrowedFd::borrow_raw(number) }, 5)?;
    rustix::io::ioctl_fionbio(&copy, true)?;
    Ok(copy)
}

fn unix(socket: OwnedFd) -> io::Result<UnixStream> {
    UnixStream::from_std(socket.into())
}

/// Copies in both directions, until the other node has ended its side. What a program writes before it ends still arrives.
async fn join(
    input: UnixStream,
    output: UnixStream,
    remote: impl AsyncRead + AsyncWrite,
    received: &AtomicU64,
    batch: bool,
) -> io::Result<()> {
    let (mut from_remote, mut to_remote) = tokio::io::split(remote);
    let send = async {
        // An error means that the program or the other node has gone; the other direction reports the latter.
        let _ = pump(input, &mut to_remote, &AtomicU64::new(0), batch).await;
        let _ = to_remote.shutdown().await;
        std::future::pending().await
    };
    let receive = async {
        match pump(&mut from_remote, output, received, false).await {
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => {
                pump(from_remote, tokio::io::sink(), received, false).await
            }
            ended => ended,
        }
    };
    tokio::select! {
        ended = send => ended,
        ended = receive => ended,
    }
}

/// Copies until the end of `from`. Each write takes all that has arrived, since TLS delivers small records.
async fn pump(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    copied: &AtomicU64,
    batch: bool,
) -> io::Result<()> {
    let mut buffer = vec![0; BUFFER];
    let mut batched = 0;
    loop {
        let mut length = from.read(&mut buffer).await?;
        if length == 0 {
            return Ok(());
        }
        let mut more = Ok(length);
        while length < BUFFER && matches!(more, Ok(1..)) {
            more = read_arrived(&mut from, &mut buffer[length..]).await;
            length += more.as_ref().unwrap_or(&0);
        }
        to.write_all(&buffer[..length]).await?;
        to.flush().await?;
        copied.fetch_add(length as u64, Ordering::Relaxed);
        more?;
        batched += length;
        if batch && length < BUFFER && std::mem::take(&mut batched) < FULL_BATCH {
            // Blocks the runtime on purpose: in an async sleep, epoll would still wake the process for each write.
            std::thread::sleep(BATCH_EVERY);
        }
    }
}

/// Reads without waiting.
async fn read_arrived(from: &mut (impl AsyncRead + Unpin), buffer: &mut [u8]) -> io::Result<usize> {
    let mut buffer = ReadBuf::new(buffer);
    poll_fn(
        |context| match Pin::new(&mut *from).poll_read(context, &mut buffer) {
            Poll::Pending => Poll::Ready(Ok(())),
            ready => ready,
        },
    )
    .await?;
    Ok(buffer.filled().len())
}

/// Tells creeld how many bytes have arrived, until it closes the socket.
async fn report(mut control: UnixStream, received: &AtomicU64) {
    while timeout(REPORT_EVERY, control.read_u8()).await.is_err() {
        let line = format!("{}\n", received.load(Ordering::Relaxed));
        if control.write_all(line.as_bytes()).await.is_err() {
            return;
        }
    }
}
