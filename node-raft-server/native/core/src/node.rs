//! A Raft node without threads: it receives commands and emits events.

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::thread::JoinHandle;

use protobuf::Message as _;
use raft::eraftpb::{ConfState, Message, MessageType};
use raft::{RawNode, Ready, SnapshotStatus, StateRole};

use crate::appends::join_appends;
use crate::cipher::Cipher;
use crate::command::Command;
use crate::delivery::Delivery;
use crate::error::{Code, Error, Result};
use crate::event::Event;
use crate::library_log::LibraryLog;
use crate::mailbox::Mailbox;
use crate::members::Members;
use crate::memory_disk::MemoryDisk;
use crate::pending::Pending;
use crate::raft_storage::open_envelope;
use crate::snapshot_file::SnapshotHead;
use crate::sole_member;
use crate::status::{Group, Role, Status};
use crate::storage::{FIRST_INDEX, LogStorage, Start};

const MAX_SIZE_PER_MSG: u64 = 1 << 20;
const MAX_INFLIGHT: usize = 256;
const MAX_UNCOMMITTED: u64 = 256 << 20;
const MAX_COMMITTED_PER_READY: u64 = 16 << 20;

/// The node's storage.
pub enum StorageLocation {
    Dir(PathBuf),
    Memory(MemoryDisk),
}

/// Options of a node.
pub struct Options {
    pub storage: StorageLocation,
    pub id: u64,
    pub start: Start,
    pub election_ticks: usize,
    pub heartbeat_ticks: usize,
    /// Maximum size of a proposal.
    pub max_entry_bytes: usize,
    /// Entries kept before a snapshot, so that slow followers do not need the snapshot.
    pub log_tail: u64,
    /// Bytes of the committed stream that are buffered for the consumer.
    pub window_bytes: usize,
    /// With less free space, the node gives up its leadership; without a reserve, it also rejects proposals.
    pub min_free_bytes: u64,
    /// Disk space that is reserved for the log; at most 5% of its file system.
    pub reserve_bytes: u64,
    pub key: Option<[u8; 32]>,
    /// Replaces a group that has lost its quorum by one with this node only, at this address.
    pub sole_address: Option<String>,
    /// Derives election timeouts from this seed, the node, the term and the ticks.
    pub election_seed: Option<u64>,
}

/// One node of a group.
pub struct Node {
    pub(crate) raw: RawNode<LogStorage>,
    pub(crate) members: Members,
    /// The members after each change since the latest snapshot.
    pub(crate) history: Vec<(u64, ConfState, Members)>,
    pub(crate) pending: Pending,
    pub(crate) delivery: Delivery,
    pub(crate) events: Vec<Event>,
    /// Writes that failed because the disk is full.
    pub(crate) stalled: Option<Ready>,
    /// Whether a tick has passed since the last failed write, so that it can be retried.
    pub(crate) ticked: bool,
    pub(crate) disk_full: bool,
    /// Whether the leadership was offered to another node since the disk became almost full.
    pub(crate) offered_lead: bool,
    pub(crate) fatal: Option<Error>,
    pub(crate) options: Options,
    /// Receives a command when a snapshot is written on another thread; without it, the node writes snapshots itself.
    pub(crate) mailbox: Option<Mailbox>,
    pub(crate) writing: Option<SnapshotHead>,
    pub(crate) helpers: Vec<JoinHandle<()>>,
    pub(crate) ticks: u64,
    /// The tick of the last message from each node.
    last_message: HashMap<u64, u64>,
    boot: [u8; 8],
    library_log: LibraryLog,
    /// How many more writes are reported after a slow one.
    pub(crate) writes_to_report: u8,
    /// The commit index that other nodes have received last.
    sent_commit: u64,
    status: Status,
    /// The status that was reported last.
    reported: Status,
    /// Whether a tick has passed, after which every change is reported.
    report_all: bool,
    group: Arc<Group>,
    /// Whether the members have changed since the last status.
    pub(crate) members_changed: bool,
}

