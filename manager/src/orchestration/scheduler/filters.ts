import type { Node, TaskSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hostPortName } from "@creel/shared/host-ports";
import { canEncrypt } from "@creel/shared/network-encryption";
import { hasPlugin } from "@creel/shared/plugins";
import { blockingPlaces } from "../../state/locations/places.ts";
import { acceptsTasks } from "../../state/store/mod.ts";
import { meets } from "./constraints.ts";
import { devicesText } from "./devices.ts";
import { whyRefused } from "./engine-checks.ts";
import type { NodeInfo } from "./node-info.ts";
import { fitsPlatform, platformsOf, platformsText } from "./platform.ts";
import { constraintsOf, type Requirements } from "./requirements.ts";

/** A condition that a node has to meet to run a task. */
export interface Filter {
  readonly name: string;
  /** Whether the result depends only on the node and the spec, not on the task or on those that are already on the node. */
  readonly stable: boolean;
  passes(requirements: Requirements, info: NodeInfo): boolean;
  /** The text in Docker's format for `n` rejected nodes. */
  short(n: number): string;
  /** What the task requires. `first` is one of the rejected nodes. */
  detail(requirements: Requirements, first: NodeInfo): string;
}

const onNodes = (what: string) => (n: number) => `${what} on ${n} ${n === 1 ? "node" : "nodes"}`;

/**
 * All filters in the order in which they are applied. Filters for properties of the node come first, so that
 * insufficient resources are reported only for nodes that are suitable otherwise.
 */
export const filters: readonly Filter[] = [
  {
    name: "ready",
    stable: true,
    passes: (_, { node }) => acceptsTasks(node),
    short: (n) => `${n} ${n === 1 ? "node" : "nodes"} not available for new tasks`,
    detail: () => "down, paused or drained",
  },
  {
    name: "plugin",
    stable: true,
    passes: ({ plugins }, { node }) =>
      plugins.every((name) => hasPlugin(node.description?.plugins ?? [], name)),
    short: onNodes("missing plugin"),
    detail: ({ plugins }) => `needs the plugin ${plugins.join(", ")}`,
  },
  {
    name: "encryption",
    stable: true,
    passes: ({ encrypted }, { node }) => !encrypted || canEncrypt(node),
    short: onNodes("no encrypted networks"),
    detail: () => "is on an encrypted network, which needs a kernel with WireGuard or /dev/net/tun",
  },
  {
    name: "ipv6",
    stable: true,
    passes: (requirements, { node }) => !requirements.ipv6 || node.description?.ipv6 === true,
    short: onNodes("no IPv6"),
    detail: () => "is on a network with IPv6, which the node's kernel must have",
  },
  {
    name: "constraint",
    stable: true,
    passes: (requirements, { node }) => requirements.constraints?.every((c) => meets(node, c)) ?? false,
    short: onNodes("scheduling constraints not satisfied"),
    detail: ({ spec }) => `needs ${(spec.placement?.constraints ?? []).join(", ")}`,
  },
  {
    name: "platform",
    stable: true,
    passes: ({ spec }, { node }) => fitsPlatform(platformsOf(spec), node.description?.platform),
    short: onNodes("unsupported platform"),
    detail: ({ spec }) => `needs ${platformsText(platformsOf(spec))}`,
  },
  {
    name: "engine",
    stable: true,
    passes: ({ engine }, { node }) => whyRefused(engine, node) === undefined,
    short: onNodes("unsupported limits or runtime"),
    detail: ({ engine }, { node }) => whyRefused(engine, node) ?? "",
  },
  {
    name: "volume",
    stable: false,
    passes: ({ data }, { node }) => data === undefined || data.ids.has(node.id),
    short: onNodes("volume is on another node"),
    detail: ({ data }) => data?.text ?? "",
  },
  {
    name: "disk",
    stable: false,
    passes: ({ spec, isCache }, { node }) => isCache || blockingPlaces(node, spec).length === 0,
    short: onNodes("disk is missing or has failed"),
    detail: () => "the disk of one of its mounts is missing or has failed: see creel status",
  },
  {
    name: "devices",
    stable: false,
    passes: (requirements, info) => info.hasDevices(requirements),
    short: onNodes("no free device"),
    detail: (requirements) =>
      `needs ${requirements.devices.map(devicesText).join(" and ")}, which the node lacks or other tasks have`,
  },
  {
    name: "resources",
    stable: false,
    passes: ({ amounts }, info) => info.hasResources(amounts),
    short: onNodes("insufficient resources"),
    detail: () => "not enough resources are free",
  },
  {
    name: "host-port",
    stable: false,
    passes: (requirements, info) => info.hasFreePorts(requirements),
    short: onNodes("host-mode port already in use"),
    detail: ({ hostPorts }) => `needs the host's port ${hostPorts.map(hostPortName).join(", ")}`,
  },
  {
    name: "max-replicas",
    stable: false,
    passes: ({ maxReplicas, serviceId, otherSlotsOn }, info) =>
      maxReplicas === 0 || Math.max(info.tasksOf(serviceId), otherSlotsOn?.(info.node.id) ?? 0) < maxReplicas,
    short: () => "max replicas per node limit exceed",
    detail: ({ maxReplicas }) => `at most ${maxReplicas} of the service on a node`,
  },
];

/** The first filter that rejects the node. */
export function findRejectingFilter(requirements: Requirements, info: NodeInfo): Filter | undefined {
  return filters.find((f) => !f.passes(requirements, info));
}

/** Whether the node matches the spec's constraints and platforms. Available resources are ignored. */
export function fitsSpec(spec: TaskSpec, node: Node): boolean {
  const constraints = constraintsOf(spec);
  return (
    (constraints?.every((c) => meets(node, c)) ?? false) &&
    fitsPlatform(platformsOf(spec), node.description?.platform)
  );
}
