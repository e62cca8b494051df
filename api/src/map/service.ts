import type * as Api from "@creel/shared/api/services";
import type {
  EndpointSpec,
  Network,
  PortConfig,
  Service,
  ServiceSpec,
  Task,
  TaskSpec,
  UpdateConfig,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import { CauseKind, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { isOpenOnIpv6 } from "@creel/shared/host-ports";
import { ROLLOUTS } from "@creel/shared/kinds/rollout";
import { addressesOf, isInSubnet } from "@creel/shared/overlay-addresses";
import type { ClusterView } from "../backend/backend.ts";
import { fromMillis } from "../http/time.ts";
import { nonEmpty, nonEmptyMap } from "./empty.ts";
import { toReservedGeneric } from "./generic-resources.ts";
import { toNanos } from "./nanoseconds.ts";
import { toServiceContainer } from "./service-container.ts";

const HOST_NETWORK = { target: "host", aliases: [], driverOptions: {} };

/**
 * The addresses for an allocation in CIDR notation, as Docker formats them on overlay networks. If the
 * network is unknown, the prefix covers only the address.
 */
export function withPrefixes(allocated: string, network: Network | undefined): string[] {
  if (allocated === "") return [];
  return addressesOf(network, allocated).map((address) => {
    const { subnet, secondSubnet, spec } = network ?? {};
    const subnet4 = secondSubnet && isInSubnet(address, secondSubnet) ? secondSubnet : subnet;
    const prefix = (address.includes(":") ? spec?.subnet6 : subnet4)?.split("/")[1];
    return `${address}/${prefix ?? (address.includes(":") ? 128 : 32)}`;
  });
}

/** A service in Docker's format; with `defaults`, including the defaults of fields that are not set. */
export function toService(
  service: Service,
  networkOf: (id: string) => Network | undefined,
  defaults: boolean,
): Api.Service {
  const { spec, updateStatus: update } = service;
  const published = spec?.endpoint?.ports.length || service.virtualIps.length;
  const ingressHasIpv6 = service.virtualIps.some(({ networkId }) => {
    const { ingress, ipv6 } = networkOf(networkId)?.spec ?? {};
    return ingress && ipv6;
  });
  return {
    ID: service.id,
    Version: { Index: service.meta?.version ?? 0 },
    CreatedAt: fromMillis(service.meta?.createdAt ?? 0),
    UpdatedAt: fromMillis(service.meta?.updatedAt ?? 0),
    Spec: toServiceSpec(spec, defaults),
    PreviousSpec: service.previousSpec && toServiceSpec(service.previousSpec, defaults),
    Endpoint: {
      Spec: published ? toEndpointSpec(spec?.endpoint) : {},
      Ports: nonEmpty(
        service.ports.map((port) => ({ ...toPort(port), IPv6: isOpenOnIpv6(port, ingressHasIpv6) })),
      ),
      VirtualIPs: nonEmpty(
        service.virtualIps.flatMap(({ networkId, address }) =>
          withPrefixes(address, networkOf(networkId)).map((Addr) => ({ NetworkID: networkId, Addr })),
        ),
      ),
    },
    UpdateStatus:
      update && update.state !== ""
        ? {
            State: update.state,
            StartedAt: fromMillis(update.startedAt || (service.meta?.updatedAt ?? 0)),
            CompletedAt: update.completedAt ? fromMillis(update.completedAt) : undefined,
            Message: update.message,
          }
        : undefined,
    JobStatus: service.jobStatus && {
      JobIteration: { Index: service.jobStatus.iteration },
      LastExecution: fromMillis(service.jobStatus.lastExecution),
    },
  };
}

/** A service's tasks without those of its canary, which run in addition to the replicas and do not stand in for them. */
export function replicaTasks(view: ClusterView, { id, specVersion, updateStatus }: Service): Task[] {
  const canary = view.of(ROLLOUTS).get(id)?.plan.canary;
  const hasCanary =
    canary?.replicas !== undefined &&
    canary.oldVersion !== specVersion &&
    !updateStatus?.state.startsWith("rollback");
  return view.tasksOfService(id).filter((task) => !hasCanary || task.specVersion !== specVersion);
}

/**
 * Counts a service's running and desired tasks. On a node that is not ready, no task counts as running: its containers may
 * have ended since their last report.
 */
export function toServiceStatus(
  service: Service,
  tasks: Task[],
  isReady: (nodeId: string) => boolean,
): NonNullable<Api.Service["ServiceStatus"]> {
  const mode = service.spec?.mode;
  const iteration = service.jobStatus?.iteration ?? 0;
  const current = tasks.filter((task) => task.jobIteration === iteration);
  const stateOf = (task: Task) => task.status?.state;
  const running = current.filter(
    (task) => stateOf(task) === TaskState.TASK_STATE_RUNNING && !task.status?.err && isReady(task.nodeId),
  );
  const completed = service.jobStatus
    ? current.filter((task) => stateOf(task) === TaskState.TASK_STATE_COMPLETE)
    : [];
  const desired =
    mode?.$case === "replicated"
      ? mode.value.replicas
      : mode?.$case === "replicatedJob"
        ? mode.value.maxConcurrent
        : nodesToRunOn(service, current, isReady);
  return { RunningTasks: running.length, DesiredTasks: desired, CompletedTasks: completed.length };
}

/**
 * The number of nodes on which a global service should run, including those where its task has exited on its
 * own. For a job, those where it has not completed.
 */
function nodesToRunOn(service: Service, tasks: Task[], isReady: (nodeId: string) => boolean): number {
  const last = new Map<string, Task>();
  const wanted = new Set<string>();
  for (const task of tasks) {
    if ((task.meta?.createdAt ?? 0) >= (last.get(task.nodeId)?.meta?.createdAt ?? 0))
      last.set(task.nodeId, task);
    const isDone = task.jobIteration !== 0 && task.status?.state === TaskState.TASK_STATE_COMPLETE;
    if (task.desiredState <= TaskState.TASK_STATE_RUNNING && !isDone) wanted.add(task.nodeId);
  }
  for (const { nodeId, stoppedBy, specVersion } of last.values()) {
    const hasEnded = stoppedBy?.kind === CauseKind.CAUSE_ENDED && specVersion === service.specVersion;
    if (hasEnded && isReady(nodeId)) wanted.add(nodeId);
  }
  return wanted.size;
}

/** A spec in Docker's format; with `defaults`, including the defaults of fields that are not set. */
export function toServiceSpec(spec: ServiceSpec, defaults: boolean): Api.ServiceSpec {
  return {
    Name: spec.name,
    Labels: spec.labels,
    TaskTemplate: toTemplate(spec.task, defaults, spec),
    Mode: toMode(spec),
    UpdateConfig: toUpdateConfig(spec.update, defaults),
    RollbackConfig: toUpdateConfig(spec.rollback, defaults),
    EndpointSpec: spec.endpoint || defaults ? toEndpointSpec(spec.endpoint) : undefined,
  };
}

function toMode({ mode }: ServiceSpec): Api.ServiceSpec["Mode"] {
  switch (mode?.$case) {
    case "global":
      return { Global: {} };
    case "globalJob":
      return { GlobalJob: {} };
    case "replicatedJob":
      return {
        ReplicatedJob: {
          MaxConcurrent: mode.value.maxConcurrent,
          TotalCompletions: mode.value.totalCompletions,
        },
      };
    default:
      return { Replicated: { Replicas: mode?.value.replicas ?? 1 } };
  }
}

function toUpdateConfig(
  config: UpdateConfig | undefined,
  defaults: boolean,
): Api.ServiceSpec["UpdateConfig"] {
  if (!config && !defaults) return undefined;
  return {
    Parallelism: config?.parallelism ?? 1,
    Delay: config?.delay ? toNanos(config.delay, config.delayNanos) : undefined,
    FailureAction: config?.failureAction || "pause",
    Monitor: config?.monitor || defaults ? toNanos(config?.monitor || 5000, config?.monitorNanos) : undefined,
    MaxFailureRatio: config?.maxFailureRatio ?? 0,
    Order: config?.order || "stop-first",
  };
}

function toEndpointSpec(endpoint: EndpointSpec | undefined): Api.Service["Endpoint"]["Spec"] {
  const ports = (endpoint?.ports ?? []).map((port) => ({ ...toPort(port), IPv6: port.ipv6 }));
  return { Mode: endpoint?.mode || "vip", Ports: nonEmpty(ports) };
}

/** A published port in Docker's format. */
export function toPort(port: PortConfig): Api.PortConfig {
  return {
    Name: port.name || undefined,
    Protocol: port.protocol || "tcp",
    TargetPort: port.targetPort,
    PublishedPort: port.publishedPort || port.awaitedPort || undefined,
    PublishMode: port.publishMode || "ingress",
    HostIP: port.hostIp || undefined,
  };
}

/** A task's spec in Docker's format. */
export function toTemplate(
  task: TaskSpec,
  defaults: boolean,
  { absentSections: absent = [], emptySections: empty = [] }: Partial<ServiceSpec> = {},
): Api.TaskSpec {
  const { limits, reservations, restart, placement } = task;
  const section = <T>(name: string, value: T, hasDefault = false) =>
    absent.includes(name) && !hasDefault ? undefined : value;
  return {
    ContainerSpec: toServiceContainer(task.container, defaults, empty),
    Resources: section(
      "Resources",
      {
        Limits: section("Limits", {
          NanoCPUs: limits?.nanoCpus || undefined,
          MemoryBytes: limits?.memory || undefined,
          Pids: limits?.pidsLimit || undefined,
        }),
        Reservations: section("Reservations", {
          NanoCPUs: reservations?.nanoCpus || undefined,
          MemoryBytes: reservations?.memoryBytes || undefined,
          GenericResources: reservations && toReservedGeneric(reservations),
        }),
      },
      defaults,
    ),
    RestartPolicy:
      restart || defaults
        ? {
            Condition: restart?.condition || "any",
            Delay:
              restart?.delaySet || restart?.delay
                ? toNanos(restart.delay, restart.delayNanos)
                : defaults
                  ? toNanos(5000)
                  : undefined,
            MaxAttempts: restart?.maxAttempts ?? 0,
            Window:
              restart && (restart.window || empty.includes("Window"))
                ? toNanos(restart.window, restart.windowNanos)
                : undefined,
          }
        : undefined,
    Placement: section(
      "Placement",
      {
        Constraints: placement && nonEmpty(placement.constraints),
        Preferences:
          placement &&
          nonEmpty(placement.spread.map((SpreadDescriptor) => ({ Spread: { SpreadDescriptor } }))),
        MaxReplicas: placement?.maxReplicas || undefined,
        Platforms:
          placement &&
          nonEmpty(
            placement.platforms.map(({ architecture, os }) => ({ Architecture: architecture, OS: os })),
          ),
      },
      defaults,
    ),
    Networks: nonEmpty(
      (task.hostNetwork ? [HOST_NETWORK] : task.networks).map(({ target, aliases, driverOptions }) => ({
        Target: target,
        Aliases: nonEmpty(aliases),
        DriverOpts: nonEmptyMap(driverOptions),
      })),
    ),
    LogDriver: task.logDriver && { Name: task.logDriver.name, Options: nonEmptyMap(task.logDriver.options) },
    ForceUpdate: task.forceUpdate,
    Runtime: task.runtime || "container",
  };
}

/**
 * Reports a service that cannot converge as one whose update is paused: the only state in which clients that wait for
 * convergence stop and show its message. `stuck` is the reason, or empty.
 */
export function withStuckStatus(json: Api.Service, { updateStatus }: Service, stuck: string): Api.Service {
  const state = updateStatus?.state ?? "";
  // Docker's client exits with 0 after a rollback, but a script that did not request a rollback relies on an
  // error.
  if (state === "rollback_started" && updateStatus?.insteadOfPause && stuck === "")
    return {
      ...json,
      UpdateStatus: { ...json.UpdateStatus, State: "paused", Message: updateStatus.message },
    };
  if (stuck === "" || state.includes("paused") || state === "rollback_completed") return json;
  const State = state === "rollback_started" ? "rollback_paused" : "paused";
  return { ...json, UpdateStatus: { ...json.UpdateStatus, State, Message: `cannot converge: ${stuck}` } };
}
