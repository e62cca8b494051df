import type { Features } from "../feature.ts";
import { allocator } from "../orchestration/loops/allocator/allocator.ts";
import { addressReleases } from "../orchestration/loops/allocator/releases.ts";
import { awaitedPorts } from "../orchestration/loops/awaited-ports/awaited-ports.ts";
import { caRotation } from "../orchestration/loops/ca-rotation/ca-rotation.ts";
import { clusterVersion } from "../orchestration/loops/cluster-version.ts";
import { global } from "../orchestration/loops/global/global.ts";
import { health } from "../orchestration/loops/health/health.ts";
import { containerSource } from "../orchestration/loops/identity/containers.ts";
import { hostNames } from "../orchestration/loops/identity/host-names.ts";
import { jobs } from "../orchestration/loops/jobs/jobs.ts";
import type { NamedLoop } from "../orchestration/loops/loop.ts";
import { networkKeys } from "../orchestration/loops/network-keys/network-keys.ts";
import { nodes } from "../orchestration/loops/nodes/nodes.ts";
import { readiness } from "../orchestration/loops/readiness/readiness.ts";
import { reaper } from "../orchestration/loops/reaper/reaper.ts";
import { rebalance } from "../orchestration/loops/rebalance/rebalance.ts";
import { replicated } from "../orchestration/loops/replicated/replicated.ts";
import { restart } from "../orchestration/loops/restart/restart.ts";
import { returns } from "../orchestration/loops/returns/returns.ts";
import { spread } from "../orchestration/loops/spread/spread.ts";
import { awaitedTasks } from "../orchestration/loops/successors.ts";
import { updater } from "../orchestration/loops/updater/updater.ts";
import { scheduler } from "../orchestration/scheduler/mod.ts";
import { secretRotation } from "./secret-rotation.ts";

/** All loops and the scheduler, with empty caches: each term of leadership starts with a new set. */
export function allLoops(features: Features, { isDryRun = false } = {}): NamedLoop[] {
  const options = { isDryRun, checks: features };
  return [
    ...features.flatMap((feature) => feature.firstLoops?.(options) ?? []),
    { name: "nodes", run: nodes() },
    { name: "returns", run: returns },
    { name: "restart", run: restart },
    ...(isDryRun ? [] : [{ name: "health", run: health }]),
    { name: "readiness", run: readiness() },
    { name: "updater", run: updater },
    { name: "rebalance", run: rebalance },
    ...(isDryRun ? [] : [{ name: "spread", run: spread() }]),
    { name: "replicated", run: replicated() },
    { name: "global", run: global },
    { name: "jobs", run: jobs },
    ...features.flatMap((feature) => feature.loops?.(options) ?? []),
    { name: "host names", run: hostNames },
    { name: "network keys", run: networkKeys },
    { name: "allocator", run: allocator() },
    ...(isDryRun ? [] : [{ name: "address releases", run: addressReleases() }]),
    { name: "awaited ports", run: awaitedPorts },
    { name: "scheduler", run: scheduler(containerSource, awaitedTasks, features) },
    { name: "secret rotation", run: secretRotation },
    { name: "reaper", run: reaper },
    { name: "CA rotation", run: caRotation },
    { name: "cluster version", run: clusterVersion },
  ];
}
