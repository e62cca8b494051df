import { CreelError, messageOf } from "@creel/shared";
import type { Cause, Explanation } from "@creel/shared/api/why";
import { type Network, type Service, type Task, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hostPortName } from "@creel/shared/host-ports";
import { hostnameOf } from "@creel/shared/node-name";
import { addressesOf } from "@creel/shared/overlay-addresses";
import { acceptsTraffic } from "@creel/shared/readiness";
import { taskName } from "@creel/shared/task-template";
import type { ClusterBackend, ClusterView } from "../backend/backend.ts";
import { MAX_TASKS, type TaskInterface, taskInterface } from "../backend/task-interfaces.ts";

/** A service on a network, with its matching tasks. */
interface Found {
  service: Service;
  network: Network;
  tasks: Task[];
}

/**
 * Shows where connections to a name or address on the cluster's networks go: the tasks behind it with their addresses, nodes
 * and interfaces, in the format of the other explanations.
 */
export async function whyEndpoint(
  cluster: ClusterBackend,
  view: ClusterView,
  name: string,
): Promise<Omit<Explanation, "Now">> {
  const found = findEndpoints(view, name);
  if (found.length === 0) throw new CreelError("no_such_endpoint", { name });
  const all = found.flatMap(({ network, tasks }) => tasks.map((task) => ({ network, task })));
  const causes = await Promise.all(
    all.slice(0, MAX_TASKS).map(({ network, task }) => describe(cluster, view, network, task)),
  );
  const summaries = found.map(summarize);
  if (all.length > MAX_TASKS) summaries.push(`the first ${MAX_TASKS} of ${all.length} endpoints:`);
  return { Kind: "endpoint", ID: name, Name: name, Summary: summaries.join("\n"), Causes: causes };
}

/** The services and tasks with this name, alias or address on each network. */
function findEndpoints(view: ClusterView, name: string): Found[] {
  const wanted = name.toLowerCase().replace(/^tasks\./, "");
  return view.services().flatMap((service) => {
    const tasks = view.tasksOfService(service.id).filter(isPresent);
    const networks = new Set([
      ...service.virtualIps.map(({ networkId }) => networkId),
      ...(service.spec?.task?.networks ?? []).map(({ target }) => target),
    ]);
    return [...networks].flatMap((id) => {
      const network = view.network(id);
      if (!network) return [];
      const aliases = service.spec?.task?.networks.find(({ target }) => target === id)?.aliases ?? [];
      const names = [service.id, service.spec?.name, ...addressesOn(network, service.virtualIps), ...aliases];
      if (names.some((each) => each?.toLowerCase() === wanted)) return [{ service, network, tasks }];
      const own = tasks.filter((task) =>
        [
          task.id,
          taskName(task),
          `${task.serviceName}.${task.slot}`,
          ...addressesOn(network, task.attachments),
        ].includes(name),
      );
      return own.length === 0 ? [] : [{ service, network, tasks: own }];
    });
  });
}

function isPresent({ status, nodeId }: Task): boolean {
  const state = status?.state ?? 0;
  return nodeId !== "" && state >= TaskState.TASK_STATE_ASSIGNED && state <= TaskState.TASK_STATE_RUNNING;
}

function addressesOn(network: Network, allocated: { networkId: string; address: string }[]): string[] {
  return allocated
    .filter(({ networkId }) => networkId === network.id)
    .flatMap(({ address }) => addressesOf(network, address));
}

function summarize({ service, network, tasks }: Found): string {
  const vip = addressesOn(network, service.virtualIps).join(", ");
  const ports = service.ports
    .filter(({ publishMode, publishedPort }) => publishMode !== "host" && publishedPort !== 0)
    .map((port) => `port ${hostPortName(port)} of every node → ${port.targetPort}`);
  const through = network.spec?.ingress ? ports.join(", ") : vip || "the addresses of its tasks";
  const count = `${tasks.length} ${tasks.length === 1 ? "task" : "tasks"}`;
  return `${service.spec?.name} on network ${network.spec?.name}: ${through} → ${count}`;
}

async function describe(
  cluster: ClusterBackend,
  view: ClusterView,
  network: Network,
  task: Task,
): Promise<Cause> {
  const node = hostnameOf(view.node(task.nodeId) ?? { id: task.nodeId });
  const addresses = addressesOn(network, task.attachments);
  const serves = task.status && acceptsTraffic({ ...task.status, desiredState: task.desiredState });
  const stopped = task.status?.listeners?.stopped ?? [];
  const lost = stopped.length > 0 ? `, has stopped listening on port ${stopped.join(", ")}` : "";
  const isUnhealthy =
    task.status && acceptsTraffic({ ...task.status, err: "", desiredState: task.desiredState });
  const otherwise = isUnhealthy
    ? ", is unhealthy: gets no new connections while a replica is healthy"
    : ", gets no new connections: it is starting or stopping";
  const state = serves ? lost : otherwise;
  let found: TaskInterface | undefined;
  let counted = "no interface yet";
  try {
    found = await taskInterface(cluster, task, network.id);
    if (found) counted = `${found.name}: ${countersText(found)}`;
  } catch (error) {
    counted = `no counters: ${messageOf(error)}`;
  }
  return {
    Code: serves ? "endpoint" : "endpoint-closed",
    Text: `${network.spec?.name} → ${addresses.join(", ")} → ${node} → ${counted}${state}`,
    Tasks: [`${task.serviceName}.${task.slot || node}`],
    Endpoint: {
      ID: found?.endpointId,
      NetworkID: network.id,
      Address: addresses[0] ?? "",
      NodeID: task.nodeId,
      TaskID: task.id,
      Interface: found?.name,
      Counters: found?.counters,
    },
  };
}

/** Formats an interface's counters. */
function countersText({ counters }: TaskInterface): string {
  const dropped = counters.rx_dropped + counters.tx_dropped;
  return `${counters.rx_packets} packets received, ${counters.tx_packets} sent, ${dropped} dropped`;
}
