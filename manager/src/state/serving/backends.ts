// Chooses which of a service's ready tasks get the connections to each port.
//
// | port                                                 | backends                                  | if there are none |
// |------------------------------------------------------|-------------------------------------------|-------------------|
// | published or routed, TCP                             | serve their own version's target          | the general ones  |
// | published, UDP or SCTP                               | general ones whose version publishes it   | the general ones  |
// | of the virtual IP: a target, or one that was stopped | serve it                                  | the general ones  |
// | any other port of the virtual IP                     | the general ones                          |                   |
//
// The general backends are all tasks, except those that listen on nothing while others listen.

import type { PortConfig, Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { policyOf } from "@creel/shared/policy";
import { defaultPort, type PortCondition, portCondition } from "@creel/shared/port-condition";
import type { TaskRecord } from "../store/mod.ts";
import { fixedPorts } from "./ports.ts";

const ROUTE = "route ";

/** Tasks of one version with the same listeners. They get the same connections, so a port is decided once for all of them. */
export interface Cohort {
  tasks: TaskRecord[];
  version: number;
  /** The target of each published port and route of their version. */
  targets: ReadonlyMap<string, Target>;
  /** Without listeners if they are not observed, or need not listen. */
  observed: Pick<TaskRecord, "listeners">;
}

interface Target {
  port: number;
  isTcp: boolean;
}

/** The backends of one service. */
export class ServiceBackends {
  /** The backends of ports about which nothing is known. */
  readonly general: Cohort[];
  readonly #cohorts: Cohort[];
  readonly #service: Service;

  /** `candidates` are the tasks that may get traffic. */
  constructor(service: Service, candidates: TaskRecord[]) {
    const cohorts = cohortsOf(service, candidates);
    const listens = (cohort: Cohort): boolean => fixedPorts(service, cohort.observed).length > 0;
    // with DNS round robin, replicas may look each other up before they listen
    const prefersListening = service.spec.endpoint?.mode !== "dnsrr" && cohorts.some(listens);
    this.#cohorts = cohorts;
    this.#service = service;
    this.general = cohorts.filter(
      ({ observed }) => !prefersListening || observed.listeners?.open.length !== 0,
    );
  }

  /** The backends of a published port, each with its target port. */
  ofPublishedPort(port: PortConfig): Map<Cohort, number> {
    const key = portKey(port);
    const ownTarget = (cohort: Cohort): number | undefined => cohort.targets.get(key)?.port;
    const servedTarget = (cohort: Cohort): number | undefined => {
      const own = ownTarget(cohort);
      if (!isTcp(port)) return this.general.includes(cohort) ? own : undefined;
      if (own !== undefined && mayServe(cohort, own)) return own;
      // the update may have added the port, or corrected its target
      return conditionOf(cohort, port.targetPort) === "serving" ? port.targetPort : undefined;
    };
    const serving = withTargets(this.#cohorts, servedTarget);
    return serving.size > 0
      ? serving
      : withTargets(this.general, (each) => ownTarget(each) ?? port.targetPort);
  }

  /** The TCP ports of the virtual IP that have backends of their own. */
  ofVirtualPorts(): Map<number, Cohort[]> {
    const known = this.#cohorts.flatMap((cohort) => [
      ...cohort.targets
        .values()
        .filter(({ isTcp }) => isTcp)
        .map(({ port }) => port || defaultPort(cohort.observed)),
      ...this.#stoppedPorts(cohort),
    ]);
    const backends = new Map<number, Cohort[]>();
    for (const port of new Set(known)) {
      const serving = this.#cohorts.filter((cohort) => mayServe(cohort, port));
      if (port !== 0 && serving.length > 0) backends.set(port, serving);
    }
    return backends;
  }

  /** The backends where one list must do for all ports, as in DNS. */
  ofAllPorts(): Cohort[] {
    return this.#servingAll(() => true);
  }

  /** The backends of the service's routes. */
  ofRoutes(): Cohort[] {
    return this.#servingAll((key) => key.startsWith(ROUTE));
  }

  #stoppedPorts({ observed }: Cohort): number[] {
    return fixedPorts(this.#service, observed, "stopped");
  }

  #servingAll(isWanted: (key: string) => boolean): Cohort[] {
    if (this.general.length < 2) return this.general;
    const complete = this.general.filter((cohort) => !this.#lacksPort(cohort, isWanted));
    return complete.length > 0 ? complete : this.general;
  }

  /** Whether other tasks do better on one of the cohort's ports. Many services publish ports that they never open. */
  #lacksPort(cohort: Cohort, isWanted: (key: string) => boolean): boolean {
    const own = [...cohort.targets].filter(([key, { isTcp }]) => isTcp && isWanted(key));
    if (own.length === 0)
      return this.#stoppedPorts(cohort).some((port) => this.#cohorts.some((each) => mayServe(each, port)));
    const servesAny = own.some(([, { port }]) => mayServe(cohort, port));
    return own.some(([key, { port }]) => {
      if (mayServe(cohort, port)) return false;
      const mayBeUnused = servesAny && conditionOf(cohort, port) === "closed";
      return this.#cohorts.some((other) => {
        const condition = conditionOf(other, other.targets.get(key)?.port ?? port);
        return condition === "serving" || (condition === "unknown" && !mayBeUnused);
      });
    });
  }
}

