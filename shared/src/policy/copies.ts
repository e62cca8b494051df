// Decides whether a replica's old and new task may run at the same time.

import { isNamedVolume } from "../data/volume-mounts.ts";
import { joinedServices } from "../docker/stack.ts";
import type { Overlap } from "../gen/creel/cluster/v1/probation.ts";
import type { Mount } from "../gen/creel/engine/v1/container.ts";
import { type DataPolicy, isTemplate, mountText } from "./data.ts";
import type { Role } from "./role.ts";
import type { Settings } from "./settings.ts";
import { hasMacAddress, type PolicySpec, type Port, type StackContext } from "./spec.ts";

/** Whether a replacement starts before or after the old task stops. */
export interface Order {
  order: "start-first" | "stop-first";
  reason: string;
}

/** Constraints on running two tasks of one replica at once. Each string gives the reason for its constraint. */
export interface OverlapConstraints {
  /** The tasks must never overlap, even on different nodes. */
  singleton: string | undefined;
  /** The tasks must not overlap during an update, which may put both on one node. Data is not considered here. */
  exclusive: string | undefined;
  /** Replicas may already run on the same node, so they must tolerate sharing their mounts. */
  shareNode: boolean;
  /** The spec asks for start-first, which overrides these constraints. */
  wantsStartFirst: boolean;
  /** The same for `service rollback` and `failure_action: rollback`. As in Swarm, these are stop-first otherwise. */
  rollsBackStartFirst: boolean;
}

const stopFirst = (reason: string): Order => ({ order: "stop-first", reason });
const startFirst = (reason: string): Order => ({ order: "start-first", reason });

/** Finds the settings and resources that prevent tasks from overlapping. */
export function resolveOverlapConstraints(settings: Settings, spec: PolicySpec): OverlapConstraints {
  const { mode, task } = spec;
  const singleton = singletonReason(settings, spec);
  const asksForStartFirst = (config: PolicySpec["update"]): boolean =>
    config?.order === "start-first" && !task?.members;
  return {
    singleton,
    exclusive: singleton ?? exclusiveReason(spec),
    shareNode: mode?.$case === "replicated" && mode.value.replicas > 1 && task?.placement?.maxReplicas !== 1,
    wantsStartFirst: asksForStartFirst(spec.update),
    rollsBackStartFirst: asksForStartFirst(spec.rollback),
  };
}

function singletonReason(settings: Settings, spec: PolicySpec): string | undefined {
  if (settings.get("creel.drain")) return "label creel.drain";
  if (spec.task?.members) return "label creel.members";
  return hasMacAddress(spec) ? "has a fixed MAC address" : undefined;
}

function exclusiveReason({ task, update, endpoint }: PolicySpec): string | undefined {
  const { generic = {}, named = [] } = task?.reservations ?? {};
  if (task?.hostNetwork) return "uses the host network";
  if (endpoint?.ports.some(({ publishMode }) => publishMode === "host")) return "publishes a host-mode port";
  if (task?.container?.devices?.length || Object.keys(generic).length + named.length > 0)
    return "uses a device";
  if (joinedServices(task?.container).length > 0) return "shares a namespace with another service";
  return update?.order === "stop-first" ? "its update order says so" : undefined;
}

/** The order when a task moves to another node. */
export function moveOrder({ singleton }: OverlapConstraints, { volumes, written }: DataPolicy): Order {
  if (singleton) return stopFirst(singleton);
  // a plugin's volume may be a disk that only one node can have at a time
  const volume =
    volumes[0] ??
    written.find((mount) => isNamedVolume(mount) && !["", "local"].includes(mount.volumeDriver));
  return volume ? stopFirst(`keeps data in ${mountText(volume)}`) : startFirst("has no volume to hand over");
}

/** The part of a policy that decides the update order. */
export interface Version {
  copies: OverlapConstraints;
  data: DataPolicy;
  ports: Port[];
  servesVisitors: boolean;
  discoveryMs: number;
  isPeriodic: boolean;
  role: Role;
  stack: StackContext | undefined;
}

/** The order of an update. `overlap` says whether a deployment keeps the old tasks while it tests the new ones. */
export function updateOrder(current: Version, next: Version): Order & { overlap: keyof typeof Overlap } {
  // Symlinks and volumes can hide that two places are the same, so any two writers count as sharing their data.
  const writers = [next.data.written, current.data.written];
  const contested = writers.every(({ length }) => length > 0) ? writers.flat() : [];
  const conflict = overlapConflict(current, next, contested);
  const needsHttp = contested.length > 0 && next.servesVisitors;
  const overlap = conflict ? "OVERLAP_NEVER" : needsHttp ? "OVERLAP_IF_HTTP" : "OVERLAP_ALWAYS";
  if (next.copies.wantsStartFirst) return { ...startFirst("its update order says so"), overlap };
  const reason = needsHttp
    ? "its replicas already share their data; only if it responds to HTTP"
    : `serves visitors, and ${next.data.written.length > 0 ? "did not write to a" : "writes to no"} volume`;
  return { ...(conflict ? stopFirst(conflict) : startFirst(reason)), overlap };
}

function overlapConflict(current: Version, next: Version, contested: Mount[]): string | undefined {
  const { copies, role, stack } = next;
  if (copies.exclusive) return copies.exclusive;
  if (current.copies.exclusive) return `in the running version: ${current.copies.exclusive}`;
  if (stack?.isJoined) return "shares a namespace with another service";
  const unshared = contested.find(({ source }) => !current.copies.shareNode || isTemplate(source));
  if (unshared && !copies.wantsStartFirst) return `writes to ${mountText(unshared)}`;
  if (!stack) return "the default of service update";
  if (next.isPeriodic) return "runs periodically";
  const isCalled = copies.wantsStartFirst || (next.discoveryMs > 0 && next.data.written.length === 0);
  if (!next.servesVisitors && !(role.kind === "server" && role.clients !== "visitors" && isCalled))
    return "has no port or route to keep serving";
  return undefined;
}
