//! The N-API binding of creel-raft. It only converts data.

mod convert;

use std::sync::Mutex;

use creel_raft::{
    Change, Command, Driver, Event, MemoryDisk, Options, Peer, Start, Stepped, StorageLocation,
};
use napi::bindgen_prelude::{AsyncTask, ClassInstance, Env, Function, Status, Task, Uint8Array, Unknown};
use napi::threadsafe_function::{ThreadsafeFunction, ThreadsafeFunctionCallMode};
use napi_derive::napi;

use crate::convert::{NativeEvent, NativeFlush, NativeOptions, NativePeer, to_napi};

type Sink = ThreadsafeFunction<Vec<NativeEvent>, Unknown<'static>, Vec<NativeEvent>, Status, false>;

/// How a node runs.
enum Runner {
    Thread(Driver),
    /// Runs on the caller's thread, driven by calls of `run`.
    Caller(Box<Stepped>),
}

/// A running node.
#[napi]
pub struct NativeRaft {
    runner: Mutex<Option<Runner>>,
}

/// An in-memory disk.
#[napi]
pub struct NativeDisk(MemoryDisk);

/// Opens a log outside of the JavaScript thread.
pub struct Open(Option<(Options, Sink)>);

impl Task for Open {
    type Output = Driver;
    type JsValue = NativeRaft;

    fn compute(&mut self) -> napi::Result<Driver> {
        let (options, sink) = self.0.take().expect("computed once");
        let deliver = move |events: Vec<Event>| {
            let events: Vec<NativeEvent> = events.into_iter().map(NativeEvent::from).collect();
            sink.call(events, ThreadsafeFunctionCallMode::NonBlocking);
        };
        Driver::start(options, deliver).map_err(to_napi)
    }

    fn resolve(&mut self, _env: Env, driver: Driver) -> napi::Result<NativeRaft> {
        Ok(NativeRaft {
            runner: Mutex::new(Some(Runner::Thread(driver))),
        })
    }
}

/// Opens a node. `sink` receives its events; the last one is `stopped`.
#[napi]
pub fn open_node(
    options: NativeOptions,
    sink: Function<Vec<NativeEvent>, Unknown<'static>>,
) -> napi::Result<AsyncTask<Open>> {
    let sink = sink.build_threadsafe_function::<Vec<NativeEvent>>().build()?;
    Ok(AsyncTask::new(Open(Some((options.try_into()?, sink)))))
}

/// Opens a node on an in-memory disk, which executes its commands in `run`.
#[napi]
pub fn open_stepped(options: NativeOptions, disk: ClassInstance<'_, NativeDisk>) -> napi::Result<NativeRaft> {
    let mut options: Options = options.try_into()?;
    options.storage = StorageLocation::Memory(disk.0.clone());
    let stepped = Stepped::open(options).map_err(to_napi)?;
    Ok(NativeRaft {
        runner: Mutex::new(Some(Runner::Caller(Box::new(stepped)))),
    })
}

#[napi]
impl NativeDisk {
    /// Creates an empty disk.
    #[napi(constructor)]
    #[allow(clippy::new_without_default)]
    pub fn new() -> Self {
        NativeDisk(MemoryDisk::default())
    }

    /// Number of synced writes that are not durable yet.
    #[napi]
    pub fn syncing(&self) -> u32 {
        self.0.syncing() as u32
    }

    /// Number of writes, synced or not, that are not durable yet.
    #[napi]
    pub fn pending(&self) -> u32 {
        self.0.pending() as u32
    }

    /// Makes the oldest synced writes durable.
    #[napi]
    pub fn settle(&self, syncs: u32) {
        self.0.settle(syncs as usize);
    }

    /// The disk after a power failure, which keeps the oldest `kept` of the pending writes.
    #[napi]
    pub fn crash(&self, kept: u32) -> NativeDisk {
        NativeDisk(self.0.crash(kept as usize))
    }

    /// Sets the free bytes; a negative number: unlimited.
    #[napi]
    pub fn set_free(&self, bytes: i64) {
        self.0.set_free(u64::try_from(bytes).ok());
    }
}

#[napi]
impl NativeRaft {
    fn push(&self, command: Command) -> bool {
        let runner = self.runner.lock().expect("no panic holds it");
        let mailbox = match &*runner {
            Some(Runner::Thread(driver)) => driver.mailbox(),
            Some(Runner::Caller(stepped)) => stepped.mailbox(),
            None => return false,
        };
        mailbox.push(command)
    }

    /// Executes the commands of a node that was opened by `openStepped`.
    #[napi]
    pub fn run(&self) -> Vec<NativeFlush> {
        let mut runner = self.runner.lock().expect("no panic holds it");
        let Some(Runner::Caller(stepped)) = &mut *runner else {
            return Vec::new();
        };
        stepped.run().into_iter().map(NativeFlush::from).collect()
    }

