//! Runs the steps of a batch, each on its own, and streams their results as they come.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::mpsc;

use crate::container::lifecycle::start::StartOptions;
use crate::container::{Condition, Containers};
use crate::error::{EngineError, Result};
use crate::proto::batch_result::Kind as Outcome;
use crate::proto::batch_step::Kind as Step;
use crate::proto::{BatchReply, BatchRequest, BatchResult, ContainerListeners, Empty, Launch, Started};
use crate::spawn::spawn;

const RESULTS_PER_REPLY: usize = 64;
/// The pause before the first look at a new process's listeners. It doubles.
const FIRST_PAUSE: Duration = Duration::from_millis(2);
const MAX_PAUSE: Duration = Duration::from_millis(16);

/// Where the results of one step go.
#[derive(Clone)]
struct Reporter {
    step: u32,
    results: mpsc::UnboundedSender<BatchResult>,
}

impl Reporter {
    fn report(&self, outcome: Outcome) {
        let _ = self.results.send(BatchResult {
            step: self.step,
            kind: Some(outcome),
        });
    }
}

impl Containers {
    /// The stream ends when all steps have. A creation, start, stop or removal that has begun is completed without the caller.
    pub fn batch(
        self: &Arc<Self>,
        request: BatchRequest,
    ) -> mpsc::Receiver<std::result::Result<BatchReply, tonic::Status>> {
        // A step has at most three results.
        let (results, mut finished) = mpsc::unbounded_channel();
        for (step, kind) in (0..).zip(request.steps.into_iter().map(|step| step.kind)) {
            let (containers, results) = (self.clone(), results.clone());
            let reporter = Reporter { step, results };
            spawn(async move {
                // A task of its own, so that a panic has a result too.
                let own = reporter.clone();
                let last = spawn(async move { containers.run_step(kind, &own).await }).await;
                let ended = |error| {
                    Err(EngineError::internal(format!(
                        "a step ended unexpectedly: {error}"
                    )))
                };
                let last = last.unwrap_or_else(ended);
                reporter.report(last.unwrap_or_else(|error| Outcome::Error(error.into())));
            });
        }
        let (sender, replies) = mpsc::channel(1);
        spawn(async move {
            loop {
                let mut results = Vec::new();
                tokio::select! {
                    _ = finished.recv_many(&mut results, RESULTS_PER_REPLY) => {}
                    () = sender.closed() => {}
                }
                if results.is_empty() || sender.send(Ok(BatchReply { results })).await.is_err() {
                    return;
                }
            }
        });
        replies
    }

    /// Returns the step's last result.
    async fn run_step(self: &Arc<Self>, step: Option<Step>, reporter: &Reporter) -> Result<Outcome> {
        let done = |()| Outcome::Done(Empty {});
        match step.ok_or_else(|| EngineError::invalid("a step of a batch is empty"))? {
            Step::Launch(launch) => self.launch(launch, reporter).await,
            Step::Wait(of) => self.exit_of(&of.id, reporter).await,
            Step::Inspect(of) => self.inspect(&of.id).map(Outcome::Container),
            Step::Listeners(of) => self.listeners(&of.id).await.map(Outcome::Listeners),
            Step::Listening(of) => self.listening(&of.id).await.map(Outcome::Listening),
            Step::Stop(request) => self.stop(&request).await.map(done),
            Step::Remove(it) => self.remove(&it.id, it.force, it.volumes).await.map(done),
        }
    }

    async fn launch(self: &Arc<Self>, launch: Launch, reporter: &Reporter) -> Result<Outcome> {
        let mut id = launch.id;
        if let Some(request) = launch.create {
            (id, _) = self.create(request).await?;
            reporter.report(Outcome::Created(id.clone()));
        }
        // The caller's successor may have found the container, and decides whether it starts.
        if !launch.start || reporter.results.is_closed() {
            return Ok(Outcome::Done(Empty {}));
        }
        let options = StartOptions {
            again: false,
            sync: launch.sync_start,
        };
        self.start(&id, options).await?;
        let (exit, begun) = (self.until(&id, Condition::NotRunning)?, Instant::now());
        let limit = Duration::from_millis(launch.listen_timeout_ms.into());
        let listeners = self.first_listeners(&id, limit).await;
        reporter.report(Outcome::Started(Started {
            // It may have been removed already.
            container: self.inspect(&id).ok(),
            listeners,
            waited_ms: begun.elapsed().as_millis().try_into().unwrap_or(u32::MAX),
        }));
        report_exit(exit, reporter).await
    }

    async fn exit_of(&self, id: &str, reporter: &Reporter) -> Result<Outcome> {
        report_exit(self.until(id, Condition::NotRunning)?, reporter).await
    }

    /// The listeners as soon as a port is open, or after `limit`. None if they cannot be read.
    async fn first_listeners(&self, id: &str, limit: Duration) -> Option<ContainerListeners> {
        let (end, mut pause) = (Instant::now() + limit, FIRST_PAUSE);
        loop {
            tokio::time::sleep(pause).await;
            let found = self.listeners(id).await.ok()?;
            if !found.open.is_empty() || Instant::now() >= end {
                return Some(found);
            }
            pause = MAX_PAUSE.min(pause * 2);
        }
    }
}

async fn report_exit(
    exit: impl Future<Output = Result<crate::proto::WaitResult>>,
    reporter: &Reporter,
) -> Result<Outcome> {
    tokio::select! {
        result = exit => result.map(Outcome::Exited),
        () = reporter.results.closed() => Ok(Outcome::Done(Empty {})),
    }
}
