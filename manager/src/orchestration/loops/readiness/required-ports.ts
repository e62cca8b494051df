// The ports that a replacement must serve before it is ready. A task without a predecessor needs none.
import { type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  exposedPorts,
  fixedPorts,
  isDeclaredWorker,
  mayServePort,
  targetPorts,
} from "../../../state/serving/ports.ts";
import { acceptsTraffic, portCondition, type StoreView, type TaskRecord } from "../../../state/store/mod.ts";
import { slotsOf, tasksInSlot, wholeSlot } from "../slots.ts";

/** The ports that a task's predecessor served, and that the task does not. */
export interface MissingPorts {
  predecessor: TaskRecord;
  /** A port that is open only on localhost comes first. */
  ports: [number, ...number[]];
  /** They are published or routed. Otherwise they are exposed, or the predecessor merely listened on them and the task listens on none. */
  isDeclared: boolean;
  /** The task serves another of the required ports. */
  isPartial: boolean;
}

const hasBeenReady = ({ runningSince, desiredState }: TaskRecord): boolean =>
  runningSince > 0 && desiredState !== TaskState.TASK_STATE_REMOVE;

/**
 * The other task of the slot that gets traffic, or else the last that was ready. A cancelled update may have left a later one.
 *
 * A slot that is new, or has had only a broken version, takes an old replica from another slot. Otherwise its task would be ready
 * without listening, and the update would stop the replicas that serve on the strength of that.
 */
export function predecessorOf(view: StoreView, service: Service, task: TaskRecord): TaskRecord | undefined {
  // a canary needs the ports of the old version
  const slot = (task.specVersion === service.specVersion ? wholeSlot : tasksInSlot)(view, service, task);
  const earlier = slot.filter((each) => each.id !== task.id && hasBeenReady(each));
  const own = earlier.findLast(acceptsTraffic) ?? earlier.at(-1);
  if (task.specVersion !== service.specVersion || (own && servedDeclaredPort(service, own))) return own;
  const other = servingOldReplica(view, service);
  return other && other.specVersion !== own?.specVersion ? other : own;
}

function servedDeclaredPort({ spec }: Service, { listeners }: TaskRecord): boolean {
  return [...targetPorts(spec).values()].some((port) => listeners?.open.includes(port));
}

/** A task of an earlier version that serves a published or routed port, or did when the unfinished update began. */
function servingOldReplica(view: StoreView, service: Service): TaskRecord | undefined {
  const { updateStatus, specVersion } = service;
  if (!updateStatus || updateStatus.completedAt > 0 || targetPorts(service.spec).size === 0) return undefined;
  return view
    .recordsOfService(service.id)
    .findLast(
      (each) =>
        each.specVersion !== specVersion &&
        hasBeenReady(each) &&
        (acceptsTraffic(each) || each.updatedAt >= updateStatus.startedAt) &&
        servedDeclaredPort(service, each),
    );
}

/** Undefined if the task serves all required ports, or is not observed. */
export function missingPorts(view: StoreView, service: Service, task: TaskRecord): MissingPorts | undefined {
  const predecessor = task.listeners && predecessorOf(view, service, task);
  if (!predecessor || isDeclaredWorker(service)) return undefined;
  const replicas = replicasOf(view, service, predecessor.specVersion);
  const declared = declaredPortsOf(service, replicas);
  // in an active/passive service, only one replica listens
  const isPassive = (port: number): boolean =>
    portCondition(task, port) === "closed" &&
    replicas.some((each) => portCondition(each, port) === "closed") &&
    view.recordsOfService(service.id).some((each) => acceptsTraffic(each) && mayServePort(each, port));
  const isReachable = task.spec.networks.length + targetPorts(service.spec).size > 0;
  const listensNowhere = declared.length === 0 && fixedPorts(service, task).length === 0;
  const served = isReachable ? fixedPorts(service, predecessor) : [];
  const required = declared.filter((port) => !isPassive(port));
  const isDeclared = required.some((port) => !mayServePort(task, port));
  const isExposed = (port: number): boolean => exposedPorts(service).includes(port) && !isPassive(port);
  const others = listensNowhere ? served : [...required, ...served.filter(isExposed)];
  const expected = isDeclared ? required : others;
  const isLocal = (port: number): number => Number(portCondition(task, port) === "loopback");
  const [first, ...rest] = expected
    .filter((port) => !mayServePort(task, port))
    .sort((a, b) => isLocal(b) - isLocal(a));
  if (first === undefined) return undefined;
  return {
    predecessor,
    ports: [first, ...rest],
    isDeclared,
    isPartial: rest.length + 1 < expected.length,
  };
}

/** Like {@link missingPorts}, unless the task is ready without them because it passes a health check. */
export function awaitedPorts(view: StoreView, service: Service, task: TaskRecord): MissingPorts | undefined {
  const missing = missingPorts(view, service, task);
  if (!missing || !hasHealthCheck(task)) return missing;
  const isLocal = portCondition(task, missing.ports[0]) === "loopback";
  return missing.isDeclared && (!missing.isPartial || isLocal) ? missing : undefined;
}

/** Until the node has reported, only the spec can tell, and not the image. */
function hasHealthCheck({ listeners, spec }: TaskRecord): boolean {
  return listeners?.hasHealthCheck ?? (spec.container.healthcheck?.test[0] ?? "NONE") !== "NONE";
}

/** The declared TCP ports that these replicas served, under the same number or one that the update changes. */
function declaredPortsOf(service: Service, replicas: TaskRecord[]): number[] {
  const declared = new Set(targetPorts(service.spec).values());
  if (declared.size === 0) return [];
  const served = new Set(service.updateStatus?.portTrial?.ports);
  for (const { listeners } of replicas) for (const port of listeners?.open ?? []) served.add(port);
  // a program opens the ports of a range on demand, as for passive FTP
  const isOnDemand = (port: number): boolean =>
    [port - 2, port - 1, port].some((first) => {
      const range = [first, first + 1, first + 2];
      return range.every((each) => declared.has(each)) && !range.every((each) => served.has(each));
    });
  const used = [...declared].filter((port) => served.has(port));
  const steady = used.filter((port) => !isOnDemand(port));
  return steady.length > 0 ? steady : used;
}

const replicaCache = new WeakMap<StoreView, Map<string, TaskRecord[]>>();

/** Each slot's last task of this version that was ready. */
function replicasOf(view: StoreView, service: Service, version: number): TaskRecord[] {
  return replicaCache
    .getOrInsertComputed(view, () => new Map())
    .getOrInsertComputed(`${service.id} ${version}`, () =>
      [...slotsOf(view, service).values()].flatMap(
        (slot) => slot.findLast((task) => task.specVersion === version && hasBeenReady(task)) ?? [],
      ),
    );
}
