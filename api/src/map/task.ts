import type * as Api from "@creel/shared/api/tasks";
import {
  CauseKind,
  type Network,
  type Task,
  TaskError,
  TaskState,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import { fromMillis } from "../http/time.ts";
import { toTaskGeneric } from "./generic-resources.ts";
import { toOverlay } from "./network.ts";
import { toPort, toTemplate, withPrefixes } from "./service.ts";

const STATE_NAMES = new Map(
  Object.entries(TaskState).map(([name, value]) => [
    value as number,
    name.replace("TASK_STATE_", "").toLowerCase(),
  ]),
);

/** Docker's name for a task state. */
const taskStateName = (state: number) => STATE_NAMES.get(state) ?? "new";

/** The desired state as Docker reports it: `complete` instead of `running` for tasks of jobs. */
export function desiredState(task: Task): TaskState {
  const runs = task.desiredState === TaskState.TASK_STATE_RUNNING;
  return runs && task.jobIteration !== 0 ? TaskState.TASK_STATE_COMPLETE : task.desiredState;
}

/** When the task reached its state. A running task's status is renewed whenever its health or its ports change. */
function stateSince({ status, runningSince }: Task): number {
  return (status?.state === TaskState.TASK_STATE_RUNNING && runningSince) || (status?.timestamp ?? 0);
}

/** A task in Docker's format. */
export function toTask(task: Task, networkOf: (id: string) => Network | undefined): Api.Task {
  const { status } = task;
  const hasRun = status && (status.containerId !== "" || status.exitCode !== 0);
  const spec = toTemplate(task.spec, false);
  const { Limits, Reservations } = spec.Resources ?? {};
  const amounts = <T extends { NanoCPUs?: number; MemoryBytes?: number }>(given: T | undefined) => ({
    ...given,
    NanoCPUs: given?.NanoCPUs ?? 0,
    MemoryBytes: given?.MemoryBytes ?? 0,
  });
  return {
    ID: task.id,
    Version: { Index: task.meta?.version ?? 0 },
    CreatedAt: fromMillis(task.meta?.createdAt ?? 0),
    UpdatedAt: fromMillis(task.meta?.updatedAt ?? 0),
    Labels: {},
    Spec: { ...spec, Resources: { Limits: amounts(Limits), Reservations: amounts(Reservations) } },
    ServiceID: task.serviceId,
    Slot: task.slot || undefined,
    NodeID: task.nodeId || undefined,
    Status: {
      Timestamp: fromMillis(stateSince(task)),
      State: taskStateName(status?.state ?? 0),
      Message: status?.message ?? "",
      Err: status?.err || nodeLossError(task),
      Exited: status?.errCode ? status.errCode === TaskError.TASK_ERROR_EXITED : undefined,
      ContainerStatus: hasRun
        ? { ContainerID: status.containerId, PID: status.pid, ExitCode: status.exitCode }
        : undefined,
      PortStatus: status?.hostPorts.length ? { Ports: status.hostPorts.map(toPort) } : {},
    },
    DesiredState: taskStateName(desiredState(task)),
    NetworksAttachments: task.attachments.map(({ networkId, address }) => {
      const network = networkOf(networkId);
      return {
        Network: {
          ID: networkId,
          Version: { Index: network?.meta?.version ?? 0 },
          ...(network && attachedNetwork(network)),
        },
        Addresses: withPrefixes(address, network),
      };
    }),
    GenericResources: toTaskGeneric(task.genericResources),
    // the name in Docker's specification
    AssignedGenericResources: toTaskGeneric(task.genericResources),
    JobIteration: task.jobIteration ? { Index: task.jobIteration } : undefined,
  };
}

/** The error of a task that was lost with its node. */
function nodeLossError({ stoppedBy, status }: Task): string | undefined {
  if (stoppedBy?.kind === CauseKind.CAUSE_NODE_DOWN && (status?.state ?? 0) <= TaskState.TASK_STATE_RUNNING) {
    return `node is down: ${stoppedBy.detail}`;
  }
  return stoppedBy?.kind === CauseKind.CAUSE_NODE_REMOVED ? "node was removed" : undefined;
}

function attachedNetwork(network: Network): object {
  const overlay = toOverlay(network);
  // Docker's format differs here from GET /networks
  const ipam = {
    Driver: { Name: overlay.IPAM.Driver },
    Configs: (overlay.IPAM.Config ?? []).map(({ Subnet, Gateway }) => ({ Subnet, Gateway })),
  };
  return {
    CreatedAt: overlay.Created,
    UpdatedAt: fromMillis(network.meta?.updatedAt ?? 0),
    Spec: {
      Name: overlay.Name,
      Labels: overlay.Labels,
      DriverConfiguration: { Name: overlay.Driver },
      Ingress: overlay.Ingress || undefined,
      Attachable: overlay.Attachable || undefined,
      Internal: overlay.Internal || undefined,
      IPAMOptions: ipam,
      Scope: "swarm",
    },
    DriverState: { Name: overlay.Driver, Options: overlay.Options },
    IPAMOptions: ipam,
  };
}
