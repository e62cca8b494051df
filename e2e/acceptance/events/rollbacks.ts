// Rollbacks of a small stack beside production.
import {
  RollbackStack,
  rollBackPasswordAndVolume,
  rollBackPastCancelled,
  rollBackProtectedSite,
  rollBackSchedule,
} from "../../src/clients/rollbacks.ts";
import { busyboxImage } from "../../src/images/images.ts";
import { everywhere } from "../../src/sites/sites.ts";
import type { World } from "../world.ts";

type Scenario = (stack: RollbackStack, world: World) => Promise<void>;

/** By the name of their event and stack. */
export const ROLLBACKS: Record<string, Scenario> = {
  cancelled: rollBackPastCancelled,
  schedule: rollBackSchedule,
  protection: (stack, { lab }) => rollBackProtectedSite(stack, (url, status) => everywhere(lab, url, status)),
  "password-and-volume": rollBackPasswordAndVolume,
};

export async function rollBackBeside(world: World, name: string, scenario: Scenario): Promise<void> {
  await world.publish([await busyboxImage()]);
  await using stack = new RollbackStack(world.lab, name, world.node());
  await scenario(stack, world);
}
