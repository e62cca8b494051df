import type { BuildsServer } from "../gen/creel/engine/v1/build.ts";
import type {
  ContainersServer,
  EngineServer,
  ImagesServer,
  NetworksServer,
  VolumesServer,
} from "../gen/creel/engine/v1/engine.ts";
import type { PluginsServer } from "../gen/creel/engine/v1/plugin.ts";
import type { PromiseClient } from "./promise-client.ts";

/** The gRPC services of creel-engine. All methods reject with Creel's errors. */
export interface EngineServices {
  engine: PromiseClient<EngineServer>;
  images: PromiseClient<ImagesServer>;
  containers: PromiseClient<ContainersServer>;
  networks: PromiseClient<NetworksServer>;
  volumes: PromiseClient<VolumesServer>;
  builds: PromiseClient<BuildsServer>;
  plugins: PromiseClient<PluginsServer>;
}

/** One node's progress in fetching an image. */
export interface DistributionProgress {
  nodeId: string;
  hostname: string;
  state: "fetching" | "present" | "fetched" | "failed";
  /** Bytes received. */
  current: number;
  /** Bytes of the layers whose download has begun. */
  total: number;
  error: string;
}