impl Node {
    /// Opens the node's log, or creates one.
    pub fn open(options: Options, mailbox: Option<Mailbox>) -> Result<Self> {
        let (id, start, key) = (options.id, &options.start, options.key.as_ref());
        let mut storage = match &options.storage {
            StorageLocation::Dir(dir) => LogStorage::open(dir, id, start, key, options.reserve_bytes)?,
            StorageLocation::Memory(disk) => {
                LogStorage::on(Arc::new(disk.clone()), Arc::new(Cipher::new(key)), id, start)?
            }
        };
        if let Some(address) = &options.sole_address {
            sole_member::force(&mut storage, options.id, address)?;
        }
        let head = storage.head().clone();
        let data = storage.read_snapshot()?;
        let config = raft::Config {
            id: options.id,
            election_tick: options.election_ticks,
            heartbeat_tick: options.heartbeat_ticks,
            applied: head.metadata.index,
            max_size_per_msg: MAX_SIZE_PER_MSG,
            max_inflight_msgs: MAX_INFLIGHT,
            check_quorum: true,
            pre_vote: true,
            max_uncommitted_size: MAX_UNCOMMITTED,
            max_committed_size_per_ready: MAX_COMMITTED_PER_READY,
            skip_bcast_commit: true,
            ..raft::Config::default()
        };
        let invalid = |e: raft::Error| Error::new(Code::InvalidParameter, e.to_string());
        config.validate().map_err(invalid)?;
        let library_log = LibraryLog::default();
        let logger = slog::Logger::root(library_log.clone(), slog::o!());
        let raw = RawNode::new(&config, storage, &logger).map_err(invalid)?;
        let mut boot = [0; 8];
        getrandom::fill(&mut boot).map_err(|e| Error::new(Code::Internal, e.to_string()))?;
        // A joining node gets the members from a snapshot; until then it uses those of its options.
        let members = match &options.start {
            Start::Join(peers) if head.metadata.index == 0 => Members::of(peers),
            _ => head.members.clone(),
        };
        let mut node = Node {
            raw,
            members,
            history: Vec::new(),
            pending: Pending::default(),
            delivery: Delivery::new(options.window_bytes),
            events: Vec::new(),
            stalled: None,
            ticked: false,
            disk_full: false,
            offered_lead: false,
            fatal: None,
            mailbox,
            writing: None,
            helpers: Vec::new(),
            ticks: 0,
            last_message: HashMap::new(),
            boot,
            library_log,
            writes_to_report: 0,
            sent_commit: 0,
            status: Status::default(),
            reported: Status::default(),
            report_all: true,
            group: Arc::default(),
            members_changed: true,
            options,
        };
        if head.metadata.index >= FIRST_INDEX {
            node.restart_from(head, data);
        }
        node.check_disk();
        let alone = node.raw.raft.prs().conf().to_conf_state().get_voters() == [node.options.id];
        if alone && !node.disk_full {
            // If it fails, the election timeout triggers another campaign.
            let _ = node.raw.campaign();
        }
        Ok(node)
    }

    /// Executes commands and processes their effects. `sink` receives events, messages as early as possible.
    pub fn run(&mut self, commands: Vec<Command>, sink: &mut dyn FnMut(Vec<Event>)) {
        for command in commands {
            self.handle(command);
        }
        self.process_ready(sink);
        self.update_status();
        self.flush(sink);
    }

    /// Whether this node leads and has a commit index that it has not sent yet. The next entry carries it, so that
    /// only the last one of a series of entries needs an additional message to each node.
    pub fn has_unsent_commit(&self) -> bool {
        self.raw.raft.state == StateRole::Leader && self.raw.raft.raft_log.committed > self.sent_commit
    }

    /// Sends the commit index to other nodes with a heartbeat.
    pub fn send_commit(&mut self) {
        self.sent_commit = self.raw.raft.raft_log.committed;
        self.raw.ping();
    }

