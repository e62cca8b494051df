import type { Clock, Logger } from "@creel/shared";
import type { Task, TaskStatus } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { DriverSecretRequest } from "@creel/shared/gen/cluster/v1/secret_drivers.ts";
import type { Container } from "@creel/shared/gen/engine/v1/container.ts";
import type { TemplateContext } from "@creel/shared/task-template";
import type { Engine, FileWriter, HostPaths, HttpProxy } from "../dependencies.ts";
import type { Places } from "../places/places.ts";
import type { EngineCalls } from "./engine-calls.ts";
import type { NetworkKinds } from "./networks.ts";
import type { SecretsAndConfigs } from "./secrets-and-configs.ts";
import type { expandTemplates } from "./templates.ts";
import type { ServiceThrottle } from "./throttle.ts";
import type { TaskIntent } from "./volumes.ts";

/** Dependencies of the task runners. */
export interface TaskEnvironment {
  engine: Engine;
  files?: FileWriter | undefined;
  hostPaths?: HostPaths | undefined;
  places?: Pick<Places, "require" | "localPathOf"> | undefined;
  /** Gives the data at this path a lineage, unless it has one. */
  markData?: ((path: string, signal: AbortSignal) => Promise<void>) | undefined;
  proxy?: HttpProxy | undefined;
  clock: Clock;
  logger: Logger;
  context(task: Task): TemplateContext;
  /** Replaces the worker thread for templates. */
  expandTemplates?: typeof expandTemplates | undefined;
  networks: NetworkKinds;
  /** Rejects with the cause if one of these networks does not work on this node. */
  networksReady?(ids: string[]): Promise<void>;
  secretsAndConfigs: SecretsAndConfigs;
  /** Fetches a task's secret from its driver plugin, through a manager. */
  driverSecret?: (request: DriverSecretRequest) => Promise<Buffer>;
  /** Whether the container has its failover lease, or needs none. */
  admit?: ((containerId: string) => Promise<boolean>) | undefined;
  report(taskId: string, status: TaskStatus): void;
  /** Sends the node's description to the managers if it has changed. */
  describeNode(): Promise<void>;
  /** Aborts when the worker stops. */
  signal: AbortSignal;
}

/** Adds the state that all task runners of a node share. */
export interface RunnerEnvironment extends TaskEnvironment {
  calls: EngineCalls;
  throttle: ServiceThrottle;
  intentOf(container: Container): TaskIntent;
  /** The task other than `taskId` that has the container. */
  ownerOf(containerId: string, taskId: string): ContainerOwner | undefined;
}

/** A task whose container is reused by a later task. */
export interface ContainerOwner {
  readonly intent: TaskIntent;
  /** Gives up control of the container during `create`, and permanently if `create` returns the same id. */
  handOver(create: () => Promise<string>): Promise<string>;
}
