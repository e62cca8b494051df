use std::pin::Pin;

use tokio::task::JoinHandle;

/// `tokio::spawn` with the future in a box. Without it, tokio's task code is compiled anew for every caller.
pub(crate) fn spawn<T: Send + 'static>(work: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    let work: Pin<Box<dyn Future<Output = T> + Send>> = Box::pin(work);
    tokio::spawn(work)
}
