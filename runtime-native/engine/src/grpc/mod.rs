//! The gRPC services. Each is implemented by a part of the engine.

mod builds;
mod containers;
mod engine;
mod images;
mod networks;
mod parts;
mod plugins;
mod volumes;
pub(crate) mod wire;

use std::any::Any;
use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;

use prost::bytes::Bytes;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Response, Status};

use crate::engine::Engine;
use crate::error::EngineError;
use crate::proto;
use crate::spawn::spawn;

/// A stream of replies.
type Answers<T> = ReceiverStream<Result<T, Status>>;
type Boxed<T> = Pin<Box<dyn Future<Output = T> + Send>>;
type Reply<T> = Result<Response<T>, Status>;

/// Implements a service by calling a part of the engine.
struct Service<Part>(Arc<Part>);

/// Answers a call to any service of the engine.
pub fn serve(engine: Arc<Engine>, request: wire::Request) -> Boxed<Result<wire::Response, Infallible>> {
    let path = request.uri().path().to_owned();
    Box::pin(wire::answer(request, move |message| {
        let (engine, path) = (engine.clone(), path.clone());
        Box::pin(async move { call(engine, &path, message).await })
    }))
}

async fn call(engine: Arc<Engine>, path: &str, message: Bytes) -> Result<wire::Messages, Status> {
    let name = path.strip_prefix("/creel.engine.v1.");
    let (service, method) = name.and_then(|name| name.split_once('/')).unwrap_or_default();
    match service {
        "Builds" => proto::builds_server::call(Service(engine.builds.clone()), method, message).await,
        "Containers" => {
            proto::containers_server::call(Service(engine.containers.clone()), method, message).await
        }
        "Engine" => proto::engine_server::call(Service(engine), method, message).await,
        "Images" => {
            let images = images::ImageService(engine.images.clone(), engine.builds.clone());
            proto::images_server::call(images, method, message).await
        }
        "Networks" => {
            let networks = networks::NetworkService(engine.networks.clone(), engine.containers.clone());
            proto::networks_server::call(networks, method, message).await
        }
        "Plugins" => proto::plugins_server::call(Service(engine.plugins.clone()), method, message).await,
        "Volumes" => proto::volumes_server::call(Service(engine.volumes.clone()), method, message).await,
        _ => Err(Status::unimplemented(path)),
    }
}

fn empty() -> Reply<proto::Empty> {
    Ok(Response::new(proto::Empty {}))
}

/// Runs `work` as a task of its own, so that it is completed even if the caller disconnects.
fn run<T: Send + 'static>(
    work: impl Future<Output = crate::error::Result<T>> + Send + 'static,
) -> Boxed<Result<T, Status>> {
    run_boxed(Box::pin(work))
}

/// With futures and results in boxes, tokio's task code is compiled once, and not for every call.
fn run_boxed<T: Send + 'static>(work: Boxed<crate::error::Result<T>>) -> Boxed<Result<T, Status>> {
    Box::pin(async move {
        let task = spawn(async move { work.await.map(|value| Box::new(value) as Box<dyn Any + Send>) });
        let value = task
            .await
            .map_err(|error| EngineError::internal(format!("an operation ended unexpectedly: {error}")))??;
        Ok(*value.downcast().expect("the box holds what `work` returned"))
    })
}
