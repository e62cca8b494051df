use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::{Duration, Instant};

use prost::Message;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_stream::Stream;
use tonic::{Status, Streaming};

use super::finish::finish;
use super::lanes::Lanes;
use super::root::Root;
use super::tree::{Listing, Plan, Wanted};
use super::write::Written;
use super::{Received, thread_failed};
use crate::Session;
use crate::error::{ErrorKind, Result, SessionError};
use crate::proto::filesync::packet::Type;
use crate::proto::filesync::{Packet, Stat};

const PROGRESS: Duration = Duration::from_millis(100);
/// Packets that are taken before progress and threads are looked at.
const ROUND: usize = 256;
/// A summary has to fit into the headers of a call.
const MAX_SUMMARY: usize = 16 << 10;

/// What the threads of a transfer return.
pub(super) enum Done {
    Listed(Plan),
    Written(Written),
}

/// Reads the client's packets and gives them to the threads that work on files.
pub(super) struct Transfer<'a, P> {
    session: &'a Session,
    what: &'a str,
    stream: Streaming<Packet>,
    /// Until the list is complete.
    listing: Option<mpsc::Sender<Listing>>,
    stats: Vec<Stat>,
    summary: Option<String>,
    lanes: Lanes,
    wanted: Arc<Wanted>,
    progress: P,
    reported: Instant,
    bytes: u64,
    /// Complete ones.
    files: u64,
}

impl<'a, P: Fn(u64, u64) + Send> Transfer<'a, P> {
    pub fn new(
        session: &'a Session,
        what: &'a str,
        stream: Streaming<Packet>,
        listing: mpsc::Sender<Listing>,
        lanes: Lanes,
        wanted: Arc<Wanted>,
        progress: P,
    ) -> Self {
        Self {
            session,
            what,
            stream,
            listing: Some(listing),
            stats: Vec::new(),
            summary: None,
            lanes,
            wanted,
            progress,
            reported: Instant::now(),
            bytes: 0,
            files: 0,
        }
    }

    /// Ends the threads' work, and returns the stream for the rest of the conversation.
    pub fn into_stream(self) -> Streaming<Packet> {
        self.stream
    }

    /// Returns when all files are there and complete.
    pub async fn run(&mut self, threads: &mut JoinSet<Result<Done>>, root: &Arc<Root>) -> Result<Received> {
        let plan = self.transfer(threads).await?;
        // Without senders, the writers end.
        self.lanes.close();
        let mut received = Received {
            entries: plan.entries,
            size: plan.kept,
            transferred: self.bytes,
            files: self.files,
            incomplete: Vec::new(),
            summary: None,
        };
        while let Some(done) = threads.join_next().await {
            if let Done::Written(written) = done.map_err(|e| thread_failed(&e))?? {
                received.size += written.size;
                received.incomplete.extend(written.incomplete);
            }
        }
        received.summary = self.summary.take().filter(|_| received.incomplete.is_empty());
        let root = Arc::clone(root);
        tokio::task::spawn_blocking(move || finish(&root, &plan))
            .await
            .map_err(|e| thread_failed(&e))??;
        (self.progress)(self.bytes, self.files);
        Ok(received)
    }

    async fn transfer(&mut self, threads: &mut JoinSet<Result<Done>>) -> Result<Plan> {
        let mut plan: Option<Plan> = None;
        loop {
            if let Some(plan) = plan.take_if(|plan| plan.requested == self.files) {
                return Ok(plan);
            }
            tokio::select! {
                packet = self.stream.message() => self.round(packet).await?,
                Some(done) = threads.join_next() => {
                    if let Done::Listed(listed) = done.map_err(|e| thread_failed(&e))?? {
                        plan = Some(listed);
                    }
                }
            }
            if self.reported.elapsed() >= PROGRESS {
                self.reported = Instant::now();
                (self.progress)(self.bytes, self.files);
            }
        }
    }

    /// Takes a packet and those that have arrived with it, then wakes the threads.
    async fn round(&mut self, first: std::result::Result<Option<Packet>, Status>) -> Result<()> {
        let mut packet = first;
        for round in 1.. {
            match packet {
                Ok(Some(packet)) => self.packet(packet).await?,
                Ok(None) => {
                    let text = format!("{}: the build client ended the transfer early", self.what);
                    return Err(SessionError::invalid(text));
                }
                Err(status) => return Err(self.session.failure(self.what, status).await),
            }
            // The last one is not taken out of the stream, because nobody would look at it.
            if round == ROUND {
                break;
            }
            match self.arrived().await {
                Some(next) => packet = next,
                None => break,
            }
        }
        self.list(false).await;
        self.lanes.flush().await;
        Ok(())
    }

    /// The next packet, if it is there without waiting.
    async fn arrived(&mut self) -> Option<std::result::Result<Option<Packet>, Status>> {
        poll_fn(|context| match Pin::new(&mut self.stream).poll_next(context) {
            Poll::Ready(packet) => Poll::Ready(Some(packet.transpose())),
            Poll::Pending => Poll::Ready(None),
        })
        .await
    }

    async fn packet(&mut self, packet: Packet) -> Result<()> {
        self.bytes += packet.encoded_len() as u64;
        match packet.r#type() {
            Type::Stat => match packet.stat {
                Some(stat) => {
                    if self.listing.is_none() {
                        return Err(SessionError::invalid(
                            "the build client sent a file after the last one",
                        ));
                    }
                    self.stats.push(stat);
                }
                None => {
                    self.summary =
                        Some(packet.summary).filter(|text| (1..=MAX_SUMMARY).contains(&text.len()));
                    self.list(true).await;
                }
            },
            Type::Data => {
                if self.lanes.take(packet.id, packet.data, &self.wanted).await? {
                    self.files += 1;
                }
            }
            Type::Err => {
                let reason = String::from_utf8_lossy(&packet.data);
                let text = format!("{}: the build client reports: {reason}", self.what);
                return Err(SessionError::new(ErrorKind::Client, text));
            }
            Type::Req | Type::Fin => {
                return Err(SessionError::invalid(
                    "the build client sent a packet that only a receiver sends",
                ));
            }
        }
        Ok(())
    }

    async fn list(&mut self, last: bool) {
        if self.stats.is_empty() && !last {
            return;
        }
        let stats = std::mem::take(&mut self.stats);
        if let Some(listing) = &self.listing {
            // A thread that has failed ends the transfer with its own error.
            let _ = listing.send(Listing { stats, last }).await;
        }
        if last {
            self.listing = None;
        }
    }
}
