//! The service Plugins.

use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response};

use super::parts::Parts;
use super::{Answers, Reply, Service, empty, run};
use crate::managed_plugins::Plugins;
use crate::proto::{self, plugins_server};

impl plugins_server::Plugins for Service<Plugins> {
    async fn list(&self, _: Request<proto::Empty>) -> Reply<proto::ListPluginsReply> {
        Ok(Response::new(proto::ListPluginsReply {
            plugins: self.0.list(),
        }))
    }

    type ListInPartsStream = Parts;

    async fn list_in_parts(&self, request: Request<proto::Empty>) -> Reply<Parts> {
        Ok(self.list(request).await?.map(Parts::of))
    }

    async fn inspect(&self, request: Request<proto::PluginRef>) -> Reply<proto::Plugin> {
        Ok(Response::new(self.0.inspect(&request.into_inner().name)?))
    }

    async fn resolve(&self, request: Request<proto::ResolveRequest>) -> Reply<proto::ResolvedPlugin> {
        Ok(Response::new(self.0.resolve(request.into_inner()).await?))
    }

    type PullStream = Answers<proto::Progress>;

    async fn pull(&self, request: Request<proto::PullPluginRequest>) -> Reply<Self::PullStream> {
        Ok(Response::new(ReceiverStream::new(
            self.0.pull(request.into_inner())?,
        )))
    }

    type CreateStream = Answers<proto::Progress>;

    async fn create(&self, request: Request<proto::PluginRef>) -> Reply<Self::CreateStream> {
        Ok(Response::new(ReceiverStream::new(
            self.0.create(&request.into_inner().name)?,
        )))
    }

    type PushStream = Answers<proto::Progress>;

    async fn push(&self, request: Request<proto::PushRequest>) -> Reply<Self::PushStream> {
        Ok(Response::new(ReceiverStream::new(
            self.0.push(request.into_inner())?,
        )))
    }

    async fn configure(&self, request: Request<proto::ConfigurePluginRequest>) -> Reply<proto::Empty> {
        let (plugins, request) = (self.0.clone(), request.into_inner());
        run(async move { plugins.configure(&request.name, request.settings).await }).await?;
        empty()
    }

    async fn enable(&self, request: Request<proto::EnablePluginRequest>) -> Reply<proto::Empty> {
        let (plugins, request) = (self.0.clone(), request.into_inner());
        run(async move { plugins.enable(request).await }).await?;
        empty()
    }

    async fn disable(&self, request: Request<proto::EndPluginRequest>) -> Reply<proto::Empty> {
        let (plugins, request) = (self.0.clone(), request.into_inner());
        run(async move { plugins.disable(request).await }).await?;
        empty()
    }

    async fn remove(&self, request: Request<proto::EndPluginRequest>) -> Reply<proto::Empty> {
        let (plugins, request) = (self.0.clone(), request.into_inner());
        run(async move { plugins.remove(request).await }).await?;
        empty()
    }

    async fn logs(&self, request: Request<proto::LogsRequest>) -> Reply<proto::StreamReply> {
        Ok(Response::new(self.0.logs(request.into_inner())?))
    }

    async fn call(&self, request: Request<proto::CallPluginRequest>) -> Reply<proto::CallPluginReply> {
        let body = self.0.call(request.into_inner()).await?;
        Ok(Response::new(proto::CallPluginReply { body }))
    }
}
