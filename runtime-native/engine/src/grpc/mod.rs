//! The gRPC services. Each is implemented by a part of the engine.

mod builds;
mod containers;
mod engine;
mod images;
mod networks;
mod parts;
mod plugins;
mod volumes;

use std::any::Any;
use std::pin::Pin;
use std::sync::Arc;

use tokio_stream::wrappers::ReceiverStream;
use tonic::service::Routes;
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

/// All services of the engine.
pub fn services(engine: Arc<Engine>) -> Routes {
    // Only creeld can open the socket, and tonic's default of 4 MiB would refuse a large cluster's endpoints or images.
    macro_rules! unlimited {
        ($server:ident::$name:ident, $service:expr) => {
            proto::$server::$name::new($service).max_decoding_message_size(usize::MAX)
        };
    }
    let images = images::ImageService(engine.images.clone(), engine.builds.clone());
    let networks = networks::NetworkService(engine.networks.clone(), engine.containers.clone());

    Routes::default()
        .add_service(unlimited!(engine_server::EngineServer, Service(engine.clone())))
        .add_service(unlimited!(
            builds_server::BuildsServer,
            Service(engine.builds.clone())
        ))
        .add_service(unlimited!(images_server::ImagesServer, images))
        .add_service(unlimited!(
            containers_server::ContainersServer,
            Service(engine.containers.clone())
        ))
        .add_service(unlimited!(networks_server::NetworksServer, networks))
        .add_service(unlimited!(
            plugins_server::PluginsServer,
            Service(engine.plugins.clone())
        ))
        .add_service(unlimited!(
            volumes_server::VolumesServer,
            Service(engine.volumes.clone())
        ))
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
