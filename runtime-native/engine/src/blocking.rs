use std::any::Any;

use tokio::sync::{Semaphore, SemaphorePermit};

use crate::error::{EngineError, ErrorCode, Result};

/// creeld admits fewer of its clients, so that its own transfers always find a thread.
const MAX_TRANSFERS: usize = 512;

/// Runs a blocking call on a thread for such calls.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    // With one type for all calls and results, tokio's task code is compiled once, and not for every caller.
    let work: Box<dyn FnOnce() -> Box<dyn Any + Send> + Send> = Box::new(move || Box::new(work()));
    match tokio::task::spawn_blocking(work).await {
        Ok(result) => *result.downcast().expect("the box holds what `work` returned"),
        Err(error) => Err(EngineError::internal(format!(
            "an operation ended unexpectedly: {error}"
        ))),
    }
}

/// Runs a blocking call on a new thread, so that it does not queue behind the calls of many starts.
pub(crate) async fn blocking_at_once<T: Send + 'static>(
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    let (done, result) = tokio::sync::oneshot::channel();
    let work: Box<dyn FnOnce() + Send> = Box::new(move || drop(done.send(work())));
    std::thread::Builder::new()
        .spawn(work)
        .map_err(|error| EngineError::io("start a thread", error))?;
    let ended = |_| EngineError::internal("an operation ended unexpectedly");
    result.await.map_err(ended)?
}

/// The right to a thread for work that a client paces, or that may wait for such work. Starts and stops need the threads of
/// [`blocking`], which clients that have stopped reading must not fill.
pub(crate) struct TransferThread(SemaphorePermit<'static>);

impl TransferThread {
    pub(crate) fn reserve() -> Result<Self> {
        static THREADS: Semaphore = Semaphore::const_new(MAX_TRANSFERS);
        THREADS.try_acquire().map(Self).map_err(|_| {
            let text = format!("this node has reached its limit of {MAX_TRANSFERS} transfers at once");
            EngineError::new(ErrorCode::TooManyTransfers, text)
        })
    }

    pub(crate) async fn run<T: Send + 'static>(
        self,
        work: impl FnOnce() -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let (permit, runtime) = (self.0, tokio::runtime::Handle::current());
        blocking_at_once(move || {
            let (_permit, _entered) = (permit, runtime.enter());
            work()
        })
        .await
    }
}

/// Runs a blocking call on a [`TransferThread`].
pub(crate) async fn transferring<T: Send + 'static>(
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    TransferThread::reserve()?.run(work).await
}
