//! Waits for a container to exit or to be removed.

use tokio::sync::mpsc;

use crate::container::Containers;
use crate::error::{EngineError, ErrorCode, Result};
use crate::proto::{WaitReply, WaitResult, wait_reply::Kind};
use crate::spawn::spawn;

/// What a caller waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Condition {
    NotRunning,
    NextExit,
    Removed,
}

impl Condition {
    /// Parses Docker's names.
    pub fn parse(text: &str) -> Result<Self> {
        match text {
            "" | "not-running" => Ok(Self::NotRunning),
            "next-exit" => Ok(Self::NextExit),
            "removed" => Ok(Self::Removed),
            _ => Err(EngineError::invalid(format!("invalid condition: {text:?}"))),
        }
    }
}

impl Containers {
    /// Sends `armed` once no exit can be missed any more, and the result later. Ends early if the receiver is dropped.
    pub fn wait(
        &self,
        reference: &str,
        condition: Condition,
    ) -> Result<mpsc::Receiver<std::result::Result<WaitReply, tonic::Status>>> {
        let over = self.until(reference, condition)?;
        let (sender, receiver) = mpsc::channel(2);
        let reply = |kind| WaitReply { kind: Some(kind) };
        spawn(async move {
            if sender.send(Ok(reply(Kind::Armed(true)))).await.is_err() {
                return;
            }
            let result = tokio::select! {
                result = over => result.map(Kind::Result).map(reply),
                () = sender.closed() => return,
            };
            let _ = sender.send(result.map_err(Into::into)).await;
        });
        Ok(receiver)
    }

    /// Resolves when the condition holds. No exit after this call is missed, however late the future is polled.
    pub(crate) fn until(
        &self,
        reference: &str,
        condition: Condition,
    ) -> Result<impl Future<Output = Result<WaitResult>> + use<>> {
        let mut watched = self.index.find(reference)?.watch();
        let (exits, shutdown) = (watched.borrow().exits, self.shutdown.clone());
        Ok(async move {
            let over = watched.wait_for(|watched| match condition {
                Condition::NotRunning => {
                    !(watched.has_process || watched.restarting) || watched.exits > exits || watched.removed
                }
                Condition::NextExit => watched.exits > exits || watched.removed,
                Condition::Removed => watched.removed,
            });
            tokio::select! {
                over = over => match over {
                    Ok(watched) => Ok(WaitResult {
                        exit_code: watched.exit_code,
                        // A failed start is reported by the start itself.
                        error: match condition {
                            Condition::NextExit => String::new(),
                            _ => watched.error.clone(),
                        },
                    }),
                    // The last reference to the container is gone, so it was removed.
                    Err(_) => Ok(WaitResult::default()),
                },
                () = shutdown.requested() => Err(EngineError::new(ErrorCode::Stopped, "creel-engine is stopping")),
            }
        })
    }
}
