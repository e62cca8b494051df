use std::io;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::protocol::{Failure, FailureKind};
use crate::socket::{check, packet_pair, receive_whole, send, set_nonblocking};

/// A child process that does one operation of the runtime and exits. Its memory goes with it, so the shim stays small,
/// and the shim never blocks.
pub(crate) struct Helper {
    pub(crate) pid: i32,
    pub(crate) answer: OwnedFd,
}

#[derive(Serialize, Deserialize)]
struct Answer(Result<i32, Failure>);

impl Helper {
    /// Starts a helper. It keeps the standard streams and the descriptors in `keep`.
    pub(crate) fn spawn(keep: &[RawFd], work: impl FnOnce() -> Result<i32, Failure>) -> io::Result<Self> {
        let (answer, answer_to) = packet_pair()?;
        set_nonblocking(&answer)?;
        // SAFETY: the shim has a single thread.
        match check(unsafe { libc::fork() })? {
            0 => {
                prefault_memory();
                let mut keep = keep.to_vec();
                keep.push(answer_to.as_raw_fd());
                close_others(keep);
                unblock_signals();
                let message = serde_json::to_vec(&Answer(catch_panic(work))).unwrap_or_default();
                // The shim takes a missing answer for a failure.
                let _ = send(answer_to.as_raw_fd(), &message, &[]);
                // SAFETY: ends this process without the destructors of the shim's objects.
                unsafe { libc::_exit(0) }
            }
            pid => Ok(Self { pid, answer }),
        }
    }

    /// Whether the helper has sent its result; waits up to `limit`.
    pub(crate) fn finished(&self, limit: Duration) -> bool {
        let mut answer = libc::pollfd {
            fd: self.answer.as_raw_fd(),
            events: libc::POLLIN,
            revents: 0,
        };
        // SAFETY: one descriptor is polled.
        unsafe { libc::poll(&mut answer, 1, limit.as_millis() as i32) > 0 }
    }

    /// Reaps the helper after its result, if the event loop does not.
    pub(crate) fn reap(self) {
        // SAFETY: no status is asked for.
        unsafe { libc::waitpid(self.pid, std::ptr::null_mut(), libc::WNOHANG) };
    }

    /// Kills the helper.
    pub(crate) fn kill(&self) {
        // SAFETY: it has not been waited for, so the id is still its own.
        unsafe { libc::kill(self.pid, libc::SIGKILL) };
    }

    /// The result of the helper.
    pub(crate) fn result(self) -> Result<i32, Failure> {
        let (message, _) = receive_whole(self.answer.as_raw_fd()).unwrap_or_default();
        match serde_json::from_slice::<Answer>(&message) {
            Ok(Answer(result)) => result,
            Err(_) => Err(Failure::new(
                FailureKind::Internal,
                "the shim's helper process was killed before it had finished",
            )),
        }
    }
}

/// Runs an operation of the runtime, and returns a panic as an error.
pub(crate) fn catch_panic<T>(work: impl FnOnce() -> Result<T, Failure>) -> Result<T, Failure> {
    std::panic::catch_unwind(std::panic::AssertUnwindSafe(work)).unwrap_or_else(|_| {
        Err(Failure::new(
            FailureKind::Internal,
            "the runtime failed unexpectedly",
        ))
    })
}

/// Has this helper killed when the shim dies, since nobody would learn of the process it creates.
pub(crate) fn die_with_shim() {
    // SAFETY: a plain call; the shim has a single thread, so that the end of that is the shim's.
    unsafe { libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL, 0, 0, 0) };
}

/// Closes all descriptors except the standard streams, those in `keep`, and the empty mount namespace.
pub(crate) fn close_others(mut keep: Vec<RawFd>) {
    keep.extend(creel_runtime::mounts_file());
    // Supported kernels have `close_range`, which cannot fail for a valid range.
    let _ = creel_runtime::close_others(3, keep);
}

/// Maps the stack and heap pages that a helper uses in one call. Page faults would take a tenth of its time on a virtual
/// machine.
fn prefault_memory() {
    const SIZE: usize = 96 << 10;
    // SAFETY: a plain call.
    let page = unsafe { libc::sysconf(libc::_SC_PAGESIZE) } as usize;
    let here = 0u8;
    // SAFETY: a plain call.
    let heap = unsafe { libc::sbrk(0) };
    for end in [(&raw const here).addr(), heap.addr()] {
        let start = (end - SIZE) & !(page - 1);
        // SAFETY: what is mapped there keeps its content; where nothing is, or by an old kernel, the call is refused.
        unsafe { libc::madvise(start as *mut libc::c_void, SIZE, libc::MADV_POPULATE_WRITE) };
    }
}

fn unblock_signals() {
    // SAFETY: plain signal calls.
    unsafe {
        let mut none: libc::sigset_t = std::mem::zeroed();
        libc::sigemptyset(&mut none);
        libc::sigprocmask(libc::SIG_SETMASK, &none, std::ptr::null_mut());
    }
}
