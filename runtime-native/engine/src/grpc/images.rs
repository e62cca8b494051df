//! Images.

use std::sync::Arc;
use std::time::Duration;

use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response};

use super::parts::Parts;
use super::{Answers, Reply};
use crate::blocking::blocking;
use crate::build::Builds;
use crate::images::Images;
use crate::proto::{self, images_server};

/// Removing unused images includes what builds have left.
pub(super) struct ImageService(pub Arc<Images>, pub Arc<Builds>);

impl images_server::Images for ImageService {
    type LoadStream = Answers<proto::Progress>;

    async fn load(&self, request: Request<proto::LoadRequest>) -> Reply<Self::LoadStream> {
        Ok(Response::new(ReceiverStream::new(
            self.0.load(request.into_inner().quiet)?,
        )))
    }

    type LoadUnnamedStream = Answers<proto::Progress>;

    async fn load_unnamed(&self, _: Request<proto::LoadRequest>) -> Reply<Self::LoadUnnamedStream> {
        Ok(Response::new(ReceiverStream::new(self.0.load_unnamed()?)))
    }

    type ImportStream = Answers<proto::Progress>;

    async fn import(&self, request: Request<proto::ImportRequest>) -> Reply<Self::ImportStream> {
        Ok(Response::new(ReceiverStream::new(
            self.0.import(request.into_inner())?,
        )))
    }

    type DownloadStream = Answers<proto::Progress>;

    async fn download(&self, request: Request<proto::DownloadRequest>) -> Reply<Self::DownloadStream> {
        Ok(Response::new(ReceiverStream::new(
            self.0.download(request.into_inner())?,
        )))
    }

    type SaveStream = Answers<proto::Progress>;

    async fn save(&self, request: Request<proto::SaveRequest>) -> Reply<Self::SaveStream> {
        Ok(Response::new(ReceiverStream::new(
            self.0.save(request.into_inner().refs)?,
        )))
    }

    async fn list(&self, request: Request<proto::ListImagesRequest>) -> Reply<proto::ListImagesReply> {
        let (images, request) = (self.0.clone(), request.into_inner());
        let listed = blocking(move || images.list(&request)).await?;
        Ok(Response::new(listed))
    }

    type ListInPartsStream = Parts;

    async fn list_in_parts(&self, request: Request<proto::ListImagesRequest>) -> Reply<Parts> {
        Ok(self.list(request).await?.map(Parts::of))
    }

    async fn inspect(&self, request: Request<proto::ImageRef>) -> Reply<proto::Image> {
        let images = self.0.clone();
        let image = blocking(move || images.inspect(&request.into_inner().r#ref)).await?;
        Ok(Response::new(image))
    }

    async fn tag(&self, request: Request<proto::TagRequest>) -> Reply<proto::TagReply> {
        let (images, request) = (self.0.clone(), request.into_inner());
        let id = blocking(move || images.tag(&request.source, &request.target)).await?;
        Ok(Response::new(proto::TagReply { id }))
    }

    async fn remove(&self, request: Request<proto::RemoveImageRequest>) -> Reply<proto::RemoveImageReply> {
        let images = self.0.clone();
        let removed = blocking(move || images.remove(&request.into_inner())).await?;
        Ok(Response::new(removed))
    }

    async fn prune(&self, request: Request<proto::PruneImagesRequest>) -> Reply<proto::RemoveImageReply> {
        let images = self.0.clone();
        let removed = blocking(move || images.prune(&request.into_inner())).await?;
        Ok(Response::new(removed))
    }

    async fn collect(&self, request: Request<proto::CollectImagesRequest>) -> Reply<proto::RemoveImageReply> {
        let (images, builds, request) = (self.0.clone(), self.1.clone(), request.into_inner());
        let collected = blocking(move || {
            let collected = images.collect(&request)?;
            if let Ok(seconds @ 1..) = u64::try_from(request.max_age_seconds) {
                builds.remove_unused(Duration::from_secs(seconds))?;
            }
            Ok(collected)
        })
        .await?;
        Ok(Response::new(collected))
    }

    type PullStream = Answers<proto::Progress>;

    async fn pull(&self, request: Request<proto::PullRequest>) -> Reply<Self::PullStream> {
        Ok(Response::new(ReceiverStream::new(
            self.0.pull(request.into_inner())?,
        )))
    }

    type PushStream = Answers<proto::Progress>;

    async fn push(&self, request: Request<proto::PushRequest>) -> Reply<Self::PushStream> {
        Ok(Response::new(ReceiverStream::new(
            self.0.push(request.into_inner())?,
        )))
    }

    async fn resolve(&self, request: Request<proto::ResolveRequest>) -> Reply<proto::ResolveReply> {
        Ok(Response::new(self.0.look_up(request.into_inner()).await?))
    }

    async fn login(&self, request: Request<proto::LoginRequest>) -> Reply<proto::LoginReply> {
        Ok(Response::new(self.0.login(request.into_inner()).await?))
    }

    async fn search(&self, request: Request<proto::SearchRequest>) -> Reply<proto::SearchReply> {
        Ok(Response::new(self.0.search(request.into_inner()).await?))
    }

    async fn verify(&self, request: Request<proto::VerifyImagesRequest>) -> Reply<proto::VerifyImagesReply> {
        let (images, request) = (self.0.clone(), request.into_inner());
        let verified = blocking(move || images.verify(&request.refs, request.repair)).await?;
        Ok(Response::new(verified))
    }

    async fn get_manifest(&self, request: Request<proto::ImageRef>) -> Reply<proto::ImageManifest> {
        let images = self.0.clone();
        let manifest = blocking(move || images.manifest(&request.into_inner().r#ref)).await?;
        Ok(Response::new(manifest))
    }

    async fn stat_blobs(&self, request: Request<proto::StatBlobsRequest>) -> Reply<proto::StatBlobsReply> {
        let images = self.0.clone();
        let sizes = blocking(move || images.stat_blobs(&request.into_inner().digests)).await?;
        Ok(Response::new(proto::StatBlobsReply { sizes }))
    }

    async fn read_blob(&self, request: Request<proto::ReadBlobRequest>) -> Reply<proto::StreamReply> {
        Ok(Response::new(self.0.read_blob(&request.into_inner())?))
    }
}
