import {
  CreelError,
  createPromiseClient,
  type EngineServices,
  fromGrpc,
  type PromiseClient,
} from "@creel/shared";
import { type BuildsServer, BuildsService } from "@creel/shared/gen/engine/v1/build.ts";
import {
  EngineClient as Channel,
  type ContainersServer,
  ContainersService,
  type EngineServer,
  EngineService,
  type ImagesServer,
  ImagesService,
  type NetworksServer,
  NetworksService,
  type VolumesServer,
  VolumesService,
} from "@creel/shared/gen/engine/v1/engine.ts";
import { type PluginsServer, PluginsService } from "@creel/shared/gen/engine/v1/plugin.ts";
import { credentials } from "@grpc/grpc-js";
import { ContainerListDecoder } from "./container-list.ts";
import { retryingAfterInternalPause } from "./internal-pauses.ts";
import { Suspension } from "./suspension.ts";

/** A client of creel-engine's gRPC services. */
export interface EngineClient extends EngineServices {
  readonly socket: string;
  /** Resolves when the engine responds, also while calls are suspended; rejects with `timeout` or the transport's error. */
  ready(ms: number, signal?: AbortSignal): Promise<void>;
  /** Makes all calls fail with `error`, including those in progress, until `resume`: for an engine that hangs. */
  suspend(error: CreelError): void;
  resume(): void;
  close(): void;
}

type Service = Record<string, { responseStream: boolean }>;

/** Long, because stopping a container takes as long as its grace period. */
const DEFAULT_TIMEOUT_MS = 10 * 60_000;

/** Creates a `list` call with its own decoder cache. */
function listCall(calls: <S>(service: Service) => PromiseClient<S>): PromiseClient<ContainersServer>["list"] {
  const decoder = new ContainerListDecoder();
  const list = { ...ContainersService.list, responseDeserialize: (data: Buffer) => decoder.decode(data) };
  return calls<Pick<ContainersServer, "list">>({ list, listInParts: ContainersService.listInParts }).list;
}

/** Connects to the creel-engine that listens on the UNIX socket `socket`; reconnects automatically. */
export function connectEngine(socket: string): EngineClient {
  const channel = new Channel(`unix:${socket}`, credentials.createInsecure(), {
    "grpc.initial_reconnect_backoff_ms": 50,
    "grpc.max_reconnect_backoff_ms": 200,
    // the engine is trusted, and some of its replies have no limit
    "grpc.max_receive_message_length": -1,
    "grpc.default_authority": "creel-engine",
    // channelz statistics are not used
    "grpc.enable_channelz": 0,
    "grpc.enable_retries": 0,
  });
  const what = `creel-engine (${socket})`;
  const translate = (error: unknown) => {
    const translated = fromGrpc(error, what);
    return translated.code === "remote_unreachable"
      ? new CreelError("engine_unavailable", { socket }, { cause: error })
      : translated;
  };
  const suspension = new Suspension();
  const direct = <S>(service: Service) =>
    createPromiseClient<S>(channel, service, what, DEFAULT_TIMEOUT_MS, translate);
  const calls = <S>(service: Service) => suspension.guard(direct<S>(service), service);
  const { info, handOver } = direct<EngineServer>(EngineService);
  const engine = calls<EngineServer>(EngineService);
  const containers = calls<ContainersServer>(ContainersService);
  // the unfiltered lists are polled often, so each has a decoder cache
  const [all, running] = [listCall(calls), listCall(calls)];
  return {
    socket,
    engine: {
      ...engine,
      // a terminal or a pipe outlasts an engine that hangs for a while
      handOver: (request, options) => (request.framing ? engine.handOver : handOver)(request, options),
    },
    images: calls<ImagesServer>(ImagesService),
    containers: {
      ...containers,
      attach: retryingAfterInternalPause(containers.attach),
      execCreate: retryingAfterInternalPause(containers.execCreate),
      execStart: retryingAfterInternalPause(containers.execStart),
      execResize: retryingAfterInternalPause(containers.execResize),
      pause: retryingAfterInternalPause(containers.pause),
      start: retryingAfterInternalPause(containers.start),
      list: (request, options) => {
        if (Object.keys(request.labels).length > 0) return containers.list(request, options);
        return (request.all ? all : running)(request, options);
      },
    },
    networks: calls<NetworksServer>(NetworksService),
    volumes: calls<VolumesServer>(VolumesService),
    builds: calls<BuildsServer>(BuildsService),
    plugins: calls<PluginsServer>(PluginsService),
    ready: async (ms, signal) => void (await info({}, { timeoutMs: ms, ...(signal && { signal }) })),
    suspend: (error) => suspension.begin(error),
    resume: () => suspension.end(),
    close: () => channel.close(),
  };
}
