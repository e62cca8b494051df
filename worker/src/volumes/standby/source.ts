// The source side of a standby copy. Data is captured in local mirrors first, so that paused tasks never wait for the network.

import { createHash } from "node:crypto";
import { statSync } from "node:fs";
import { hostname } from "node:os";
import { elapsed } from "@creel/shared";
import type { StandbyCopy } from "@creel/shared/gen/cluster/v1/standby.ts";
import { Captured, Offered, type StandbyStep } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { planSnapshots, removeSnapshots, takeSnapshots } from "../btrfs.ts";
import { changesOf, diskUsage } from "../changes.ts";
import { abortOnLowDisk, withDiskReserve } from "../disk-space.ts";
import { permanentError, type StepContext } from "../environment.ts";
import { resolveDataPlace } from "../folders.ts";
import { DATA, Mirror, STANDBY } from "../mirror.ts";
import type { MirrorKeeper } from "../mirror-keeper.ts";
import type { VolumeOffers } from "../offers.ts";
import { whilePaused } from "../pause.ts";
import { changedAfter, FILE_TIME_LAG_MS, flush, runProgram, splitAtNul } from "../programs.ts";
import { isActive, type Place, usersOf } from "../volume.ts";

const MAX_PAUSE_MS = 60_000;
const REMEDY = "put the data on XFS or btrfs, or for PostgreSQL use creel.backup.continuous instead";
/**
 * Extra look-back for changes: a generation is offered after its pause, and a write to a mapped file may keep an older
 * timestamp.
 */
const LAST_COPY_MARGIN_MS = 10 * 60_000;

const pathsOf = (places: Place[]): string[] => places.map(({ mountpoint }) => mountpoint);
const placesOf = (context: StepContext, { sources }: StandbyCopy): Promise<Place[]> =>
  Promise.all(sources.map(({ name, createdAt }) => resolveDataPlace(context, name, createdAt)));

/** Offers the standby's node a crash-consistent copy. It pauses nothing, and offers nothing, if that node is up to date. */
export async function capture(
  context: StepContext,
  keeper: MirrorKeeper,
  offers: VolumeOffers,
  { copy, capacity: standbyCapacity }: StandbyStep,
): Promise<Captured> {
  const places = await placesOf(context, copy);
  const paths = pathsOf(places);
  const startedAt = elapsed(context.clock);
  const recent = changedAfter(context.clock.now() - FILE_TIME_LAG_MS);
  for (const path of paths) await flush(context, path);
  const fingerprint = await fingerprintOf(context, paths, recent);
  if (fingerprint !== "" && fingerprint === copy.fingerprint) return Captured.fromPartial({ fingerprint });
  const fill = async (inner: StepContext, mirrors: Mirror[]): Promise<Partial<Captured>> => {
    for (const mirror of mirrors) await mirror.fill(inner);
    await requireSpace(inner, mirrors, standbyCapacity);
    const delay = Math.floor(elapsed(context.clock) - startedAt);
    const pausedFor = Math.max(0, Math.round(await finish(inner, places, mirrors)));
    for (const mirror of mirrors) await mirror.keep(true);
    return { delay, pausedFor };
  };
  const times = await keeper.using(
    paths,
    (mirrors) => abortOnLowDisk(context, (spare) => withDiskReserve(spare, (inner) => fill(inner, mirrors))),
    STANDBY,
  );
  const captured = Captured.fromPartial({ ...times, fingerprint, version: await versionOf(context, copy) });
  const at = context.clock.now();
  for (const { name, mountpoint } of places) {
    const mirror = new Mirror(context, mountpoint, STANDBY);
    const changes = await mirror.changes(context, copy.offeredAt, at);
    const startedEmpty = context.places.wasStartedEmpty(name, copy.offeredAt);
    captured.offers.push({ ...changes, startedEmpty, ...offers.addMirror(mirror, copy.nodeId) });
  }
  return captured;
}

/** Throws unless both nodes have space for the filled mirrors. An older standby or leader does not send its capacity. */
async function requireSpace(
  context: StepContext,
  mirrors: Mirror[],
  standbyCapacity: number | undefined,
): Promise<void> {
  for (const mirror of mirrors) mirror.requireSpace();
  if (standbyCapacity === undefined) return;
  let bytes = 0;
  for (const { path } of mirrors) bytes += await diskUsage(context, path);
  if (bytes < standbyCapacity) return;
  // retain the mirrors, or each attempt would copy everything again
  for (const mirror of mirrors) await mirror.keep(true);
  throw permanentError("the standby node has too little disk space for it");
}

