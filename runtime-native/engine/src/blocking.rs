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
