use std::any::Any;

use crate::error::{EngineError, Result};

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
pub(crate) async fn blocking_at_once(work: impl FnOnce() -> Result<()> + Send + 'static) -> Result<()> {
    let (done, result) = tokio::sync::oneshot::channel();
    std::thread::Builder::new()
        .spawn(move || drop(done.send(work())))
        .map_err(|error| EngineError::io("start a thread", error))?;
    let ended = |_| EngineError::internal("an operation ended unexpectedly");
    result.await.map_err(ended)?
}
