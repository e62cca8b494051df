mod console;
mod lease;
mod lifecycle;
mod requests;
mod terminate;

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use creel_runtime::{ContainerState, OciRuntime};

use crate::connection::{Connection, Received};
use crate::helper::Helper;
use crate::null::redirect_to_null;
use crate::process::Process;
use crate::protocol::{CreateRequest, ExitStatus, Failure, FailureKind, Reply, SOCKET_NAME};
use crate::socket::{accept, check, listen};

const MAX_CONNECTIONS: usize = 256;
const MAX_EXECS: usize = 512;
const REMEMBERED_EXITS: usize = 64;
const BUFFER: usize = 32 << 10;
/// The capacity of a pipe. The buffer grows to it once an exec has bulk output.
const BULK_BUFFER: usize = 64 << 10;
/// How long a shim stays after the container's exit for clients that have not read all output.
const LINGER: Duration = Duration::from_secs(600);

/// The shim of one container: its streams and its clients, in one event loop.
struct Server {
    request: CreateRequest,
    runtime: Box<dyn OciRuntime>,
    signals: OwnedFd,
    listener: Option<OwnedFd>,
    /// The lock of the state directory, held until the container exits.
    lock: Option<OwnedFd>,
    connections: Vec<Connection>,
    next_connection: u64,
    status: ContainerState,
    init: Process,
    execs: BTreeMap<String, Process>,
    exits: VecDeque<(String, ExitStatus)>,
    helpers: Vec<(Helper, HelperTask)>,
    /// Helpers that have sent their result, but have not exited yet.
    answered_helpers: Vec<i32>,
    unclaimed_exits: Vec<(i32, i32)>,
    waiters: Vec<(u64, Option<String>)>,
    /// Connections that were notified of the container's exit, and clean up after it.
    notified: Vec<u64>,
    delete_requests: Vec<u64>,
    ended: Option<Instant>,
    failed: bool,
    lease_expired: bool,
    termination: Option<terminate::Termination>,
}

/// What to do with a helper's result, and whom to send it to.
enum HelperTask {
    Create {
        connection: u64,
        console: Option<OwnedFd>,
    },
    Start {
        connection: u64,
    },
    Exec {
        connection: u64,
        id: String,
        console: Option<OwnedFd>,
        streams: Box<crate::process::Streams>,
    },
    Update {
        connection: u64,
    },
}

/// Runs the shim of a container until the container has exited and everyone waiting was notified.
pub(crate) fn run(request: Result<CreateRequest, String>, connection: OwnedFd, lock: OwnedFd) {
    let mut connection = Connection {
        id: 0,
        socket: connection,
        busy: true,
    };
    let request = match request {
        Ok(request) => request,
        Err(text) => return connection.reply(&Reply::Failed(Failure::new(FailureKind::Invalid, text))),
    };
    match Server::new(request, lock) {
        Ok(mut server) => {
            server.connections.push(connection);
            server.create();
            server.serve();
        }
        Err(err) => {
            connection.reply(&Reply::Failed(Failure::new(
                FailureKind::Internal,
                format!("start of the shim: {err}"),
            )));
        }
    }
}

impl Server {
    fn new(request: CreateRequest, lock: OwnedFd) -> io::Result<Self> {
        redirect_to_null(&[0, 1, 2])?;
        // SAFETY: plain prctl and signal calls of a single-threaded process.
        let signals = unsafe {
            libc::prctl(libc::PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0);
            libc::prctl(libc::PR_SET_NAME, c"creel-shim".as_ptr(), 0, 0, 0);
            let mut set: libc::sigset_t = std::mem::zeroed();
            libc::sigemptyset(&mut set);
            libc::sigaddset(&mut set, libc::SIGCHLD);
            libc::sigaddset(&mut set, libc::SIGTERM);
            check(libc::sigprocmask(libc::SIG_BLOCK, &set, std::ptr::null_mut()))?;
            OwnedFd::from_raw_fd(check(libc::signalfd(
                -1,
                &set,
                libc::SFD_CLOEXEC | libc::SFD_NONBLOCK,
            ))?)
        };
        let state_dir = &request.bundle.state_dir;
        // A shim that was killed may have left its files.
        crate::exit::ignore_missing(std::fs::remove_file(state_dir.join(SOCKET_NAME)))?;
        crate::exit::ignore_missing(std::fs::remove_file(state_dir.join(crate::protocol::EXIT_NAME)))?;
        let listener = listen(state_dir, SOCKET_NAME, libc::SOCK_SEQPACKET)?;
        Ok(Self {
            runtime: request.oci_runtime(),
            request,
            signals,
            listener: Some(listener),
            lock: Some(lock),
            connections: Vec::new(),
            next_connection: 1,
            status: ContainerState::Created,
            init: Process {
                pid: 0,
                exit: None,
                streams: Default::default(),
            },
            execs: BTreeMap::new(),
            exits: VecDeque::new(),
            helpers: Vec::new(),
            answered_helpers: Vec::new(),
            unclaimed_exits: Vec::new(),
            waiters: Vec::new(),
            notified: Vec::new(),
            delete_requests: Vec::new(),
            ended: None,
            failed: false,
            lease_expired: false,
            termination: None,
        })
    }

