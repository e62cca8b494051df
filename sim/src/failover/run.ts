import { Faults } from "../faults.ts";
import type { World } from "../world.ts";
import { Databases } from "./databases.ts";

/** For the longest lease to expire, and for the restarts after that. */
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
    const victim = databases.writerOf(world.pick(["db", "files"])) ?? world.pick(world.machines);
    // many end around the moment of the failover
    const ms = world.randomInt(35_000, world.pick([60_000, 100_000]));
    faults.strike(victim, ms);
    await world.advance(ms + world.randomInt(0, 30_000));
  }
  faults.stop();
  await databases.awaitProtection(RECOVERY_MS);
}
