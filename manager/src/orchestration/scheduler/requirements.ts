import { isDeviceKind } from "@creel/shared/devices";
import type { TaskSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { HostPort } from "@creel/shared/host-ports";
import { policyOf } from "@creel/shared/policy";
import { isIngress, type StoreView, type TaskGroup } from "../../state/store/mod.ts";
import { type Constraint, parseConstraint } from "./constraints.ts";
import { type EngineNeeds, engineNeedsOf } from "./engine-checks.ts";

/** An amount of `cpu` (in billionths), `memory` (in bytes) or a kind of generic resource. */
export interface ResourceAmount {
  resource: string;
  count: number;
  generic: boolean;
  /** Specific named resources that must be included. */
  names?: string[] | undefined;
}

/** What a task reserves on its node. */
export interface Reservation {
  /** Reserved resources; amounts of 0 are left out. */
  amounts: ResourceAmount[];
  /** Likewise devices, whose kind and number may depend on the node. */
  devices: ResourceAmount[];
  /** Host-mode ports with a fixed number. */
  hostPorts: HostPort[];
}

/** The nodes that have a task's data, with an explanation for the user. */
export interface DataNodes {
  ids: ReadonlySet<string>;
  text: string;
}

/** Intersects the node sets; undefined if none is given. */
export function commonNodes(all: (DataNodes | undefined)[]): DataNodes | undefined {
  const given = all.filter((each) => each !== undefined);
  const [first] = given;
  return (
    first && {
      ids: new Set([...first.ids].filter((id) => given.every(({ ids }) => ids.has(id)))),
      text: given.map(({ text }) => text).join("; "),
    }
  );
}

/** What a task requires of its node. */
export interface Requirements extends Reservation {
  serviceId: string;
  spec: TaskSpec;
  /** Undefined if one of them is invalid: no node matches then. */
  constraints: Constraint[] | undefined;
  /** Plugins that the node's engine needs, such as `Volume/nfs`, `Log/local` or `Network/overlay`. */
  plugins: string[];
  /** Whether one of its networks is encrypted. */
  encrypted: boolean;
  /** Whether one of its networks has IPv6, including the ingress network. */
  ipv6: boolean;
  engine: EngineNeeds | undefined;
  maxReplicas: number;
  /** For one replacement: how many other slots of the service have a task on the node, even one that is about to leave. */
  otherSlotsOn?(nodeId: string): number;
  /** The mounts hold only cached data, so the disk filter does not apply. */
  isCache: boolean;
  /** The only suitable nodes for one task, because of its volumes. */
  data?: DataNodes | undefined;
}

const reservationCache = new WeakMap<TaskTemplate, Reservation>();
const constraintCache = new WeakMap<TaskSpec, Constraint[] | undefined>();

/** The parts of a task group that determine its requirements. */
export type TaskTemplate = Pick<TaskGroup, "serviceId" | "spec" | "ports">;

export function requirementsOf(view: StoreView, template: TaskTemplate): Requirements {
  const { serviceId, spec } = template;
  const networks = spec.networks.map(({ target }) => view.network(target));
  if (template.ports.some(isIngress)) networks.push(view.ingressNetwork());
  return {
    serviceId,
    spec,
    constraints: constraintsOf(spec),
    plugins: pluginsOf(view, spec),
    encrypted: networks.some((network) => network?.encrypted),
    ipv6: networks.some((network) => network?.spec?.ipv6),
    engine: engineNeedsOf(spec),
    ...reservationOf(template),
    isCache: policyOf(view.service(serviceId)?.spec).data.isCache,
    maxReplicas: spec.members ? 1 : (spec.placement?.maxReplicas ?? 0),
  };
}

/** The spec's constraints; undefined if one of them is invalid. */
export function constraintsOf(spec: TaskSpec): Constraint[] | undefined {
  return constraintCache.getOrInsertComputed(spec, () => {
    const parsed = (spec.placement?.constraints ?? []).map(parseConstraint);
    return parsed.every((c) => "key" in c) ? parsed : undefined;
  });
}

/** What each task of the group reserves; the result is cached. */
export function reservationOf(group: TaskTemplate): Reservation {
  return reservationCache.getOrInsertComputed(group, () => {
    const all = amountsOf(group.spec);
    const devices = all.filter(({ resource }) => isDeviceKind(resource));
    return {
      amounts: all.filter((amount) => !devices.includes(amount)),
      devices,
      hostPorts: group.ports.filter((port) => !isIngress(port) && port.publishedPort !== 0),
    };
  });
}

export function reservesAnything(group: TaskTemplate): boolean {
  const { amounts, devices, hostPorts } = reservationOf(group);
  return amounts.length + devices.length + hostPorts.length > 0;
}

/** Whether the task reserves CPU or memory. */
export function hasSize({ reservations }: TaskSpec): boolean {
  return reservations !== undefined && reservations.nanoCpus + reservations.memoryBytes > 0;
}

function amountsOf({ reservations }: TaskSpec): ResourceAmount[] {
  if (!reservations) return [];
  return [
    { resource: "cpu", count: reservations.nanoCpus, generic: false },
    { resource: "memory", count: reservations.memoryBytes, generic: false },
    ...Object.entries(reservations.generic).map(([resource, count]) => ({
      resource,
      count,
      generic: true,
      names: reservations.named.find(({ kind }) => kind === resource)?.names,
    })),
  ].filter(({ count }) => count > 0);
}

function pluginsOf(view: StoreView, { container, logDriver, networks }: TaskSpec): string[] {
  const plugins = new Set<string>();
  for (const { type, volumeDriver } of container?.mounts ?? []) {
    if (type === "volume" && volumeDriver !== "") plugins.add(`Volume/${volumeDriver}`);
  }
  const log = logDriver?.name ?? "";
  if (log !== "" && log !== "none") plugins.add(`Log/${log}`);
  for (const { target } of networks) {
    const driver = view.network(target)?.spec?.driver ?? "";
    if (driver !== "") plugins.add(`Network/${driver}`);
  }
  return [...plugins];
}

export function countOf(amounts: ResourceAmount[], resource: string): number {
  return amounts.reduce((sum, each) => sum + (each.resource === resource ? each.count : 0), 0);
}
