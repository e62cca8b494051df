//! The service Volumes.

use tonic::{Request, Response};

use super::parts::Parts;
use super::{Reply, Service, empty, run};
use crate::proto::{self, volumes_server};
use crate::volume::Volumes;

impl volumes_server::Volumes for Service<Volumes> {
    async fn create(&self, request: Request<proto::Volume>) -> Reply<proto::Volume> {
        let volumes = self.0.clone();
        Ok(Response::new(
            run(async move { volumes.create(request.into_inner()).await }).await?,
        ))
    }

    async fn remove(&self, request: Request<proto::RemoveVolumeRequest>) -> Reply<proto::Empty> {
        let (volumes, request) = (self.0.clone(), request.into_inner());
        run(async move { volumes.remove(&request.name, request.force).await }).await?;
        empty()
    }

    async fn label(&self, request: Request<proto::LabelVolumeRequest>) -> Reply<proto::Empty> {
        let volumes = self.0.clone();
        run(async move { volumes.label(request.into_inner()).await }).await?;
        empty()
    }

    async fn list(&self, request: Request<proto::ListVolumesRequest>) -> Reply<proto::ListVolumesReply> {
        Ok(Response::new(self.0.list(request.into_inner()).await?))
    }

    type ListInPartsStream = Parts;

    async fn list_in_parts(&self, request: Request<proto::ListVolumesRequest>) -> Reply<Parts> {
        Ok(self.list(request).await?.map(Parts::of))
    }

    async fn inspect(&self, request: Request<proto::VolumeRef>) -> Reply<proto::Volume> {
        Ok(Response::new(self.0.inspect(&request.into_inner().name).await?))
    }
}
