import { scheduler } from "../scheduler/mod.ts";
import { allocator } from "./allocator/allocator.ts";
import { awaitedPorts } from "./awaited-ports/awaited-ports.ts";
import { caRotation } from "./ca-rotation/ca-rotation.ts";
import { global } from "./global/global.ts";
import { jobs } from "./jobs/jobs.ts";
import type { NamedLoop } from "./loop.ts";
import { networkKeys } from "./network-keys/network-keys.ts";
import { nodes } from "./nodes/nodes.ts";
import { reaper } from "./reaper/reaper.ts";
import { rebalance } from "./rebalance/rebalance.ts";
import { replicated } from "./replicated/replicated.ts";
import { restart } from "./restart/restart.ts";
import { schedules } from "./schedules/schedules.ts";
import { secretRotation } from "./secret-rotation/secret-rotation.ts";
import { updater } from "./updater/updater.ts";
import { volumeHolds } from "./volume-holds/volume-holds.ts";
import { volumes } from "./volumes/volumes.ts";

export {
  type Loop,
  type LoopContext,
  type LoopResult,
  loopContext,
  type NamedLoop,
  runLoops,
} from "./loop.ts";

/** All loops and the scheduler, with empty caches: each term of leadership starts with a new set. */
export function createLoops(): NamedLoop[] {
  return [
    { name: "nodes", run: nodes() },
    { name: "restart", run: restart },
    { name: "updater", run: updater },
    { name: "rebalance", run: rebalance },
    { name: "replicated", run: replicated() },
    { name: "global", run: global },
    { name: "jobs", run: jobs },
    { name: "schedules", run: schedules() },
    { name: "network keys", run: networkKeys },
    { name: "allocator", run: allocator() },
    { name: "awaited ports", run: awaitedPorts },
    { name: "volumes", run: volumes },
    { name: "volume holds", run: volumeHolds },
    { name: "scheduler", run: scheduler() },
    { name: "secret rotation", run: secretRotation },
    { name: "reaper", run: reaper },
    { name: "CA rotation", run: caRotation },
  ];
}
