import { volumeHolds } from "./backups/volume-holds.ts";
import { schedules } from "./jobs/schedules.ts";
import { allocator } from "./loops/allocator/allocator.ts";
import { awaitedPorts } from "./loops/awaited-ports/awaited-ports.ts";
import { caRotation } from "./loops/ca-rotation/ca-rotation.ts";
import { global } from "./loops/global/global.ts";
import { jobs } from "./loops/jobs/jobs.ts";
import type { NamedLoop } from "./loops/loop.ts";
import { networkKeys } from "./loops/network-keys/network-keys.ts";
import { nodes } from "./loops/nodes/nodes.ts";
import { owners } from "./loops/owners/owners.ts";
import { reaper } from "./loops/reaper/reaper.ts";
import { rebalance } from "./loops/rebalance/rebalance.ts";
import { replicated } from "./loops/replicated/replicated.ts";
import { restart } from "./loops/restart/restart.ts";
import { returns } from "./loops/returns/returns.ts";
import { spread } from "./loops/spread/spread.ts";
import { updater } from "./loops/updater/updater.ts";
import { volumes } from "./loops/volumes/volumes.ts";
import { scheduler } from "./scheduler/mod.ts";
import { secretRotation } from "./secret-rotation.ts";
import { cleanup } from "./stacks/deployments/cleanup.ts";
import { deployments } from "./stacks/deployments/loop.ts";
import { stackRecords } from "./stacks/records.ts";

/**
 * All loops and the scheduler, with empty caches: each term of leadership starts with a new set. Deployments come first, so that in a
 * round they change a service before the others can.
 */
export function allLoops({ planning = false } = {}): NamedLoop[] {
  return [
    { name: "deployments", run: deployments(planning) },
    ...(planning ? [] : [{ name: "deployment history", run: cleanup() }]),
    { name: "nodes", run: nodes() },
    { name: "returns", run: returns },
    { name: "restart", run: restart },
    { name: "updater", run: updater },
    { name: "rebalance", run: rebalance },
    ...(planning ? [] : [{ name: "spread", run: spread() }]),
    { name: "replicated", run: replicated() },
    { name: "global", run: global },
    { name: "jobs", run: jobs },
    { name: "schedules", run: schedules() },
    { name: "network keys", run: networkKeys },
    { name: "allocator", run: allocator() },
    { name: "awaited ports", run: awaitedPorts },
    { name: "volumes", run: volumes },
    ...(planning ? [] : [{ name: "owners", run: owners() }]),
    { name: "stack records", run: stackRecords },
    { name: "volume holds", run: volumeHolds },
    { name: "scheduler", run: scheduler() },
    { name: "secret rotation", run: secretRotation },
    { name: "reaper", run: reaper },
    { name: "CA rotation", run: caRotation },
  ];
}
