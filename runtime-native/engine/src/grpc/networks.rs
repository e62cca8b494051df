//! Networks.

use std::sync::Arc;

use tonic::{Request, Response};

use super::parts::Parts;
use super::{Reply, empty, run};
use crate::container::Containers;
use crate::network::Networks;
use crate::proto::{self, networks_server};

/// Connecting and disconnecting are operations of containers.
pub(super) struct NetworkService(pub Arc<Networks>, pub Arc<Containers>);

impl networks_server::Networks for NetworkService {
    async fn create(&self, request: Request<proto::Network>) -> Reply<proto::Network> {
        let networks = self.0.clone();
        Ok(Response::new(
            run(async move { networks.create(request.into_inner()).await }).await?,
        ))
    }

    async fn remove(&self, request: Request<proto::NetworkRef>) -> Reply<proto::Empty> {
        let (networks, id) = (self.0.clone(), request.into_inner().id);
        run(async move { networks.remove(&id).await }).await?;
        empty()
    }

    async fn list(&self, _: Request<proto::ListNetworksRequest>) -> Reply<proto::ListNetworksReply> {
        Ok(Response::new(proto::ListNetworksReply {
            networks: self.0.list(),
        }))
    }

    type ListInPartsStream = Parts;

    async fn list_in_parts(&self, request: Request<proto::ListNetworksRequest>) -> Reply<Parts> {
        Ok(self.list(request).await?.map(Parts::of))
    }

    async fn inspect(&self, request: Request<proto::NetworkRef>) -> Reply<proto::Network> {
        Ok(Response::new(self.0.inspect(&request.into_inner().id)?))
    }

    async fn connect(&self, request: Request<proto::ConnectRequest>) -> Reply<proto::Endpoint> {
        let containers = self.1.clone();
        let endpoint = run(async move { containers.connect(request.into_inner()).await }).await?;
        Ok(Response::new(endpoint))
    }

    async fn disconnect(&self, request: Request<proto::DisconnectRequest>) -> Reply<proto::Empty> {
        let containers = self.1.clone();
        run(async move { containers.disconnect(request.into_inner()).await }).await?;
        empty()
    }

    async fn apply(&self, request: Request<proto::ApplyRequest>) -> Reply<proto::Empty> {
        self.0.apply(request.into_inner()).await?;
        empty()
    }

    async fn set_data_path(&self, request: Request<proto::DataPath>) -> Reply<proto::Empty> {
        self.0.set_data_path(&request.into_inner()).await?;
        empty()
    }

    async fn try_paths(&self, _: Request<proto::Empty>) -> Reply<proto::OverlayPaths> {
        Ok(Response::new(self.0.try_paths().await?))
    }

    async fn list_listeners(
        &self,
        _: Request<proto::ListListenersRequest>,
    ) -> Reply<proto::ListListenersReply> {
        let listeners = self.0.listeners().await?;
        Ok(Response::new(proto::ListListenersReply { listeners }))
    }
}
