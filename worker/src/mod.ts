export { TASK_LABEL } from "@creel/shared/task-template";
export type { AddressLease } from "./attachments/attachments.ts";
export { BuildNodeClient } from "./builds/client.ts";
export { serveBuilds } from "./builds/service.ts";
export { CloneGuard, type NodeIdentityState } from "./clones.ts";
export type {
  CreatedContainer,
  DispatcherConnector,
  DispatcherStream,
  Engine,
  HostPaths,
  HttpProxy,
  ProbeFailure,
  StartedContainer,
  StartOptions,
} from "./dependencies.ts";
export { MigratedLayers } from "./docker/layers.ts";
export { doDockerStep } from "./docker/steps.ts";
export { connectEngine, type EngineClient } from "./engine/client.ts";
export { type NodeFacts, workerEngine } from "./engine/engine.ts";
export { nodeStreams, searchLogs } from "./engine/streams.ts";
export { taskContainers } from "./engine/task-containers.ts";
export { volumeFacts } from "./engine/volume-facts.ts";
export { type LeasedContainer, type LeasedContainers, LeaseRenewer } from "./failover/lease-renewer.ts";
export { type LeasePorts, leasePorts, leaseRenewal } from "./failover/renewal.ts";
export { isShimRunning } from "./failover/renewer-containers.ts";
export { RenewerProcess } from "./failover/renewer-process.ts";
export { FastNodeImagesService } from "./images/content-codec.ts";
export { distributeImageTo } from "./images/distribution.ts";
export { ImageFetcher, type ImageFetcherOptions } from "./images/fetcher.ts";
export { findImages } from "./images/find.ts";
export { ClusterPeers } from "./images/peers.ts";
export { nodeImagesService } from "./images/service.ts";
export { TransferTracker } from "./images/transfer-tracker.ts";
export { UsedTags } from "./images/used-tags.ts";
export type { AssignmentStorage } from "./last-assignments.ts";
export { compareDisks, type Disk, diskOf } from "./places/disk.ts";
export { Places } from "./places/places.ts";
export { Reconciler, type ReconcilerOptions } from "./reconciler.ts";
export { changeRole, type RolePorts } from "./roles.ts";
export { dispatcherConnector } from "./session/connector.ts";
export { Shutdown } from "./shutdown.ts";
export { stackResourcesService } from "./stacks/resources.ts";
export { sentFileWriter } from "./stacks/sent-files.ts";
export { nodeStacksService } from "./stacks/service.ts";
export { StackTags } from "./stacks/stack-tags.ts";
export { GATEWAY_BRIDGE } from "./tasks/spec.ts";
export { expandTemplates } from "./tasks/templates.ts";
export { markIfUnknown } from "./volumes/lineage.ts";
export { setProgramLauncher } from "./volumes/programs.ts";
export { recoverVolumes, serveVolumes } from "./volumes/service.ts";
export { startWorker, type Worker, type WorkerOptions } from "./worker.ts";
