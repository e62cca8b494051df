// Derives port failures from tasks' port conditions. See shared/src/services/port-condition.ts.
import type { Service, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { policyOf } from "@creel/shared/policy";
import { type ObservedTask, portCondition } from "@creel/shared/port-condition";
import type { TaskRecord } from "../store/mod.ts";

/** The start of Linux's default ephemeral port range. */
const FIRST_EPHEMERAL_PORT = 32_768;

/** A port that a task should serve, and does not. */
export interface PortFailure {
  task: TaskRecord;
  port: number;
  /** Nothing suggests a wrong port or address, so the program may only be slow to start. */
  mayBeStarting: boolean;
}

/** Whether the task serves the port. Assumed true if its listeners are unknown. */
export function mayServePort(task: TaskRecord, port: number): boolean {
  return task.listeners === undefined || serves(task, port);
}

/**
 * Whether the task has ever listened. If the service or its image declares ports, only those count: others may be for metrics
 * or a debugger.
 */
export function hasListened(service: Service, task: TaskRecord): boolean {
  const { open = [], stopped = [], exposed = [] } = task.listeners ?? {};
  const targets = [...targetPorts(service.spec).values()].filter((port) => port !== 0);
  const named = targets.length > 0 ? targets : [...exposed, ...exposedPorts(service)];
  return [...open, ...stopped].some((port) =>
    named.length > 0 ? named.includes(port) : isFixedPort(service, task, port),
  );
}

/** The target TCP port of each published port and route. The keys are stable across versions of a service. */
export function targetPorts(spec: ServiceSpec | undefined): Map<string, number> {
  const { ports, routes } = policyOf(spec);
  const targets = new Map<string, number>();
  for (const { protocol, publishedPort, targetPort } of ports)
    if (isTcp(protocol))
      targets.set(publishedPort ? `port ${publishedPort}` : `target ${targetPort}`, targetPort);
  for (const { id, port, redirect } of routes) if (redirect === "") targets.set(`route ${id}`, port);
  return targets;
}

/**
 * The port failures of these running tasks, at most one per task. A port that no replica has ever opened is ignored if another
 * port is in use, since many services publish more ports than they need.
 */
export function findPortFailures(service: Service, tasks: TaskRecord[]): PortFailure[] {
  if (isDeclaredWorker(service)) return [];
  const observed = tasks.filter(({ listeners }) => listeners);
  // versions may differ in their ports on purpose
  return [...Map.groupBy(observed, ({ specVersion }) => specVersion)].flatMap(([version, replicas]) => {
    const spec = version === service.specVersion ? service.spec : (service.previousSpec ?? service.spec);
    const targets = [...targetPorts(spec).values()];
    const inUse = targets.filter((port) => replicas.some((task) => hasServed(task, port)));
    const mayUseUdp = policyOf(spec).ports.some(({ protocol }) => !isTcp(protocol));
    const expected = inUse.length > 0 || mayUseUdp ? inUse : targets;
    const usual = new Set(replicas.flatMap((task) => fixedPorts(service, task)));
    return replicas.flatMap((task): PortFailure[] => {
      const port =
        targets.length > 0
          ? expected.find((each) => !serves(task, each))
          : abandonedPort(service, task, usual);
      if (port === undefined) return [];
      return [toPortFailure(service, task, port, inUse.length > 0 ? usual : new Set())];
    });
  });
}

/**
 * `usual` holds the ports of working replicas. A task with only those open may still be starting: a metrics port often opens
 * early.
 */
function toPortFailure(
  service: Service,
  task: TaskRecord,
  port: number,
  usual: ReadonlySet<number>,
): PortFailure {
  const mayBeStarting =
    portCondition(task, port) === "closed" && fixedPorts(service, task).every((each) => usual.has(each));
  return { task, port, mayBeStarting };
}

/**
 * For a service that declares no port: a port that the task has closed, if it was its last one or other replicas still serve
 * it.
 */
function abandonedPort(service: Service, task: TaskRecord, usual: ReadonlySet<number>): number | undefined {
  if (task.spec.networks.length === 0) return undefined;
  return task.listeners?.stopped.find(
    (port) => isFixedPort(service, task, port) && (usual.has(port) || fixedPorts(service, task).length === 0),
  );
}

/** The label `creel.role=worker` says that the service need not listen. */
export function isDeclaredWorker({ spec }: Service): boolean {
  const { kind, isGuess } = policyOf(spec).role;
  return kind === "worker" && !isGuess;
}

const isTcp = (protocol: string | undefined): boolean => (protocol || "tcp") === "tcp";
const serves = (task: TaskRecord, port: number): boolean => portCondition(task, port) === "serving";
const hasServed = (task: TaskRecord, port: number): boolean =>
  serves(task, port) || portCondition(task, port) === "stopped";

/** The ports in `expose`. */
export const exposedPorts = ({ spec }: Service): number[] => spec.exposed?.tcpPorts ?? [];

/** Whether the program chose the port number, as opposed to an ephemeral one from the kernel. */
function isFixedPort(service: Service, { listeners }: ObservedTask, port: number): boolean {
  const named = [listeners?.exposed, exposedPorts(service), service.previousSpec?.exposed?.tcpPorts];
  return port < FIRST_EPHEMERAL_PORT || named.some((ports) => ports?.includes(port));
}

/** The task's ports in this state, excluding ephemeral ones. */
export function fixedPorts(
  service: Service,
  task: ObservedTask,
  state: "open" | "stopped" = "open",
): number[] {
  return task.listeners?.[state].filter((port) => isFixedPort(service, task, port)) ?? [];
}
