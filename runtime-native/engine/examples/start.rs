//! A client for measuring container starts: `start ENGINE-SOCKET IMAGE COMMAND...`. Each line of the input is a number of
//! containers to create and start. It prints the monotonic time before the first request in nanoseconds, and the ids.

use std::io::BufRead;

use clients::containers_client::ContainersClient;
use creel_engine::proto::{ContainerRef, ContainerSpec, CreateContainerRequest, NetworkAttachment};
use hyper_util::rt::TokioIo;
use tokio::net::UnixStream;
use tonic::Status;
use tonic::transport::{Channel, Endpoint};

#[allow(clippy::all)]
mod clients {
    tonic::include_proto!("clients/creel.engine.v1");
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [socket, image, command @ ..] = args.as_slice() else {
        return Err("usage: start ENGINE-SOCKET IMAGE COMMAND...".into());
    };
    let socket = socket.clone();
    let connector = tower::service_fn(move |_| {
        let socket = socket.clone();
        async move { UnixStream::connect(socket).await.map(TokioIo::new) }
    });
    let channel = Endpoint::from_static("http://engine")
        .connect_with_connector(connector)
        .await?;
    let spec = ContainerSpec {
        image: image.clone(),
        cmd: command.to_vec(),
        networks: vec![NetworkAttachment {
            network: "bridge".into(),
            default_route: true,
            ..Default::default()
        }],
        ..Default::default()
    };
    for line in std::io::stdin().lock().lines() {
        let count: usize = line?.trim().parse()?;
        let begun = rustix::time::clock_gettime(rustix::time::ClockId::Monotonic);
        let mut all = tokio::task::JoinSet::new();
        for _ in 0..count {
            all.spawn(start(channel.clone(), spec.clone()));
        }
        let mut ids = Vec::new();
        while let Some(id) = all.join_next().await {
            ids.push(id??);
        }
        println!("{}{:09} {}", begun.tv_sec, begun.tv_nsec, ids.join(" "));
    }
    Ok(())
}

async fn start(channel: Channel, spec: ContainerSpec) -> Result<String, Status> {
    let mut containers = ContainersClient::new(channel);
    let request = CreateContainerRequest {
        spec: Some(spec),
        ..Default::default()
    };
    let id = containers.create(request).await?.into_inner().id;
    containers.start(ContainerRef { id: id.clone() }).await?;
    Ok(id)
}
