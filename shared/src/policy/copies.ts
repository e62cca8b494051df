// Decides whether a replica's old and new task may run at the same time.

import { isNamedVolume } from "../data/volume-mounts.ts";
import { joinedServices } from "../stacks/stack.ts";
import { type DataPolicy, isTemplate, mountText } from "./data.ts";
import type { Settings } from "./settings.ts";
import { hasMacAddress, type PolicySpec, type StackContext } from "./spec.ts";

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
}

const stopFirst = (reason: string): Order => ({ order: "stop-first", reason });
const startFirst = (reason: string): Order => ({ order: "start-first", reason });

/** Finds the settings and resources that prevent tasks from overlapping. */
export function resolveOverlapConstraints(settings: Settings, spec: PolicySpec): OverlapConstraints {
  const { mode, task } = spec;
  const singleton = singletonReason(settings, spec);
  return {
    singleton,
    exclusive: singleton ?? exclusiveReason(spec),
    shareNode: mode?.$case === "replicated" && mode.value.replicas > 1 && task?.placement?.maxReplicas !== 1,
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

/** The order of an update that keeps the service's mounts and ports. Only stack deployments choose start-first automatically. */
export function updateOrder(
  {
    copies,
    data,
    servesVisitors,
    discoveryMs,
  }: { copies: OverlapConstraints; data: DataPolicy; servesVisitors: boolean; discoveryMs: number },
  { task, update }: PolicySpec,
  stack: StackContext | undefined,
): Order {
  if (update?.order === "start-first" && !task?.members) return startFirst("its update order says so");
  if (copies.exclusive) return stopFirst(copies.exclusive);
  if (stack?.isJoined) return stopFirst("shares a namespace with another service");
  const unshared = data.written.find(({ source }) => !copies.shareNode || isTemplate(source));
  if (unshared) return stopFirst(`writes to ${mountText(unshared)}`);
  if (!stack) return stopFirst("the default of service update");
  const isProxied = discoveryMs > 0 && data.written.length === 0;
  if (!servesVisitors && !isProxied) return stopFirst("has no port or route to keep serving");
  return startFirst(
    data.written.length > 0
      ? "its replicas already share their data; only if it responds to HTTP"
      : "serves visitors, and writes to no volume",
  );
}