/**
 * Finishes all mirrors at one point in time, and returns the pause in milliseconds. On btrfs the pause covers only a snapshot.
 */
async function finish(context: StepContext, places: Place[], mirrors: Mirror[]): Promise<number> {
  // a separate directory from the snapshots of backups
  const dir = context.tempDir;
  const plan = await planSnapshots({ ...context, dir }, pathsOf(places));
  let snapshots: string[] | undefined;
  const duringPause = async (paused: StepContext): Promise<void> => {
    if (plan && (await takeSnapshots({ ...paused, dir }, plan))) snapshots = plan.paths;
    else for (const mirror of mirrors) await mirror.finish(paused);
  };
  try {
    const { pausedFor } = await whilePaused(context, places, MAX_PAUSE_MS, duringPause, REMEDY);
    if (snapshots) for (const [i, mirror] of mirrors.entries()) await mirror.finish(context, snapshots[i]);
    return pausedFor;
  } finally {
    await removeSnapshots({ ...context, dir });
  }
}

/** Offers the data of stopped writers without a mirror, since their disk may be full or read-only. */
export async function captureLast(
  context: StepContext,
  offers: VolumeOffers,
  copy: StandbyCopy,
): Promise<Captured> {
  const captured = Captured.fromPartial({ version: await versionOfLast(context, copy) });
  const at = context.clock.now();
  for (const { name, mountpoint } of await placesOf(context, copy)) {
    const changes = await changesAsMirror(context, mountpoint, copy.offeredAt, at);
    const startedEmpty = context.places.wasStartedEmpty(name, copy.offeredAt);
    captured.offers.push({ ...changes, startedEmpty, ...offers.addAsMirror(mountpoint, copy.nodeId) });
  }
  return captured;
}

/** The changes of a source, with the paths that they would have in its mirror. */
async function changesAsMirror(
  context: StepContext,
  path: string,
  changedSince: number,
  at: number,
): Promise<Offered> {
  if (changedSince !== 0 && !statSync(path).isDirectory())
    return Offered.fromPartial({ at, allChanged: true });
  const pass = { changedSince, at, last: true, marginMs: LAST_COPY_MARGIN_MS, purpose: STANDBY };
  const changes = await changesOf(context, path, pass);
  const list = splitAtNul(changes.changed).map((name) => `./${DATA}/${name.slice("./".length)}\0`);
  return { ...changes, changed: Buffer.from(list.join(""), "latin1") };
}

/** A version string that changes whenever the data does. Throws if a container can still write to it. */
export async function versionOfLast(context: StepContext, copy: StandbyCopy): Promise<string> {
  const places = await placesOf(context, copy);
  for (const place of places) {
    const writer = (await usersOf(context, place, true)).find(isActive);
    if (writer)
      throw permanentError(`container ${writer.name} on ${hostname()} can still write to ${place.name}`);
  }
  const fingerprint = await fingerprintOf(context, pathsOf(places), ["-false"]);
  if (fingerprint === "") throw permanentError(`the data cannot be read on ${hostname()}`);
  return fingerprint;
}

/** A version string that changes whenever the mirrors do. Throws if one was evicted for lack of disk space. */
export async function versionOf(context: StepContext, copy: StandbyCopy): Promise<string> {
  const versions = (await placesOf(context, copy)).map(({ mountpoint }) =>
    new Mirror(context, mountpoint, STANDBY).version(),
  );
  if (versions.includes(undefined))
    throw permanentError(`${hostname()} has removed its local copy of the data for lack of disk space`);
  return versions.join();
}

/** A digest of all inodes and their times. Empty if a file passes find's test `recent`, since its next change may get the same time. */
async function fingerprintOf(context: StepContext, paths: string[], recent: string[]): Promise<string> {
  const hash = createHash("sha256");
  let isBusy = false;
  const onOutput = (text: string): void => {
    isBusy ||= text.includes("!");
    hash.update(text);
  };
  // the lineage changes the ctime of a source's own directory
  const roots = paths.flatMap((path) => [
    "-type",
    "d",
    "-samefile",
    path,
    "-printf",
    "%i %m %U %G %T@\\n",
    "-o",
  ]);
  const find = ["find", ...paths, ...roots, "-printf", "%i %s %C@\\n", ...recent, "-printf", "!", "-quit"];
  const { code } = await runProgram(context, find, { onOutput });
  return code === 0 && !isBusy ? hash.digest("hex") : "";
}
