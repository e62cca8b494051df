//! The service Engine: information, events, shutdown.

use std::time::Duration;

use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response};

use super::{Answers, Reply, Service};
use crate::engine::Engine;
use crate::error::{EngineError, ErrorCode};
use crate::events::Reader;
use crate::info;
use crate::log_level;
use crate::proto::{self, engine_server};
use crate::spawn::spawn;

/// Events that follow within this time are sent together.
const BATCH_DELAY: Duration = Duration::from_millis(10);
/// The longest that events wait for container starts in progress.
const TIMEOUT: Duration = Duration::from_millis(200);

/// Waits for at least one event. Events are sent after a container's start, not during it.
async fn next(engine: &Engine, reader: &mut Reader) -> Vec<proto::Event> {
    loop {
        let waiting = engine.events.take(reader);
        if !waiting.is_empty() {
            return waiting;
        }
        engine.events.wait(reader).await;
        tokio::time::sleep(BATCH_DELAY).await;
        engine.starts.wait_idle(TIMEOUT).await;
    }
}

impl engine_server::Engine for Service<Engine> {
    async fn info(&self, _: Request<proto::InfoRequest>) -> Reply<proto::InfoReply> {
        Ok(Response::new(info::info(&self.0)))
    }

    type EventsStream = Answers<proto::Event>;

    async fn events(&self, request: Request<proto::EventsRequest>) -> Reply<Self::EventsStream> {
        let engine = self.0.clone();
        let mut reader = engine.events.reader(request.into_inner().since_seq);
        let (sender, receiver) = mpsc::channel(64);
        spawn(async move {
            loop {
                let batch = tokio::select! {
                    batch = next(&engine, &mut reader) => batch,
                    () = sender.closed() => return,
                    () = engine.shutdown.requested() => return,
                };
                for event in batch {
                    if sender.send(Ok(event)).await.is_err() {
                        return;
                    }
                }
            }
        });
        Ok(Response::new(ReceiverStream::new(receiver)))
    }

    async fn shutdown(&self, request: Request<proto::ShutdownRequest>) -> Reply<proto::ShutdownReply> {
        if request.into_inner().stop_containers {
            self.0.containers.stop_all().await;
            self.0.plugins.stop_all().await;
        }
        self.0.shutdown.request();
        Ok(Response::new(proto::ShutdownReply {}))
    }

    async fn wait_until_read(&self, request: Request<proto::WaitUntilReadRequest>) -> Reply<proto::Empty> {
        let read = crate::client_socket::wait_until_read(request.into_inner()).await;
        read.map_err(|e| EngineError::io("look at the connection of a client", e))?;
        Ok(Response::new(proto::Empty {}))
    }

    async fn hand_over(&self, request: Request<proto::HandOverRequest>) -> Reply<proto::Empty> {
        let request = request.into_inner();
        // An archive may be almost complete, but a process's streams would only delay the shutdown.
        let is_archive = request.framing.is_some();
        tokio::select! {
            biased;
            done = self.0.stream_sockets.hand_over(request) => done?,
            () = self.0.shutdown.requested(), if !is_archive => {
                return Err(EngineError::new(ErrorCode::Stopped, "creel-engine is stopping").into());
            }
        }
        Ok(Response::new(proto::Empty {}))
    }

    async fn peer_of(&self, request: Request<proto::ClientSocket>) -> Reply<proto::SocketPeer> {
        let peer = crate::client_socket::peer_of(&request.into_inner());
        Ok(Response::new(peer.map_err(|e| {
            EngineError::io("look at the connection of a client", e)
        })?))
    }

    async fn set_log_level(&self, request: Request<proto::SetLogLevelRequest>) -> Reply<proto::Empty> {
        let level = request.into_inner().level;
        log_level::set(&level).map_err(|text| EngineError::new(ErrorCode::InvalidParameter, text))?;
        tracing::info!(level, "log level changed");
        Ok(Response::new(proto::Empty {}))
    }
}