    /// Advances the logical clock by one tick.
    #[napi]
    pub fn tick(&self) {
        self.push(Command::Tick);
    }

    /// Makes a leader send heartbeats.
    #[napi]
    pub fn heartbeat(&self) {
        self.push(Command::Heartbeat);
    }

    /// Proposes an entry.
    #[napi]
    pub fn propose(&self, id: i64, data: Uint8Array) {
        self.push(Command::Propose {
            id: id as u64,
            data: data.to_vec(),
        });
    }

    /// Proposes a membership change: `learner`, `voter` or `remove`.
    #[napi]
    pub fn change(&self, id: i64, kind: String, peer: NativePeer) {
        let node = peer.id as u64;
        let peer = Peer {
            id: node,
            address: peer.address,
        };
        let change = match kind.as_str() {
            "learner" => Change::AddLearner(peer),
            "voter" => Change::AddVoter(peer),
            _ => Change::Remove(node),
        };
        self.push(Command::Change {
            id: id as u64,
            change,
        });
    }

    /// Requests the index for which a linearizable read must wait.
    #[napi]
    pub fn read_index(&self, id: i64) {
        self.push(Command::ReadIndex { id: id as u64 });
    }

    /// Starts to transfer the leadership to another node.
    #[napi]
    pub fn transfer_leader(&self, id: i64, to: i64) {
        self.push(Command::TransferLeader {
            id: id as u64,
            to: to as u64,
        });
    }

    /// Starts an election at once.
    #[napi]
    pub fn campaign(&self) {
        self.push(Command::Campaign);
    }

    /// Processes a message from another node; false if it was dropped.
    #[napi]
    pub fn receive(&self, from: i64, message: Uint8Array) -> bool {
        self.push(Command::Receive {
            from: from as u64,
            message: message.to_vec(),
        })
    }

    /// Reports that a message to `peer` could not be sent.
    #[napi]
    pub fn unreachable(&self, peer: i64) {
        self.push(Command::Unreachable { peer: peer as u64 });
    }

    /// Reports whether a snapshot for `peer` arrived or was lost.
    #[napi]
    pub fn snapshot_sent(&self, peer: i64, ok: bool) {
        self.push(Command::SnapshotSent {
            peer: peer as u64,
            ok,
        });
    }

    /// Acknowledges that the consumer has received `bytes` of the committed stream.
    #[napi]
    pub fn consumed(&self, bytes: i64) {
        self.push(Command::Consumed {
            bytes: bytes.max(0) as usize,
        });
    }

    /// Stores a snapshot of the state machine at `index`.
    #[napi]
    pub fn snapshot(&self, id: i64, index: i64, data: Uint8Array, keep_old: u32) {
        self.push(Command::Snapshot {
            id: id as u64,
            index: index as u64,
            data: data.to_vec(),
            keep_old: keep_old as usize,
        });
    }

    /// Starts to stop the node; the last event reports that it has stopped.
    #[napi]
    pub fn stop(&self) {
        self.push(Command::Stop);
    }

    /// Joins the node's thread. Call it after the `stopped` event.
    #[napi]
    pub fn release(&self) {
        drop(self.runner.lock().expect("no panic holds it").take());
    }
}

impl TryFrom<NativeOptions> for Options {
    type Error = napi::Error;

    fn try_from(o: NativeOptions) -> napi::Result<Options> {
        let peers = |list: Vec<NativePeer>| -> Vec<Peer> { list.into_iter().map(Peer::from).collect() };
        let start = match (o.bootstrap, o.state, o.join) {
            (Some(list), Some(state), _) => {
                Start::Restore(peers(list), state.index as u64, state.data.to_vec())
            }
            (Some(list), None, _) => Start::Bootstrap(peers(list)),
            (None, _, Some(list)) => Start::Join(peers(list)),
            (None, _, None) => Start::Existing,
        };
        let key =
            match o.key {
                None => None,
                Some(bytes) => Some(bytes.to_vec().try_into().map_err(|_| {
                    napi::Error::from_reason("invalid_parameter:an encryption key has 32 bytes")
                })?),
            };
        Ok(Options {
            storage: StorageLocation::Dir(o.dir.into()),
            id: o.id as u64,
            start,
            election_ticks: o.election_ticks as usize,
            heartbeat_ticks: o.heartbeat_ticks as usize,
            max_entry_bytes: o.max_entry_bytes as usize,
            log_tail: u64::from(o.log_tail),
            window_bytes: o.window_bytes as usize,
            min_free_bytes: o.min_free_bytes as u64,
            reserve_bytes: o.reserve_bytes as u64,
            key,
            sole_address: o.sole_address,
            election_seed: o.election_seed.map(|s| s as u64),
        })
    }
}
