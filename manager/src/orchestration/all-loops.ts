import { FEATURES } from "../all-features.ts";
import { allocator } from "./loops/allocator/allocator.ts";
import { awaitedPorts } from "./loops/awaited-ports/awaited-ports.ts";
import { caRotation } from "./loops/ca-rotation/ca-rotation.ts";
import { global } from "./loops/global/global.ts";
import { containerSource } from "./loops/identity/containers.ts";
import { hostNames } from "./loops/identity/host-names.ts";
import { jobs } from "./loops/jobs/jobs.ts";
import type { NamedLoop } from "./loops/loop.ts";
import { networkKeys } from "./loops/network-keys/network-keys.ts";
import { nodes } from "./loops/nodes/nodes.ts";
import { readiness } from "./loops/readiness/readiness.ts";
import { reaper } from "./loops/reaper/reaper.ts";
import { rebalance } from "./loops/rebalance/rebalance.ts";
import { replicated } from "./loops/replicated/replicated.ts";
import { restart } from "./loops/restart/restart.ts";
import { returns } from "./loops/returns/returns.ts";
import { spread } from "./loops/spread/spread.ts";
import { updater } from "./loops/updater/updater.ts";
import { scheduler } from "./scheduler/mod.ts";
import { secretRotation } from "./secret-rotation.ts";

/** All loops and the scheduler, with empty caches: each term of leadership starts with a new set. */
export function allLoops({ isDryRun = false } = {}): NamedLoop[] {
  const options = { isDryRun, checks: FEATURES };
  return [
    ...FEATURES.flatMap((feature) => feature.firstLoops?.(options) ?? []),
    { name: "nodes", run: nodes() },
    { name: "returns", run: returns },
    { name: "restart", run: restart },
    { name: "readiness", run: readiness() },
    { name: "updater", run: updater },
    { name: "rebalance", run: rebalance },
    ...(isDryRun ? [] : [{ name: "spread", run: spread() }]),
    { name: "replicated", run: replicated() },
    { name: "global", run: global },
    { name: "jobs", run: jobs },
    ...FEATURES.flatMap((feature) => feature.loops?.(options) ?? []),
    { name: "host names", run: hostNames },
    { name: "network keys", run: networkKeys },
    { name: "allocator", run: allocator() },
    { name: "awaited ports", run: awaitedPorts },
    { name: "scheduler", run: scheduler(containerSource) },
    { name: "secret rotation", run: secretRotation },
    { name: "reaper", run: reaper },
    { name: "CA rotation", run: caRotation },
  ];
}
