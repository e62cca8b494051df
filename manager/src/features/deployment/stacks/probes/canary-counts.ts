// Reads both versions' requests, errors and latency. The proxies keep the last ten minutes, so a new leader loses nothing.
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { CanaryCounts, VersionCounts } from "@creel/shared/gen/cluster/v1/probation.ts";
import { canaryCounter } from "../../../../diagnostics/proxies/counters.ts";
import { type SamplerDependencies, sampleProxies } from "../../../../diagnostics/proxies/sampler.ts";
import { sum } from "./statistics.ts";

export interface CanaryTraffic {
  /** By service id. A service is missing if no proxy that knows of its canary has responded. */
  services: Map<string, CanaryCounts>;
  /** The ids of the nodes whose counts are unknown. A node counts both versions, so the others' counts remain comparable. */
  silentNodes: string[];
}

/** Sums a canary's counts over the nodes. Never rejects. */
export async function readCanaryTraffic(
  io: SamplerDependencies,
  nodes: readonly Node[],
  canaryId: string,
): Promise<CanaryTraffic> {
  const traffic: CanaryTraffic = { services: new Map(), silentNodes: [] };
  for (const { node, value } of await sampleProxies(io, canaryCounter(canaryId), nodes)) {
    if (!value) traffic.silentNodes.push(node.id);
    for (const [id, { old, canary }] of Object.entries(value ?? {})) {
      const total = traffic.services.get(id);
      traffic.services.set(id, { old: add(old, total?.old), canary: add(canary, total?.canary) });
    }
  }
  return traffic;
}

function add(a: VersionCounts, b: VersionCounts | undefined): VersionCounts {
  if (!b) return a;
  return {
    requests: a.requests + b.requests,
    errors: a.errors + b.errors,
    latencies: a.latencies.map((count, i) => count + (b.latencies[i] ?? 0)),
    latencySeconds: a.latencySeconds + b.latencySeconds,
    atShare: sum(a.atShare ?? a, b.atShare ?? b),
  };
}