    /// Stops the node's threads; the log is closed when the node is dropped.
    pub fn close(&mut self) {
        let stopped = Error::new(Code::Stopped, "the Raft server is stopping");
        self.pending.fail_all(&stopped, &mut self.events);
        for helper in self.helpers.drain(..) {
            let _ = helper.join();
        }
        // If the disk is full, the node receives it again after its restart.
        let _ = self.raw.mut_store().write_state(false);
    }

    /// The node's state after the last run.
    pub fn status(&self) -> &Status {
        &self.status
    }

    pub(crate) fn flush(&mut self, sink: &mut dyn FnMut(Vec<Event>)) {
        self.events.extend(self.library_log.take());
        if !self.events.is_empty() {
            sink(std::mem::take(&mut self.events));
        }
    }

    fn update_status(&mut self) {
        if std::mem::take(&mut self.members_changed) {
            self.group = Arc::new(Group::of(&self.raw, &self.members));
        }
        let mut status = Status::of(
            &self.raw,
            &self.group,
            |id| self.active(id),
            self.stalled.is_some(),
        );
        status.disk_full |= self.disk_full;
        let led = self.status.role == Role::Leader;
        if led && status.role != Role::Leader && self.stalled.is_none() {
            self.pending
                .fail_all(&crate::pending::dropped(), &mut self.events);
        }
        // Progress changes with each entry, so it is only reported with the next tick.
        let ticked = std::mem::take(&mut self.report_all);
        if status.is_significant_change(&self.reported) || (ticked && status != self.reported) {
            let members_changed = status.group != self.reported.group;
            self.reported = status.clone();
            self.events.push(Event::Status {
                status: Box::new(status.clone()),
                members_changed,
            });
        }
        self.status = status;
    }

    fn handle(&mut self, command: Command) {
        if let Command::Consumed { bytes } = command {
            self.delivery.consumed(bytes);
            return;
        }
        let refusal = match (&self.fatal, &self.stalled) {
            (Some(error), _) => Some(error.clone()),
            (None, Some(_)) => Some(self.full()),
            (None, None) => None,
        };
        if let Some(error) = refusal {
            match command {
                Command::Propose { id, .. }
                | Command::Change { id, .. }
                | Command::ReadIndex { id }
                | Command::TransferLeader { id, .. }
                | Command::Snapshot { id, .. } => self.events.push(Event::Failed { id, error }),
                Command::SnapshotWritten { id, .. } => {
                    self.writing = None;
                    self.events.push(Event::Failed { id, error });
                }
                Command::Tick => self.ticked = true,
                Command::SnapshotSent { peer, ok } => self.snapshot_sent(peer, ok),
                _ => {}
            }
            return;
        }
        match command {
            Command::Tick => self.tick(),
            Command::Heartbeat => self.raw.ping(),
            Command::Propose { id, data } => self.answer(id, |node| node.propose(id, data)),
            Command::Change { id, change } => self.answer(id, |node| node.change(id, &change)),
            Command::ReadIndex { id } => {
                let context = [self.options.id.to_le_bytes(), self.boot, id.to_le_bytes()].concat();
                self.raw.read_index(context);
            }
            Command::TransferLeader { id, to } => self.answer(id, |node| node.transfer(id, to)),
            // The caller learns the election's result from the status.
            Command::Campaign => drop(self.raw.campaign()),
            Command::Receive { from, message } => self.receive(from, &message),
            Command::Unreachable { peer } => self.raw.report_unreachable(peer),
            Command::SnapshotSent { peer, ok } => self.snapshot_sent(peer, ok),
            Command::Snapshot {
                id,
                index,
                data,
                keep_old,
            } => {
                self.raw.mut_store().keep_old = keep_old;
                self.answer(id, |node| node.snapshot(id, index, data));
            }
            Command::SnapshotWritten { id, index, result } => {
                self.answer(id, |node| node.snapshot_written(id, index, result));
            }
            Command::Consumed { .. } | Command::Stop => {}
        }
    }

