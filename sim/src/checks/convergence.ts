import { isDeepStrictEqual } from "node:util";
import type { StoreView } from "@creel/manager";
import {
  Availability,
  NodeRole,
  NodeState,
  type Service,
  TaskState,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import type { World } from "../world.ts";

/** Why the cluster has not reached its desired state; undefined if it has. */
export function whyNotConverged(world: World): string | undefined {
  const view = world.view();
  if (!view) return "there is no leader";
  return checkNodes(world, view) ?? checkServices(view) ?? checkContainers(world, view) ?? checkStores(world);
}

function checkNodes(world: World, view: StoreView): string | undefined {
  for (const machine of world.machines) {
    if (machine.id === "") continue;
    const node = view.node(machine.id);
    if (!node) return `${machine.name} is not a node of the cluster`;
    if (node.status?.state !== NodeState.NODE_STATE_READY) return `${machine.name} is not ready`;
    if (!machine.connected) return `${machine.name} has no session`;
    const manages = node.spec?.role === NodeRole.NODE_ROLE_MANAGER;
    if (machine.role !== node.spec?.role || manages !== (machine.manager !== undefined))
      return `${machine.name} does not have its desired role`;
  }
  const wanted = view.nodes().filter((node) => node.spec?.role === NodeRole.NODE_ROLE_MANAGER).length;
  const { voters, learners } = world.leader()!.metrics().raft;
  if (voters.length !== wanted || learners.length > 0)
    return `${voters.length} voters and ${learners.length} learners for ${wanted} managers`;
  return undefined;
}

/** Whether the service has tasks that exit or never start. Such a service has no stable state. */
function neverConverges(service: Service): boolean {
  if (service.spec?.mode?.$case === "replicatedJob") return true;
  const image = service.spec?.task?.container?.image ?? "";
  return /^(broken|job|absent)/.test(image);
}

function checkServices(view: StoreView): string | undefined {
  for (const service of view.services()) {
    const name = service.spec?.name;
    const status = service.updateStatus?.state ?? "";
    if (neverConverges(service) || status.endsWith("paused")) continue;
    if (status === "updating" || status === "rollback_started")
      return `${name} is ${status}${describeTasks(view, service)}`;
    const tasks = view
      .tasksOfService(service.id)
      .filter((task) => task.desiredState <= TaskState.TASK_STATE_RUNNING);
    const mode = service.spec?.mode;
    const active = view
      .nodes()
      .filter((node) => node.spec?.availability === Availability.AVAILABILITY_ACTIVE);
    const wanted = mode?.$case === "replicated" ? mode.value.replicas : active.length;
    if (tasks.length !== wanted)
      return `${name} has ${tasks.length} tasks of ${wanted}${describeTasks(view, service)}`;
    for (const task of tasks) {
      if (task.status?.state !== TaskState.TASK_STATE_RUNNING)
        return `task ${task.id} of ${name} is in state ${task.status?.state} on ${task.nodeId}: ${task.status?.err}`;
      if (task.specVersion !== service.specVersion) return `task ${task.id} of ${name} is of an older spec`;
    }
    if (mode?.$case === "replicated" && new Set(tasks.map((task) => task.slot)).size !== wanted)
      return `two tasks of ${name} hold one slot`;
  }
  return undefined;
}

/** The service's state, for error messages. */
function describeTasks(view: StoreView, service: Service): string {
  const name = (value: number) => nameOf.get(value)?.slice("TASK_STATE_".length);
  const lines = view.tasksOfService(service.id).map((task) => {
    const { id, slot, nodeId, specVersion, desiredState, status } = task;
    const location = `slot ${slot} on ${nodeId.slice(0, 6) || "no node"}`;
    const states = `${name(status.state)}, desired ${name(desiredState)}`;
    return `\n    ${id.slice(0, 6)} of spec ${specVersion} in ${location}: ${states} ${status.err}`;
  });
  const status = service.updateStatus
    ? `, ${service.updateStatus.state}: ${service.updateStatus.message}`
    : "";
  return `\n    spec ${service.specVersion}, version ${service.meta?.version}${status}${lines.join("")}`;
}

const nameOf = new Map(Object.entries(TaskState).map(([name, value]) => [value as number, name]));

/** Checks that the running containers match the store's running tasks. */
function checkContainers(world: World, view: StoreView): string | undefined {
  for (const machine of world.machines) {
    const running = new Set(machine.engine.running());
    for (const id of running) {
      const task = view.task(id);
      const service = task && view.service(task.serviceId);
      if (service && neverConverges(service)) continue;
      if (!task) return `task ${id} runs on ${machine.name}, but is missing in the store`;
      if (task.desiredState > TaskState.TASK_STATE_RUNNING) return `task ${id} still runs on ${machine.name}`;
    }
    for (const task of view.recordsOnNode(machine.id).map((record) => record.toTask())) {
      const service = view.service(task.serviceId);
      if (task.status?.state !== TaskState.TASK_STATE_RUNNING || !service || neverConverges(service))
        continue;
      if (!running.has(task.id))
        return `task ${task.id} does not run on ${machine.name}, but is reported as running`;
      const image = machine.engine.containers.get(task.status.containerId)?.spec?.image;
      if (task.specVersion === service.specVersion && image !== service.spec?.task?.container?.image)
        return `task ${task.id} runs ${image}, which its service does not name`;
    }
  }
  return undefined;
}

/** Checks that all managers have applied the same entries and have the same state. */
function checkStores(world: World): string | undefined {
  const [first, ...others] = world.managers().map((machine) => ({ machine, view: machine.manager!.view() }));
  for (const other of others) {
    if (other.view.index !== first!.view.index) return `${other.machine.name} has not applied all entries`;
    if (!isDeepStrictEqual(stateOf(first!.view), stateOf(other.view))) {
      world.fail(
        `${first!.machine.name} and ${other.machine.name} have different states at ${other.view.index}`,
      );
      return "the managers have different states";
    }
  }
  return undefined;
}

function stateOf(view: StoreView) {
  const byId = <T extends { id: string }>(list: T[]) => list.sort((a, b) => (a.id < b.id ? -1 : 1));
  return {
    cluster: view.cluster(),
    nodes: byId(view.nodes()),
    services: byId(view.services()),
    networks: byId(view.networks()),
    volumes: byId(view.volumes()),
    objects: byId(view.storedObjects().map((object) => ({ ...object, id: `${object.kind}/${object.id}` }))),
    tasks: byId(view.tasks()),
  };
}