    fn serve(&mut self) {
        let mut buffer = vec![0; BUFFER];
        let mut watched: Vec<(RawFd, i16)> = Vec::new();
        let mut polled: Vec<libc::pollfd> = Vec::new();
        while !self.done() {
            watched.clear();
            watched.push((self.signals.as_raw_fd(), libc::POLLIN));
            let answers = self.helpers.iter().map(|(helper, _)| helper.answer.as_raw_fd());
            watched.extend(answers.map(|fd| (fd, libc::POLLIN)));
            if self.connections.len() < MAX_CONNECTIONS {
                watched.extend(self.listener.as_ref().map(|fd| (fd.as_raw_fd(), libc::POLLIN)));
            }
            watched.extend(self.connections.iter().map(|connection| {
                // While a request is in progress, only a closed connection matters.
                (
                    connection.socket.as_raw_fd(),
                    if connection.busy { 0 } else { libc::POLLIN },
                )
            }));
            let streams = watched.len();
            self.init.streams.watch(&mut watched);
            self.execs
                .values()
                .for_each(|process| process.streams.watch(&mut watched));

            polled.clear();
            polled.extend(watched.iter().map(|(fd, events)| libc::pollfd {
                fd: *fd,
                events: *events,
                revents: 0,
            }));
            let has_deadline = self.request.lease.is_some() || self.termination.is_some();
            let timeout = if self.ended.is_some() || self.waiting() || has_deadline {
                500
            } else {
                -1
            };
            // SAFETY: the list has the length given.
            if unsafe { libc::poll(polled.as_mut_ptr(), polled.len() as libc::nfds_t, timeout) } < 0 {
                continue;
            }
            self.reap(&mut buffer);
            self.enforce_lease();
            self.enforce_termination();
            for ready in polled[streams..]
                .iter()
                .filter(|poll| poll.revents & (libc::POLLHUP | libc::POLLERR) != 0)
            {
                self.init.streams.hung_up(ready.fd);
                self.execs
                    .values_mut()
                    .for_each(|process| process.streams.hung_up(ready.fd));
            }
            self.init.streams.pump(&mut buffer);
            for process in self.execs.values_mut() {
                if process.streams.pump(&mut buffer) >= BUFFER {
                    buffer.resize(BULK_BUFFER, 0);
                }
            }
            let ready = |poll: &&libc::pollfd| poll.revents != 0;
            // `accept` allocates a socket even if nobody connects, which is too slow for each piece of a stream.
            let accepted = match polled[..streams].iter().any(|poll| ready(&poll)) {
                true => self.accept_connections(),
                false => Vec::new(),
            };
            let connections: Vec<RawFd> = polled[1..streams]
                .iter()
                .filter(ready)
                .map(|poll| poll.fd)
                .chain(accepted)
                .collect();
            self.read_connections(&connections);
            self.forget_finished_execs();
        }
        self.leave();
    }

    /// The directory for output that clients have not read yet: that of the log, since it is on disk.
    fn backlogs(&self) -> PathBuf {
        self.request
            .log
            .path
            .parent()
            .map(PathBuf::from)
            .unwrap_or_default()
    }

    fn waiting(&self) -> bool {
        self.init.streams.waiting() || self.execs.values().any(|process| process.streams.waiting())
    }

    fn done(&self) -> bool {
        if self.failed {
            return self.helpers.is_empty();
        }
        let Some(ended) = self.ended else { return false };
        let idle = !self.waiting()
            && self.notified.is_empty()
            && self.helpers.is_empty()
            && self.execs.values().all(|exec| exec.exit.is_some());
        idle || !self.delete_requests.is_empty() || ended.elapsed() > LINGER
    }

    /// Returns the accepted connections: a client usually sends its request right away.
    fn accept_connections(&mut self) -> Vec<RawFd> {
        let mut accepted = Vec::new();
        while let Some(listener) = &self.listener {
            if self.connections.len() >= MAX_CONNECTIONS {
                break;
            }
            match accept(listener) {
                Ok(Some(socket)) => {
                    accepted.push(socket.as_raw_fd());
                    self.connections.push(Connection {
                        id: self.next_connection,
                        socket,
                        busy: false,
                    });
                    self.next_connection += 1;
                }
                _ => break,
            }
        }
        accepted
    }

    fn read_connections(&mut self, ready: &[RawFd]) {
        let mut index = 0;
        while index < self.connections.len() {
            let connection = &mut self.connections[index];
            index += 1;
            if !ready.contains(&connection.socket.as_raw_fd()) {
                continue;
            }
            let id = connection.id;
            if connection.busy {
                self.drop_connection(id);
                index -= 1;
                continue;
            }
            match connection.receive() {
                Received::Nothing => {}
                Received::Closed => {
                    self.drop_connection(id);
                    index -= 1;
                }
                Received::Malformed(text) => {
                    connection.reply(&Reply::Failed(Failure::new(FailureKind::Invalid, text)));
                }
                Received::Request(request, socket) => {
                    connection.busy = true;
                    self.handle(id, request, socket);
                }
            }
        }
    }

    fn drop_connection(&mut self, id: u64) {
        self.connections.retain(|connection| connection.id != id);
        self.waiters.retain(|(waiter, _)| *waiter != id);
        self.notified.retain(|notified| *notified != id);
    }

    fn reply(&mut self, id: u64, reply: Reply) {
        if let Some(connection) = self.connections.iter_mut().find(|connection| connection.id == id) {
            connection.reply(&reply);
        }
    }

    fn reply_result(&mut self, id: u64, result: Result<(), Failure>) {
        self.reply(id, result.map_or_else(Reply::Failed, |()| Reply::Done));
    }
}
