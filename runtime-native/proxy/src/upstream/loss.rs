//! Ends the connections to a node that is lost, and so the streams and WebSockets on them. TCP would take a quarter of an hour.
//!
//! Neither sign is enough alone: a node that the managers take for down may only lack its creeld, and one that does not answer may be
//! back in a few seconds. A node is watched only while one of them applies, so idle connections cost nothing.

use crate::lock;
use crate::system::sockets;
use crate::upstream::{Owner, Place, Upstream};
use std::collections::HashSet;
use std::io::{self, IoSlice};
use std::os::fd::{AsRawFd, BorrowedFd, RawFd};
use std::pin::Pin;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Arc, Mutex, Weak};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, sleep};

const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// For a node that does not answer while the managers say nothing, as without a quorum.
const MAX_SILENCE: Duration = Duration::from_secs(60);

/// The open connections to a node.
#[derive(Default)]
pub struct Links {
    sockets: HashSet<RawFd>,
    /// The managers take the node for down, or have removed it.
    is_given_up: bool,
    is_watched: bool,
}

impl Upstream {
    pub fn note_live_nodes(self: &Arc<Self>, proxy: &'static dyn Owner, live: &HashSet<String>) {
        if let Place::Node { id, .. } = &self.place {
            lock(&self.links).is_given_up = !live.contains(id);
            self.watch_for_loss(proxy);
        }
    }

    /// To be called when the node may have become suspect, and for each new connection.
    pub(super) fn watch_for_loss(self: &Arc<Self>, proxy: &'static dyn Owner) {
        let mut links = lock(&self.links);
        if !links.is_watched && self.is_suspect(&links) {
            links.is_watched = true;
            tokio::spawn(watch(proxy, Arc::downgrade(self)));
        }
    }

    fn is_suspect(&self, links: &Links) -> bool {
        !links.sockets.is_empty() && (links.is_given_up || self.is_down.load(SeqCst))
    }
}

async fn watch(proxy: &'static dyn Owner, upstream: Weak<Upstream>) {
    let mut answered = Instant::now();
    while let Some(upstream) = upstream.upgrade() {
        let is_silent = upstream.is_lost(proxy).await;
        if !is_silent {
            answered = Instant::now();
        }
        {
            let mut links = lock(&upstream.links);
            if is_silent && (links.is_given_up || answered.elapsed() >= MAX_SILENCE) {
                links.sockets.drain().for_each(cut);
            }
            links.is_watched = upstream.is_suspect(&links);
            if !links.is_watched {
                return;
            }
        }
        drop(upstream);
        sleep(CHECK_INTERVAL).await;
    }
}

/// Reads and writes fail from then on. The lock of the socket's `Links` must be held.
fn cut(socket: RawFd) {
    sockets::reset_on_close(socket, true);
    // SAFETY: a `Link` takes that lock to remove its socket, before it closes it.
    let socket = unsafe { BorrowedFd::borrow_raw(socket) };
    // it fails only if the connection has ended
    let _ = rustix::net::shutdown(socket, rustix::net::Shutdown::Both);
}

/// A connection that is listed in its node's `Links` for as long as it is open.
pub struct Link<S> {
    stream: S,
    socket: RawFd,
    links: Arc<Mutex<Links>>,
}

impl<S: AsRawFd> Link<S> {
    pub fn new(stream: S, links: &Arc<Mutex<Links>>) -> Self {
        let (socket, links) = (stream.as_raw_fd(), links.clone());
        lock(&links).sockets.insert(socket);
        Self {
            stream,
            socket,
            links,
        }
    }
}

impl<S> Drop for Link<S> {
    fn drop(&mut self) {
        lock(&self.links).sockets.remove(&self.socket);
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Link<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context,
        into: &mut ReadBuf,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, into)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Link<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context, data: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, data)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context,
        data: &[IoSlice],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, data)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
