// The one answer to "does this task serve this port?". Nodes watch the TCP listeners of their running tasks, and report each change.
//
// | condition  | the task                                            | new connections   | may replace a task that serves |
// |------------|-----------------------------------------------------|-------------------|--------------------------------|
// | `serving`  | listens on the port                                 | yes               | yes                            |
// | `unknown`  | is not observed: older node, host network, a job    | yes               | yes                            |
// | `loopback` | listens on it, but only at localhost or on IPv6     | if no task serves | no                             |
// | `stopped`  | has listened on it, and no longer does              | if no task serves | no                             |
// | `closed`   | has never listened on it, however long it has run   | if no task serves | no                             |
import type { Service, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { policyOf } from "@creel/shared/policy";
import type { TaskRecord } from "./task-row.ts";

/** From here on, Linux picks ports at random. */
const FIRST_EPHEMERAL_PORT = 32_768;
const MAX_LISTED = 4;

/** See the table above. */
export type PortCondition = "serving" | "unknown" | "loopback" | "stopped" | "closed";

/** A port that a task should serve, and does not. */
export interface PortFault {
  task: TaskRecord;
  port: number;
  /** Nothing suggests a wrong port or address, so the program may only be slow to start. */
  mayBeStarting: boolean;
}

/** Port 0 is the only one that the image exposes. A task that was stopped keeps its last condition. */
export function portCondition(task: TaskRecord, port: number): PortCondition {
  const { listeners } = task;
  if (!listeners) return "unknown";
  const number = port || defaultPort(task);
  if (listeners.open.includes(number)) return "serving";
  if (listeners.loopback.includes(number)) return "loopback";
  return listeners.stopped.includes(number) ? "stopped" : "closed";
}

/** Whether the task serves the port, or is not known not to. */
export function mayServePort(task: TaskRecord, port: number): boolean {
  return task.listeners === undefined || serves(task, port);
}

/** Whether the task has been a server. If the service or its image names ports, others do not count: they may be for metrics or a debugger. */
export function hasListened({ spec }: Service, task: TaskRecord): boolean {
  const { open = [], stopped = [], exposed = [] } = task.listeners ?? {};
  const targets = [...targetPorts(spec).values()].filter((port) => port !== 0);
  const named = targets.length > 0 ? targets : exposed;
  return [...open, ...stopped].some((port) =>
    named.length > 0 ? named.includes(port) : isFixed(task, port),
  );
}

/** Describes a port that is not served, and where the program listens instead. It follows the task's name. */
export function conditionText({ task, port }: Pick<PortFault, "task" | "port">): string {
  const { open = [], loopback = [], exposed = [] } = task.listeners ?? {};
  const number = port || defaultPort(task);
  const list = (ports: number[]): string => ports.slice(0, MAX_LISTED).join(", ");
  if (number === 0)
    return `has an image that exposes ${exposed.length === 0 ? "no port" : `the ports ${list(exposed)}`}: name one in the label creel.http.port`;
  const condition = portCondition(task, port);
  if (condition === "stopped") return `has stopped listening on port ${number}`;
  if (condition === "loopback")
    return `listens on port ${number} only at localhost (127.0.0.1) or on IPv6: it must listen on all addresses (0.0.0.0)`;
  if (open.length > 0) return `listens on port ${list(open)}, but not on port ${number}`;
  if (loopback.length > 0) return `listens on port ${list(loopback)} at localhost, but not on port ${number}`;
  return `does not listen on port ${number} or any other TCP port`;
}

/** The TCP port of the tasks to which each published port and route leads. The keys are the same in each version of a service. */
export function targetPorts(spec: ServiceSpec | undefined): Map<string, number> {
  const { ports, routes } = policyOf(spec);
  const targets = new Map<string, number>();
  for (const { protocol, publishedPort, targetPort } of ports)
    if (isTcp(protocol))
      targets.set(publishedPort ? `port ${publishedPort}` : `target ${targetPort}`, targetPort);
  for (const { id, port, redirect } of routes) if (redirect === "") targets.set(`route ${id}`, port);
  return targets;
}

/** Each target port of `after`, with the one that it replaces. If one published port goes and one comes, they count as the same. */
export function targetChanges(
  before: ServiceSpec | undefined,
  after: ServiceSpec,
): { from: number | undefined; to: number }[] {
  const [earlier, targets] = [targetPorts(before), targetPorts(after)];
  const onlyIn = (one: Map<string, number>, other: Map<string, number>): [string, number][] =>
    [...one].filter(([key]) => !other.has(key) && !key.startsWith("route "));
  const [removed, added] = [onlyIn(earlier, targets), onlyIn(targets, earlier)];
  if (removed[0] && added[0] && removed.length + added.length === 2) earlier.set(added[0][0], removed[0][1]);
  return [...targets].map(([key, to]) => ({ from: earlier.get(key), to }));
}

/**
 * The faults of these running tasks of a service, at most one for each. A port that no replica has ever opened is no fault while
 * another one is in use: many services publish more ports than they need.
 */
export function portFaults(service: Service, tasks: TaskRecord[]): PortFault[] {
  if (isDeclaredWorker(service)) return [];
  const observed = tasks.filter(({ listeners }) => listeners);
  // versions may differ in their ports on purpose
  return [...Map.groupBy(observed, ({ specVersion }) => specVersion)].flatMap(([version, replicas]) => {
    const spec = version === service.specVersion ? service.spec : (service.previousSpec ?? service.spec);
    const targets = [...targetPorts(spec).values()];
    const inUse = targets.filter((port) => replicas.some((task) => hasServed(task, port)));
    const mayUseUdp = policyOf(spec).ports.some(({ protocol }) => !isTcp(protocol));
    const expected = inUse.length > 0 || mayUseUdp ? inUse : targets;
    const usual = new Set(replicas.flatMap(fixedPorts));
    return replicas.flatMap((task): PortFault[] => {
      const port =
        targets.length > 0 ? expected.find((each) => !serves(task, each)) : abandonedPort(task, usual);
      if (port === undefined) return [];
      return [faultOf(task, port, inUse.length > 0 ? usual : new Set())];
    });
  });
}

/** Those of the tasks that should get new connections. If none is seen to do better than the others, all do. */
export function preferListening(service: Service, tasks: TaskRecord[]): TaskRecord[] {
  if (tasks.length < 2 || isDeclaredWorker(service)) return tasks;
  const faulty = new Set(portFaults(service, tasks).map(({ task }) => task));
  const sound = tasks.filter((task) => !faulty.has(task));
  const candidates = sound.length > 0 ? sound : tasks;
  // with DNS round robin, replicas may look each other up before they listen
  if (service.spec.endpoint?.mode === "dnsrr") return candidates;
  if (!candidates.some((task) => fixedPorts(task).length > 0)) return candidates;
  return candidates.filter(({ listeners }) => listeners?.open.length !== 0);
}

/**
 * A port that `old` tasks serve under the spec `before`, and that `task` does not serve under the current one. Without published ports
 * and routes, a version may move to another port, but not to localhost or to none.
 */
export function portRegression(
  service: Service,
  old: TaskRecord[],
  task: TaskRecord,
  before: ServiceSpec | undefined = service.previousSpec,
): PortFault | undefined {
  const { listeners } = task;
  if (!listeners || isDeclaredWorker(service)) return undefined;
  const changes = targetChanges(before, service.spec);
  const usual = (): Set<number> => new Set(old.flatMap(fixedPorts));
  for (const { to: port, from: oldPort = port } of changes) {
    if (serves(task, port) || !old.some((each) => serves(each, oldPort))) continue;
    return faultOf(task, port, usual().difference(new Set([oldPort])));
  }
  const isInternal = changes.length + targetPorts(before).size === 0 && task.spec.networks.length > 0;
  if (!isInternal || (listeners.open.length > 0 && listeners.loopback.length === 0)) return undefined;
  const ports = [...usual()];
  const hidden = ports.find((port) => portCondition(task, port) === "loopback");
  const port = hidden ?? (listeners.open.length === 0 ? ports[0] : undefined);
  return port === undefined ? undefined : faultOf(task, port, new Set(ports));
}

/** `usual`: the ports of replicas that work. A program may open some of them long before the others, as for its metrics. */
function faultOf(task: TaskRecord, port: number, usual: ReadonlySet<number>): PortFault {
  const mayBeStarting =
    portCondition(task, port) === "closed" && fixedPorts(task).every((each) => usual.has(each));
  return { task, port, mayBeStarting };
}

/** For a service that names no port: one that the task has closed, if it was its last or other replicas still have it. */
function abandonedPort(task: TaskRecord, usual: ReadonlySet<number>): number | undefined {
  if (task.spec.networks.length === 0) return undefined;
  return task.listeners?.stopped.find(
    (port) => isFixed(task, port) && (usual.has(port) || fixedPorts(task).length === 0),
  );
}

function defaultPort({ listeners }: TaskRecord): number {
  return listeners?.exposed.length === 1 ? (listeners.exposed[0] ?? 0) : 0;
}

/** The label `creel.role=worker` says that the service need not listen. */
function isDeclaredWorker({ spec }: Service): boolean {
  const { kind, isGuess } = policyOf(spec).role;
  return kind === "worker" && !isGuess;
}

const isTcp = (protocol: string | undefined): boolean => (protocol || "tcp") === "tcp";
const serves = (task: TaskRecord, port: number): boolean => portCondition(task, port) === "serving";
const hasServed = (task: TaskRecord, port: number): boolean =>
  serves(task, port) || portCondition(task, port) === "stopped";
const isFixed = ({ listeners }: TaskRecord, port: number): boolean =>
  port < FIRST_EPHEMERAL_PORT || (listeners?.exposed.includes(port) ?? false);
/** The task's open ports, without those that were picked at random. */
export const fixedPorts = (task: TaskRecord): number[] =>
  task.listeners?.open.filter((port) => isFixed(task, port)) ?? [];
