import type { Millis } from "@creel/shared";
import { hostnameOf } from "@creel/shared/node-name";
import { type Filter, filters, findRejectingFilter } from "./filters.ts";
import type { NodeInfo } from "./node-info.ts";
import type { Requirements, ResourceAmount } from "./requirements.ts";

/** A node with its host name. */
export interface NodeName {
  id: string;
  hostname: string;
}

/** A resource of which some nodes have too little available. */
export interface Shortage {
  /** `cpu` (in billionths), `memory` (in bytes) or the kind of a generic resource. */
  resource: string;
  needs: number;
  largestFree: number;
  /** The node with the largest free amount. */
  on: NodeName;
  /** Number of nodes with too little. */
  nodes: number;
}

/** The nodes rejected by one filter. */
export interface Rejection {
  /** The filter's name: `ready`, `plugin`, `encryption`, `ipv6`, `constraint`, `platform`, `engine`, `volume`, `devices`, `resources`, `host-port` or `max-replicas`. */
  filter: string;
  nodes: NodeName[];
  /** In Docker's format: "insufficient resources on 2 nodes". */
  short: string;
  /** With details: "needs 2.0 GiB of memory, largest free 1.2 GiB on node2". */
  text: string;
  /** Only for the filter `resources`. */
  shortages: Shortage[];
}

/** Which nodes are suitable for a task, and why the others are not. */
export interface Explanation {
  /** Number of nodes in the cluster. */
  nodes: number;
  fitting: NodeName[];
  /** Suitable nodes that are used last, as the service failed there repeatedly. */
  avoided: NodeName[];
  /** Rejected nodes by the first filter that rejects them; the filter with most nodes comes first. */
  refused: Rejection[];
}

/** Explains for each node whether it is suitable for one more task. */
export function explain(requirements: Requirements, infos: readonly NodeInfo[], now: Millis): Explanation {
  const fitting = infos.filter((info) => !findRejectingFilter(requirements, info));
  return {
    nodes: infos.length,
    fitting: fitting.map(nameOf),
    avoided: fitting.filter((info) => info.failurePenalty(requirements, now) > 0).map(nameOf),
    refused: rejections(requirements, infos).map(([filter, refused]) =>
      toRejection(filter, requirements, refused),
    ),
  };
}

/** Why no node is suitable: the short text for the task's `err`. */
export function noSuitableNode(requirements: Requirements, infos: readonly NodeInfo[]): string {
  const all = rejections(requirements, infos);
  if (all.length === 0) return "no suitable node";
  const summary = `no suitable node (${all.map(([filter, refused]) => filter.short(refused.length)).join("; ")})`;
  const [engine, [refusing] = []] = all.find(([{ name }]) => name === "engine") ?? [];
  const refusal = engine && refusing && `it ${engine.detail(requirements, refusing)}`;
  if (refusal || requirements.data)
    return `${summary}: ${[refusal, requirements.data?.text].filter(Boolean).join("; ")}`;
  // spell out the image's platform: like the data's location, it is not visible in the user's spec
  const [platform, [first] = []] = all.find(([{ name }]) => name === "platform") ?? [];
  return platform && first ? `${summary}: it ${platform.detail(requirements, first)}` : summary;
}

/** Nodes by the first filter that rejects them; the filter with most nodes comes first. */
function rejections(requirements: Requirements, infos: readonly NodeInfo[]): [Filter, NodeInfo[]][] {
  const found = new Map<Filter, NodeInfo[]>();
  for (const info of infos) {
    const filter = findRejectingFilter(requirements, info);
    if (filter) found.getOrInsert(filter, []).push(info);
  }
  return [...found].sort(([f, a], [g, b]) => b.length - a.length || filters.indexOf(f) - filters.indexOf(g));
}

function toRejection(filter: Filter, requirements: Requirements, infos: NodeInfo[]): Rejection {
  const shortages = filter.name === "resources" ? shortagesOf(requirements, infos) : [];
  return {
    filter: filter.name,
    nodes: infos.map(nameOf),
    short: filter.short(infos.length),
    text:
      shortages.length > 0 ? shortages.map(shortageText).join("; ") : filter.detail(requirements, infos[0]!),
    shortages,
  };
}

function shortagesOf(requirements: Requirements, infos: NodeInfo[]): Shortage[] {
  return requirements.amounts.flatMap(({ resource, count }) => {
    const short = infos.filter((info) => info.free(resource) < count);
    if (short.length === 0) return [];
    const best = short.reduce((a, b) => (b.free(resource) > a.free(resource) ? b : a));
    const largestFree = Math.max(0, best.free(resource));
    return [{ resource, needs: count, largestFree, on: nameOf(best), nodes: short.length }];
  });
}

function shortageText({ resource, needs, largestFree, on }: Shortage): string {
  const what = resource === "cpu" ? "CPUs" : resource;
  return `needs ${amountText({ resource, count: needs })} of ${what}, largest free ${amountText({ resource, count: largestFree })} on ${on.hostname}`;
}

/** Formats an amount of a resource: `1.5`, `2.0 GiB`, `3`. */
export function amountText({ resource, count }: Pick<ResourceAmount, "resource" | "count">): string {
  if (resource === "cpu") return String(Math.round(count / 1e6) / 1000);
  if (resource !== "memory") return String(count);
  const gib = count / 2 ** 30;
  return gib >= 1 ? `${gib.toFixed(1)} GiB` : `${(count / 2 ** 20).toFixed(1)} MiB`;
}

function nameOf({ node }: NodeInfo): NodeName {
  return { id: node.id, hostname: hostnameOf(node) };
}
