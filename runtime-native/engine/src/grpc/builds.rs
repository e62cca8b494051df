//! The service Builds.

use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response};

use super::parts::Parts;
use super::{Answers, Reply, Service};
use crate::blocking::blocking;
use crate::build::Builds;
use crate::proto::{self, builds_server};

impl builds_server::Builds for Service<Builds> {
    type BeginStream = Answers<proto::BuildRef>;

    async fn begin(&self, _: Request<proto::BeginBuildRequest>) -> Reply<Self::BeginStream> {
        Ok(Response::new(ReceiverStream::new(self.0.begin()?)))
    }

    async fn wait_until_deleted(&self, request: Request<proto::BuildRef>) -> Reply<proto::Empty> {
        self.0.deleted(&request.into_inner().id).await;
        Ok(Response::new(proto::Empty {}))
    }

    async fn open_session(
        &self,
        request: Request<proto::OpenSessionRequest>,
    ) -> Reply<proto::OpenSessionReply> {
        Ok(Response::new(self.0.open_session(request.into_inner())?))
    }

    async fn credentials(&self, request: Request<proto::CredentialsRequest>) -> Reply<proto::RegistryAuth> {
        let found = self.0.credentials(&request.into_inner()).await?;
        Ok(Response::new(found))
    }

    async fn check_policy(
        &self,
        request: Request<proto::CheckPolicyRequest>,
    ) -> Reply<proto::CheckPolicyReply> {
        let answer = self.0.check_policy(request.into_inner()).await?;
        Ok(Response::new(answer))
    }

    type ReceiveFilesStream = Answers<proto::BuildReply>;

    async fn receive_files(
        &self,
        request: Request<proto::ReceiveFilesRequest>,
    ) -> Reply<Self::ReceiveFilesStream> {
        let replies = self.0.receive_files(request.into_inner())?;
        Ok(Response::new(ReceiverStream::new(replies)))
    }

    type ReceiveArchiveStream = Answers<proto::BuildReply>;

    async fn receive_archive(
        &self,
        request: Request<proto::ReceiveArchiveRequest>,
    ) -> Reply<Self::ReceiveArchiveStream> {
        let replies = self.0.receive_archive(request.into_inner())?;
        Ok(Response::new(ReceiverStream::new(replies)))
    }

    type FetchUrlStream = Answers<proto::BuildReply>;

    async fn fetch_url(&self, request: Request<proto::FetchUrlRequest>) -> Reply<Self::FetchUrlStream> {
        let replies = self.0.fetch_url(request.into_inner())?;
        Ok(Response::new(ReceiverStream::new(replies)))
    }

    type FetchGitStream = Answers<proto::BuildReply>;

    async fn fetch_git(&self, request: Request<proto::FetchGitRequest>) -> Reply<Self::FetchGitStream> {
        let replies = self.0.fetch_git(request.into_inner())?;
        Ok(Response::new(ReceiverStream::new(replies)))
    }

    async fn read_file(&self, request: Request<proto::ReadFileRequest>) -> Reply<proto::ReadFileReply> {
        let builds = self.0.clone();
        let read = blocking(move || builds.read_file(&request.into_inner())).await?;
        Ok(Response::new(read))
    }

    async fn list_files(&self, request: Request<proto::ListFilesRequest>) -> Reply<proto::ListFilesReply> {
        let builds = self.0.clone();
        let found = blocking(move || builds.list_files(&request.into_inner())).await?;
        Ok(Response::new(found))
    }

    async fn checksum(&self, request: Request<proto::ChecksumRequest>) -> Reply<proto::ChecksumReply> {
        let builds = self.0.clone();
        let sum = blocking(move || builds.checksum(&request.into_inner())).await?;
        Ok(Response::new(sum))
    }

    async fn find_step(&self, request: Request<proto::FindStepRequest>) -> Reply<proto::StepResult> {
        let builds = self.0.clone();
        let found = blocking(move || builds.find_step(&request.into_inner())).await?;
        Ok(Response::new(found))
    }

    type RunStream = Answers<proto::BuildReply>;

    async fn run(&self, request: Request<proto::RunStepRequest>) -> Reply<Self::RunStream> {
        let replies = self.0.run(request.into_inner())?;
        Ok(Response::new(ReceiverStream::new(replies)))
    }

    type WriteFilesStream = Answers<proto::BuildReply>;

    async fn write_files(&self, request: Request<proto::WriteFilesRequest>) -> Reply<Self::WriteFilesStream> {
        let replies = self.0.write_files(request.into_inner())?;
        Ok(Response::new(ReceiverStream::new(replies)))
    }

    async fn rebase(&self, request: Request<proto::RebaseRequest>) -> Reply<proto::StepResult> {
        let builds = self.0.clone();
        let result = blocking(move || builds.rebase(request.into_inner())).await?;
        Ok(Response::new(result))
    }

    async fn import_step(&self, request: Request<proto::ImportStepRequest>) -> Reply<proto::StepResult> {
        let builds = self.0.clone();
        let result = blocking(move || builds.import_step(request.into_inner())).await?;
        Ok(Response::new(result))
    }

    async fn create_image(&self, request: Request<proto::CreateImageRequest>) -> Reply<proto::ImageRef> {
        let builds = self.0.clone();
        let id = blocking(move || builds.create_image(&request.into_inner())).await?;
        Ok(Response::new(proto::ImageRef { r#ref: id }))
    }

    type ExportFilesStream = Answers<proto::BuildReply>;

    async fn export_files(
        &self,
        request: Request<proto::ExportFilesRequest>,
    ) -> Reply<Self::ExportFilesStream> {
        let replies = self.0.export_files(request.into_inner())?;
        Ok(Response::new(ReceiverStream::new(replies)))
    }

    async fn disk_usage(
        &self,
        request: Request<proto::BuildDiskUsageRequest>,
    ) -> Reply<proto::BuildDiskUsageReply> {
        let builds = self.0.clone();
        let usage = blocking(move || builds.disk_usage(&request.into_inner())).await?;
        Ok(Response::new(usage))
    }

    type DiskUsageInPartsStream = Parts;

    async fn disk_usage_in_parts(&self, request: Request<proto::BuildDiskUsageRequest>) -> Reply<Parts> {
        Ok(self.disk_usage(request).await?.map(Parts::of))
    }

    async fn prune(&self, request: Request<proto::PruneBuildsRequest>) -> Reply<proto::BuildDiskUsageReply> {
        let builds = self.0.clone();
        let removed = blocking(move || builds.prune(&request.into_inner())).await?;
        Ok(Response::new(removed))
    }
}
