import { AcknowledgedChanges } from "./checks/acknowledged-changes.ts";
import { wrongService } from "./checks/addresses.ts";
import { whyNotConverged } from "./checks/convergence.ts";
import { DataChecker } from "./checks/data-checker.ts";
import { checkJobRuns } from "./checks/job-runs.ts";
import { SlotChecker } from "./checks/slot-checker.ts";
import { StopChecker } from "./checks/stop-checker.ts";
import type { Coverage, Workload } from "./coverage.ts";
import { failOverUnderFaults } from "./failover/run.ts";
import { Faults } from "./faults.ts";
import { deployReleases } from "./releases/run.ts";
import { rewindDisks, snapshotSizeOf } from "./snapshots/run.ts";
import { Users } from "./users.ts";
import { type Size, World } from "./world.ts";

const CHECK_INTERVAL_MS = 1_000;
/** Time allowed for the cluster to converge after the last fault. */
const CONVERGENCE_TIMEOUT_MS = 300_000;

/** The result of a simulation. */
export interface SimulationResult {
  seed: number;
  /** The first failed check; undefined if all have passed. */
  failure: string | undefined;
  trace: string[];
  digest: string;
  events: number;
  entries: number;
  acknowledged: number;
  coverage: Coverage;
}

/** Simulates a cluster: `minutes` of a workload and faults, then a quiet period until it has reached its desired state. */
export async function simulate(
  seed: number,
  minutes: number,
  workload: Workload = "commands",
): Promise<SimulationResult> {
  const world =
    workload === "failover"
      ? new World(seed, { managers: 3, workers: seed % 2 }, 5_000)
      : new World(seed, workload === "snapshots" ? snapshotSizeOf(seed) : sizeOf(seed));
  const fail = (reason: string) => world.fail(reason);
  const onUnhandled = (error: unknown) =>
    world.fail(`unhandled error: ${error instanceof Error ? error.stack : error}`);
  process.on("unhandledRejection", onUnhandled);
  const acknowledged = new AcknowledgedChanges(world.logChecker, fail);
  try {
    if (workload === "releases") await deployReleases(world, minutes);
    else if (workload === "failover") await failOverUnderFaults(world, minutes);
    else if (workload === "snapshots") await rewindDisks(world, minutes);
    else await runCommandsAndFaults(world, minutes, acknowledged, new SlotChecker(world.logChecker, fail));
  } catch (error) {
    onUnhandled(error);
  } finally {
    process.off("unhandledRejection", onUnhandled);
    world.end();
  }
  return {
    seed,
    failure: world.failure,
    trace: world.trace.lines,
    digest: world.trace.digest(),
    events: world.time.events,
    entries: world.logChecker.entryCount,
    acknowledged: acknowledged.count,
    coverage: world.coverage,
  };
}

async function runCommandsAndFaults(
  world: World,
  minutes: number,
  acknowledged: AcknowledgedChanges,
  slots: SlotChecker,
): Promise<void> {
  await world.setUp();
  const users = new Users(world, acknowledged);
  const faults = new Faults(world);
  const data = new DataChecker(world.machines, (reason) => world.fail(reason));
  for (const machine of world.machines)
    machine.engine.onStart = (container) => data.onStart(machine, container);
  new StopChecker(world);
  checkJobRuns(world);
  const check = () => {
    const view = world.view();
    if (view) data.check(view);
    const wrong = wrongService(world);
    if (wrong) world.fail(wrong);
    slots.check(world.machines, world.leader() !== undefined, world.time.now);
    world.time.after(CHECK_INTERVAL_MS, check);
  };
  check();
  users.start();
  faults.start();
  await world.advance(minutes * 60_000);
  world.coverage.record("commands acknowledged under faults", acknowledged.count);
  users.stop();
  faults.stop();
  world.trace.log("CHECK", "no more commands and faults; waiting for the desired state");
  let allActive = false;
  void users.activateAllNodes().then(() => {
    allActive = true;
  });
  let reason: string | undefined = "it was not checked";
  const hasConverged = () => {
    reason = allActive ? whyNotConverged(world) : "not all nodes are active";
    return reason === undefined;
  };
  for (
    let waited = 0;
    waited < CONVERGENCE_TIMEOUT_MS && !hasConverged() && world.failure === undefined;
    waited += CHECK_INTERVAL_MS
  ) {
    faults.reconnectLostNodes();
    await world.advance(CHECK_INTERVAL_MS);
  }
  if (reason !== undefined) world.fail(`not converged after ${CONVERGENCE_TIMEOUT_MS / 1000} s: ${reason}`);
  const view = world.view();
  if (view) acknowledged.compare(view);
}

/** One to five managers, usually three. */
function sizeOf(seed: number): Size {
  const managers = [3, 3, 3, 5, 1, 2, 3, 3, 3, 4][seed % 10]!;
  return { managers, workers: 2 + (seed % 5) };
}