/** The tasks of these cohorts. */
export const tasksOf = (cohorts: Cohort[]): TaskRecord[] => cohorts.flatMap(({ tasks }) => tasks);

function cohortsOf(service: Service, candidates: TaskRecord[]): Cohort[] {
  const { kind, isGuess } = policyOf(service.spec).role;
  const needNotListen = kind === "worker" && !isGuess;
  const signature = ({ specVersion, listeners }: TaskRecord): string =>
    listeners && !needNotListen
      ? [specVersion, listeners.open, listeners.stopped, listeners.exposed].join(" ")
      : String(specVersion);
  const targets = new Map<number, Cohort["targets"]>();
  return [...Map.groupBy(candidates, signature).values()].flatMap((tasks): Cohort[] =>
    tasks.slice(0, 1).map((first) => ({
      tasks,
      version: first.specVersion,
      targets: targets.getOrInsertComputed(first.specVersion, () => targetsOf(service, first)),
      observed: { listeners: needNotListen ? undefined : first.listeners },
    })),
  );
}

/** An older task has the published ports of its own version, and the routes that proxies use for it. */
function targetsOf(service: Service, task: TaskRecord): Cohort["targets"] {
  const isCurrent = task.specVersion === service.specVersion;
  const targets = new Map<string, Target>();
  for (const port of isCurrent ? service.ports : task.group.ports)
    targets.set(portKey(port), { port: port.targetPort, isTcp: isTcp(port) });
  const { routes } = policyOf(isCurrent ? service.spec : (service.previousSpec ?? service.spec));
  for (const { id, port, redirect } of routes)
    if (redirect === "") targets.set(ROUTE + id, { port, isTcp: true });
  return targets;
}

function withTargets(
  cohorts: Cohort[],
  targetOf: (cohort: Cohort) => number | undefined,
): Map<Cohort, number> {
  const targets = new Map<Cohort, number>();
  for (const cohort of cohorts) {
    const target = targetOf(cohort);
    if (target !== undefined) targets.set(cohort, target);
  }
  return targets;
}

/** Identifies a published port across versions. */
const portKey = ({ hostIp, publishedPort, targetPort, protocol }: PortConfig): string =>
  `${hostIp} ${publishedPort || `to ${targetPort}`}/${protocol || "tcp"}`;
const isTcp = ({ protocol }: PortConfig): boolean => (protocol || "tcp") === "tcp";
const conditionOf = ({ observed }: Cohort, port: number): PortCondition => portCondition(observed, port);
const mayServe = (cohort: Cohort, port: number): boolean =>
  ["serving", "unknown"].includes(conditionOf(cohort, port));
