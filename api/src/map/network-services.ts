import type { NetworkService } from "@creel/shared/api/networks";
import type { Network } from "@creel/shared/gen/cluster/v1/objects.ts";
import { TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { addressesOf } from "@creel/shared/overlay-addresses";
import { taskName } from "@creel/shared/task-template";
import type { ClusterView } from "../backend/backend.ts";
import type { TaskInterface } from "../backend/task-interfaces.ts";

/**
 * `Services` of `docker network inspect --verbose`: the services on a network of the cluster, with their running tasks, and
 * the interfaces of tasks by task id.
 */
export function toNetworkServices(
  view: ClusterView,
  network: Network,
  interfaces: ReadonlyMap<string, TaskInterface>,
): Record<string, NetworkService> {
  const services = view.services().flatMap((service) => {
    const tasks = view
      .tasksOfService(service.id)
      .filter((task) => task.status?.state === TaskState.TASK_STATE_RUNNING)
      .flatMap((task) =>
        task.attachments
          .filter(({ networkId }) => networkId === network.id)
          .map(({ address }) => ({
            Name: taskName(task),
            EndpointID: interfaces.get(task.id)?.endpointId ?? "",
            EndpointIP: addressesOf(network, address)[0],
            Info: {
              "Host IP": view.node(task.nodeId)?.status?.addr ?? "",
              ...interfaceInfo(interfaces.get(task.id)),
            },
          })),
      );
    const virtual = service.virtualIps.find(({ networkId }) => networkId === network.id);
    if (tasks.length === 0 && !virtual) return [];
    const ports = service.ports.map((port) => `Target: ${port.targetPort}, Publish: ${port.publishedPort}`);
    const info = {
      VIP: addressesOf(network, virtual?.address ?? "")[0],
      Ports: ports,
      LocalLBIndex: 0,
      Tasks: tasks,
    };
    return [[service.spec?.name ?? "", info] as const];
  });
  return Object.fromEntries(services);
}

function interfaceInfo(found: TaskInterface | undefined): Record<string, string> {
  if (!found) return {};
  const counters = Object.entries(found.counters).map(([name, value]) => [name, String(value)]);
  return { Interface: found.name, ...Object.fromEntries(counters) };
}