    /// Only this report ends the wait for a snapshot, since only the transport sees whether it makes progress.
    fn snapshot_sent(&mut self, peer: u64, ok: bool) {
        let status = if ok {
            SnapshotStatus::Finish
        } else {
            SnapshotStatus::Failure
        };
        self.raw.report_snapshot(peer, status);
    }

    fn answer(&mut self, id: u64, act: impl FnOnce(&mut Self) -> Result<()>) {
        if let Err(error) = act(self) {
            self.events.push(Event::Failed { id, error });
        }
    }

    fn tick(&mut self) {
        self.ticks += 1;
        self.report_all = true;
        if let Some(seed) = self.options.election_seed {
            let timeout = self.seeded_timeout(seed);
            self.raw.raft.set_randomized_election_timeout(timeout);
        }
        self.raw.tick();
        if self.ticks.is_multiple_of(self.options.election_ticks as u64) {
            self.check_disk();
        }
    }

    fn seeded_timeout(&self, seed: u64) -> usize {
        let ticks = self.options.election_ticks as u64;
        let parts = [self.options.id, self.raw.raft.term, self.ticks / ticks];
        let mixed = parts.iter().fold(seed, |hash, part| {
            let mut z = (hash ^ part).wrapping_add(0x9e37_79b9_7f4a_7c15);
            z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
            z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
            z ^ (z >> 31)
        });
        (ticks + mixed % ticks) as usize
    }

    /// Whether a node has sent a message within the last election timeout. raft-rs resets its flag at each one.
    pub(crate) fn active(&self, id: u64) -> bool {
        let since = self.last_message.get(&id).map(|tick| self.ticks - tick);
        id == self.options.id || since.is_some_and(|ticks| ticks <= self.options.election_ticks as u64)
    }

    pub(crate) fn status_voters(&self) -> Vec<u64> {
        self.raw.raft.prs().conf().to_conf_state().get_voters().to_vec()
    }

    fn receive(&mut self, from: u64, bytes: &[u8]) {
        let Ok(message) = Message::parse_from_bytes(bytes) else {
            return;
        };
        let kind = message.get_msg_type();
        let known = message.from == from && message.to == self.options.id && !self.members.was_removed(from);
        let snapshot_broken =
            kind == MessageType::MsgSnapshot && open_envelope(message.get_snapshot()).is_none();
        // A heartbeat's commit index only covers entries that this node has acknowledged.
        let (term, last) = (self.raw.raft.term, self.raw.raft.raft_log.last_index());
        if known && kind == MessageType::MsgHeartbeat && message.term >= term && message.commit > last {
            let text = format!(
                "this manager's Raft log ends at entry {last}, but it had stored entry {}: its disk was restored from a snapshot, or has lost writes",
                message.commit
            );
            return self.fail(Error::new(Code::LogLost, text));
        }
        // Proposals are not forwarded between nodes: clients send them to the leader.
        if known && kind != MessageType::MsgPropose && !snapshot_broken {
            if self.members.address(from).is_some() {
                self.last_message.insert(from, self.ticks);
            }
            // Raft rejects messages from unknown peers, which is equivalent to message loss.
            let _ = self.raw.step(message);
        }
    }

    pub(crate) fn send(&mut self, messages: Vec<Message>) {
        for message in join_appends(messages, MAX_SIZE_PER_MSG as usize) {
            let to = message.to;
            let kind = message.get_msg_type();
            let snapshot = kind == MessageType::MsgSnapshot;
            if matches!(kind, MessageType::MsgAppend | MessageType::MsgHeartbeat) {
                self.sent_commit = self.sent_commit.max(message.commit);
            }
            let address = self.members.address(to).unwrap_or_default().to_string();
            let message = message.write_to_bytes().expect("messages encode");
            self.events.push(Event::Send {
                to,
                address,
                message,
                snapshot,
            });
        }
    }
}
