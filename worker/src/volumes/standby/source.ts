// The node with the data captures it in local mirrors, so that no pause waits for the network.

import { createHash } from "node:crypto";
import { hostname } from "node:os";
import { elapsed } from "@creel/shared";
import type { StandbyCopy } from "@creel/shared/gen/cluster/v1/standby.ts";
import { Captured } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { changesOf } from "../changes.ts";
import { failure, type StepContext } from "../environment.ts";
import { placeNamed } from "../folders.ts";
import { Mirror } from "../mirror.ts";
import type { MirrorKeeper } from "../mirror-keeper.ts";
import type { Offers } from "../offers.ts";
import { whilePaused } from "../pause.ts";
import { changedAfter, FILE_TIME_LAG_MS, flush, runProgram } from "../programs.ts";
import { whileSpare, withinRoom } from "../room.ts";
import type { Place } from "../volume.ts";

/** A backup may work on its own mirrors for hours. */
const PURPOSE = "standby";
const MAX_PAUSE_MS = 60_000;

const placesOf = (context: StepContext, { sources }: StandbyCopy): Promise<Place[]> =>
  Promise.all(sources.map(({ name, createdAt }) => placeNamed(context, name, createdAt)));

/** Offers the standby's node a crash-consistent copy. It pauses nothing, and offers nothing, if that node is up to date. */
export async function capture(
  context: StepContext,
  keeper: MirrorKeeper,
  offers: Offers,
  copy: StandbyCopy,
): Promise<Captured> {
  const places = await placesOf(context, copy);
  const paths = places.map(({ mountpoint }) => mountpoint);
  const began = elapsed(context.clock);
  const fingerprint = await fingerprintOf(context, paths);
  if (fingerprint !== "" && fingerprint === copy.fingerprint) return Captured.fromPartial({ fingerprint });
  const fill = async (inner: StepContext, mirrors: Mirror[]): Promise<number> => {
    for (const mirror of mirrors) await mirror.fill(inner);
    const delay = Math.floor(elapsed(context.clock) - began);
    await whilePaused(inner, places, MAX_PAUSE_MS, async (paused) => {
      for (const mirror of mirrors) await mirror.finish(paused);
    });
    for (const mirror of mirrors) await mirror.keep(true);
    return delay;
  };
  const delay = await keeper.using(
    paths,
    (mirrors) => whileSpare(context, (spare) => withinRoom(spare, (inner) => fill(inner, mirrors))),
    PURPOSE,
  );
  const captured = Captured.fromPartial({ fingerprint, delay, version: await versionOf(context, copy) });
  for (const { name, mountpoint } of places) {
    const { dir } = new Mirror(context, mountpoint, PURPOSE);
    const changes = await changesOf(context, dir, { changedSince: copy.offeredAt, last: true });
    const history = context.places.historyOf(name, copy.offeredAt);
    captured.offers.push({ ...changes, ...history, ...offers.addFolder(dir, copy.nodeId) });
  }
  return captured;
}

/** Stays the same while the mirrors do. Throws if one has been removed for lack of disk space. */
export async function versionOf(context: StepContext, copy: StandbyCopy): Promise<string> {
  const versions = (await placesOf(context, copy)).map(({ mountpoint }) =>
    new Mirror(context, mountpoint, PURPOSE).version(),
  );
  if (versions.includes(undefined))
    throw failure(
      `${hostname()} lacks the disk space for a local copy of the data, with a fifth of the disk to spare`,
    );
  return versions.join();
}

/** A digest of all inodes and their times. Empty if a file has only just changed, since its next change may get the same time. */
async function fingerprintOf(context: StepContext, paths: string[]): Promise<string> {
  const recent = changedAfter(context.clock.now() - FILE_TIME_LAG_MS);
  for (const path of paths) await flush(context, path);
  const hash = createHash("sha256");
  let isBusy = false;
  const onOutput = (text: string): void => {
    isBusy ||= text.includes("!");
    hash.update(text);
  };
  const find = ["find", ...paths, "-printf", "%i %s %C@\\n", ...recent, "-printf", "!", "-quit"];
  const { code } = await runProgram(context, find, { onOutput });
  return code === 0 && !isBusy ? hash.digest("hex") : "";
}
