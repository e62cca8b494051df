//! The threads that serve connections, one for each core. A connection stays on its thread, and so do the connections to tasks that
//! its requests use: that saves the threads from waking each other.

use std::cell::Cell;
use std::io;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use tokio::runtime::{Builder, Handle, Runtime};

pub const MAX_WORKERS: usize = 8;

thread_local!(static INDEX: Cell<usize> = const { Cell::new(0) });

pub struct Workers {
    handles: Vec<Handle>,
    turn: AtomicUsize,
}

/// To be called while /sys can be read, which tells the share of the process.
pub fn count() -> usize {
    std::thread::available_parallelism().map_or(1, |cores| cores.get().min(MAX_WORKERS))
}

/// The index of this thread.
pub fn current() -> usize {
    INDEX.get()
}

pub fn runtime() -> io::Result<Runtime> {
    Builder::new_current_thread().enable_all().build()
}

impl Workers {
    pub fn start(count: usize) -> io::Result<Self> {
        let mut handles = Vec::new();
        for index in 0..count {
            let runtime = runtime()?;
            handles.push(runtime.handle().clone());
            std::thread::Builder::new()
                .name(format!("worker-{index}"))
                .spawn(move || {
                    INDEX.set(index);
                    runtime.block_on(std::future::pending::<()>());
                })?;
        }
        Ok(Self {
            handles,
            turn: AtomicUsize::new(0),
        })
    }

    /// Gives the work to the next thread in turn.
    pub fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        self.handles[self.turn.fetch_add(1, Relaxed) % self.handles.len()].spawn(work);
    }
}
