import { messageOf } from "@creel/shared";
import { Faults } from "../faults.ts";
import type { World } from "../world.ts";
import { Databases } from "./databases.ts";

/** Time for the longest lease to expire, and for the restarts after that. */
const RECOVERY_MS = 900_000;

/** Runs services with automatic failover for `minutes` under faults that outlast a lease. Then they have to be protected again. */
export async function failOverUnderFaults(world: World, minutes: number): Promise<void> {
  const databases = new Databases(world);
  await world.setUp();
  await databases.create("24h");
  const faults = new Faults(world);
  faults.maxPauseMs = 40_000;
  faults.start();

  const end = world.time.now + minutes * 60_000;
  while (world.time.now < end && world.failure === undefined) {
    const service = world.pick(["db", "files"]);
    const victim = databases.writerOf(service) ?? world.pick(world.machines);
    // many faults end at about the time of the failover
    const ms = world.randomInt(35_000, world.pick([60_000, 100_000]));
    const event = world.pick(["strike", "strike", "strike", "disk", "promotion", "shutdown", "program"]);
    if (event === "disk") faults.failDisk(victim, ms);
    if (event === "shutdown") faults.shutDown(victim, ms);
    if (event === "program") {
      // the next fault hits a node whose leases only the lease renewer keeps alive
      const aloneMs = world.randomInt(0, 60_000);
      faults.failProgram(victim, aloneMs + ms);
      await world.advance(aloneMs);
    }
    if (event === "promotion") promote(world, service);
    if (event === "strike" || world.chance(0.4)) {
      await world.advance(world.randomInt(0, 12_000));
      faults.strike(victim, ms);
    }
    await world.advance(ms + world.randomInt(0, 30_000));
  }
  faults.stop();
  await databases.awaitProtection(RECOVERY_MS);
}

/** Promotes without `--accept-loss`, which would rely on the operator to ensure that a node without a lease is off. */
function promote(world: World, service: string): void {
  world.trace.log("FAULT", `the operator promotes ${service}`);
  world
    .leader()
    ?.features.failover.promote(service, false)
    .catch((error: unknown) => world.trace.log("FAULT", `refused: ${messageOf(error)}`));
}
