// A service with the volume `cargo`, for the tests of moves.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { creel } from "../clients/cli.ts";
import { busyboxImage, loadEverywhere } from "../images/images.ts";
import { takeOffline } from "../lab/offline.ts";
import { treeOf } from "../trees/tree.ts";
import { requireStatus, until } from "../wait.ts";

const FILES = 4;
const FILE_BYTES = 8 << 20;
const SCRIPT = "trap 'exit 0' TERM; while :; do sleep 1 & wait; done";

/** Moves the volume to a node, and asserts that all of it has arrived. `meanwhile` runs once the move has begun. */
export type Move = (to: string, meanwhile?: () => Promise<void>) => Promise<void>;

/** Fills the volume on a node and starts the service there. */
export async function startCargo(lab: Lab, home: string): Promise<Move> {
  const dataOn = (node: string) => join(lab.dir, node, "data/volumes/cargo/_data");
  const ok = async (...args: string[]) => {
    const { code, stdout, stderr } = await creel(lab).run(args, { timeout: 400_000 });
    requireStatus(code, 0, stdout + stderr);
    return stdout.trim();
  };
  takeOffline(lab);
  await loadEverywhere(lab, [await busyboxImage()]);
  await lab.rest(home).post("/volumes/create", { Name: "cargo" });
  for (let file = 0; file < FILES; file++)
    writeFileSync(join(dataOn(home), `${file}`), randomBytes(FILE_BYTES));
  const tree = treeOf(dataOn(home));
  await until(
    "the managers know the volume",
    async () => (await ok("volume", "ls", "--cluster", "-q")) === "cargo",
  );
  const options = [
    "--mount",
    "type=volume,source=cargo,target=/data",
    "--health-cmd",
    "true",
    "--health-interval",
    "1s",
  ];
  await ok("service", "create", "-q", "--name", "cargo", ...options, "busybox", "sh", "-c", SCRIPT);
  return async (to, meanwhile) => {
    const id = await ok("volume", "move", "-d", "cargo", to);
    await meanwhile?.();
    assert.match(
      await ok("operation", "wait", id),
      new RegExp(`moved from \\w+ to ${to}; its tasks were stopped for`),
    );
    assert.deepEqual(treeOf(dataOn(to)), tree);
  };
}
