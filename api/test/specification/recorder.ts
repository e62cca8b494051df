import { once } from "node:events";
import type { Builder } from "@creel/builder";
import { CreelError } from "@creel/shared";
import {
  Cluster,
  Network,
  Node,
  NodeRole,
  Secret,
  Service,
  Task,
  TaskState,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import { BuildsService } from "@creel/shared/gen/engine/v1/build.ts";
import { Container, ContainerStats } from "@creel/shared/gen/engine/v1/container.ts";
import {
  ContainersService,
  EngineService,
  Image,
  ImagesService,
  NetworksService,
  VolumesService,
} from "@creel/shared/gen/engine/v1/engine.ts";
import { LogRecord } from "@creel/shared/gen/engine/v1/logs.ts";
import { Network as LocalNetwork } from "@creel/shared/gen/engine/v1/network.ts";
import { frame } from "../../src/http/stdcopy.ts";
import type { ClusterBackend, EngineBackend, MembershipBackend } from "../../src/mod.ts";

const SERVICES = {
  engine: EngineService,
  images: ImagesService,
  containers: ContainersService,
  networks: NetworksService,
  volumes: VolumesService,
  builds: BuildsService,
};
interface Method {
  responseStream: boolean;
  responseDeserialize(value: Buffer): unknown;
}

/** An engine, a cluster and a builder that record what they are asked for, and have one object of each kind, named x. */
export class Recorder {
  #calls: unknown[] = [];

  /** The calls since the last time. */
  take(): string {
    const calls = JSON.stringify(this.#calls, (key, value) =>
      key === "creel.api.config" ? undefined : value,
    );
    this.#calls = [];
    return calls;
  }

  readonly engine = Object.fromEntries(
    Object.entries(SERVICES).map(([service, methods]) => [
      service,
      Object.fromEntries(
        Object.entries(methods as unknown as Record<string, Method>).map(([name, method]) => [
          name,
          (request: unknown, options: { signal?: AbortSignal } = {}) => {
            // the API reads the engine's events all the time
            if (name === "events") return untilAborted(options.signal!);
            this.#calls.push([service, name, request]);
            // ends the stream of statistics
            if (
              name === "stats" &&
              this.#calls.filter((call) => Array.isArray(call) && call[1] === name).length > 2
            )
              return Promise.reject(new CreelError("no_such_container"));
            if (method.responseStream) return (async function* () {})();
            const empty = () => method.responseDeserialize(Buffer.alloc(0));
            return Promise.resolve(ANSWERS[`${service}.${name}`] ?? empty());
          },
        ]),
      ),
    ]),
  ) as unknown as EngineBackend;

  readonly cluster: ClusterBackend & MembershipBackend = new Proxy({} as ClusterBackend & MembershipBackend, {
    get: (_target, name) => {
      if (name === "requireManager") return async () => this.cluster;
      if (name === "features") return new Proxy({}, { get: () => this.cluster });
      if (name === "searchLogs")
        return (...args: unknown[]) => {
          this.#calls.push([name, args]);
          return (async function* () {
            yield record(LogRecord.LOG_RECORD_TASK, "x x x.1.x");
            yield record(LogRecord.LOG_RECORD_STDOUT, "x\n");
            yield record(LogRecord.LOG_RECORD_END, "");
          })();
        };
      // the service and its task are removed as soon as their logs were read, which ends them
      const isRead = () => this.#calls.some((call) => (call as unknown[])[0] === "searchLogs");
      const removed = { service: () => undefined, task: () => undefined, tasksOfService: () => [] };
      if (name === "view") return async () => ({ ...view, ...(isRead() && removed) });
      const known = CLUSTER[name as string];
      // the object is no promise
      if (known || name === "then") return known;
      return async (...args: unknown[]) => {
        this.#calls.push([name, args]);
        return { id: "x", warnings: [] };
      };
    },
  });

  readonly builder = {
    begin: async () => ({
      solve: async (request: { context: { kind: string; url?: string } }) => {
        const { context, ...rest } = request;
        this.#calls.push(["solve", context.url, rest]);
        return {};
      },
      exportImage: async (_result: unknown, names: string[]) => {
        this.#calls.push(["exportImage", names]);
        return "x";
      },
      exportFiles: async () => {},
      end: () => {},
      waitUntilDeleted: async () => {},
    }),
  } as unknown as Builder;
}

const record = (kind: LogRecord, text: string) => ({
  data: frame(kind, Buffer.from(`2026-01-01T00:00:00.000000000Z ${text}`)),
});

async function* untilAborted(signal: AbortSignal): AsyncGenerator<never> {
  await once(signal, "abort");
  yield* [];
}

const container = Container.fromPartial({ id: "x", name: "x", spec: {}, state: { status: "exited" } });
const local = LocalNetwork.fromPartial({ id: "x", name: "x", driver: "bridge" });
const ANSWERS: Record<string, unknown> = {
  "containers.inspect": container,
  "containers.list": { containers: [container] },
  "containers.execInspect": { id: "x", spec: {}, pid: 0, exitCode: 0, running: false },
  "containers.stats": ContainerStats.fromPartial({ id: "x", running: true, timeNanos: "1" }),
  "images.inspect": Image.fromPartial({
    id: "x",
    os: "linux",
    architecture: "amd64",
    createdNanos: "1",
    configJson: Buffer.from("{}"),
  }),
  "networks.list": { networks: [local] },
};

const spec = {
  name: "x",
  task: { container: { image: "x" } },
  mode: { $case: "replicated", value: { replicas: 1 } },
};
const service = Service.fromPartial({ id: "x", spec: spec as object, previousSpec: spec as object });
const node = Node.fromPartial({ id: "x", spec: { role: NodeRole.NODE_ROLE_WORKER } });
const task = Task.fromPartial({
  id: "x",
  nodeId: "x",
  serviceId: "x",
  status: { state: TaskState.TASK_STATE_RUNNING, containerId: "x" },
  spec: { container: { image: "x" } },
});
const secret = Secret.fromPartial({ id: "x", spec: { name: "x" } });
const network = Network.fromPartial({ id: "y", spec: { name: "y" } });
const view = {
  cluster: () => Cluster.fromPartial({ id: "x" }),
  nodes: () => [node],
  node: () => node,
  services: () => [service],
  service: () => service,
  tasks: () => [task],
  task: () => task,
  tasksOfService: () => [task],
  networks: () => [network],
  network: () => network,
  secrets: () => [secret],
  configs: () => [secret],
};
const CLUSTER: Record<string, unknown> = {
  findImages: async () => ({ found: [], silent: [] }),
  local: () => ({ state: "active", isManager: true, id: "x", addr: "", error: "", managers: () => [] }),
  managerStatus: () => undefined,
  stuck: () => "",
  needs: () => ({ volumes: [], images: [] }),
  attachNetwork: async (_network: string, address: string) => ({ address, release: () => {} }),
  onEvent: () => () => {},
};
