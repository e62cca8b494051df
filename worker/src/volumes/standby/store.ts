// The standby's node keeps generations in `standby/ID/GENERATION/INDEX/_data`. A new one shares unchanged files with the last by hard links.

import { existsSync, mkdirSync, readdirSync, rmdirSync, statfsSync, statSync } from "node:fs";
import { hostname } from "node:os";
import { dirname, join } from "node:path";
import { invalid } from "@creel/shared";
import type { StandbyCopy } from "@creel/shared/gen/cluster/v1/standby.ts";
import { Copy, type Offered, type StandbyStep } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { Volume } from "@creel/shared/gen/engine/v1/engine.ts";
import { removeTree } from "@creel/shared/remove-tree";
import { isFolder, REPLACED_LABEL } from "@creel/shared/volume-mounts";
import { applyChanges } from "../copy.ts";
import { failure, type StepContext, watched } from "../environment.ts";
import { stageOf } from "../folders.ts";
import { DATA } from "../mirror.ts";
import { flush, outputOf, runProgram } from "../programs.ts";
import { withinRoom } from "../room.ts";
import { rsync } from "../rsync.ts";
import { requireExchangeable, scratchFor } from "../scratch.ts";
import { move } from "../volume.ts";
import { bytesIn, findEmptied, type SourceChange } from "./emptied.ts";

/** So much of the disk stays free for the node's own tasks. */
const RESERVE = { share: 0.1, maxBytes: 10e9 };
const ROOM_CHECK_MS = 200;
/** Without what a mirror notes beside its copy. */
const ONLY_DATA = [`--include=/${DATA}`, "--exclude=/*"];

function folderOf({ dir }: StepContext, ...names: string[]): string {
  if (!names.every((name) => /^\w{1,64}$/.test(name))) throw invalid("the step names no standby copy");
  return join(dir, "standby", ...names);
}

function requireSpace({ dir }: StepContext, bytes = 0): void {
  const { bavail, blocks, bsize } = statfsSync(dir);
  if (bavail * bsize - bytes < Math.min(RESERVE.share * blocks * bsize, RESERVE.maxBytes))
    throw failure(`${hostname()} has too little disk space for it`);
}

/** Writes the next generation. The last one stays whole: rsync replaces a file that has another link, and never writes into it. */
export async function receive(
  outer: StepContext,
  { copy, generation, fromAddr, offers }: StandbyStep,
): Promise<void> {
  const folder = folderOf(outer, copy.id, generation);
  requireSpace(
    outer,
    offers.reduce((sum, { bytes }) => sum + bytes, 0),
  );
  const transfer = async (context: StepContext): Promise<void> => {
    if (copy.generation)
      await outputOf(context, ["cp", "-alT", folderOf(context, copy.id, copy.generation), folder]);
    for (const [i, offered] of offers.entries()) {
      const to = join(folder, String(i));
      mkdirSync(to, { recursive: true, mode: 0o700 });
      const request = Copy.fromPartial({
        volume: copy.sources[i]?.name,
        fromNodeId: copy.sourceNodeId,
        fromAddr,
        offered,
        last: true,
      });
      await applyChanges(context, offered, to, (options) =>
        rsync(context, request, [...ONLY_DATA, ...options], to),
      );
    }
  };
  try {
    await watched(outer, ROOM_CHECK_MS, () => requireSpace(outer), transfer);
    if (copy.generation) await refuseEmptied(outer, copy, folder, offers);
  } catch (error) {
    await removeTree(folder);
    throw error;
  }
}

async function refuseEmptied(
  context: StepContext,
  copy: StandbyCopy,
  next: string,
  offers: Offered[],
): Promise<void> {
  const last = folderOf(context, copy.id, copy.generation);
  const changes: SourceChange[] = [];
  for (const [i, offered] of offers.entries()) {
    const before = await bytesIn(context, join(last, String(i)));
    changes.push({ ...offered, before, after: await bytesIn(context, join(next, String(i))) });
  }
  const name = copy.sources[findEmptied(changes)]?.name;
  if (name !== undefined)
    throw failure(
      `${name} has been emptied, so the previous copy is kept: restore it with creel backup restore ${name} --snapshot standby, or accept the change with creel volume adopt ${name} ${copy.sourceNodeId}`,
    );
}

/** Removes all but the recorded generation, and returns whether that one is there. */
export async function prune(context: StepContext, { id, generation }: StandbyCopy): Promise<boolean> {
  const folder = folderOf(context, id);
  if (!existsSync(folder)) return false;
  for (const name of readdirSync(folder)) if (name !== generation) await removeTree(join(folder, name));
  if (generation === "") rmdirSync(folder);
  return existsSync(join(folder, generation));
}

/** Fills a restore's scratch copy. The standby stays as it is in case the restore fails. */
export async function unpackStandby(context: StepContext, { copy, volume }: StandbyStep): Promise<void> {
  const index = copy.sources.findIndex(({ name }) => name === volume);
  const from = join(folderOf(context, copy.id, copy.generation, String(index)), DATA);
  if (!existsSync(from)) throw failure(`the standby copy of ${volume} is missing on ${hostname()}`);
  await requireExchangeable(context, volume);
  const scratch = await scratchFor(context, volume, { empty: true });
  const to = isFolder(volume) ? join(stageOf(context, volume), DATA) : scratch.mountpoint;
  if (isFolder(volume)) {
    await removeTree(dirname(to));
    mkdirSync(dirname(dirname(to)), { recursive: true });
    mkdirSync(dirname(to), { mode: 0o700 });
  }
  // a folder may be on another file system
  if ((await runProgram(context, ["cp", "-alT", from, to])).code !== 0)
    await withinRoom(
      context,
      (inner) => outputOf(inner, ["cp", "-aT", "--remove-destination", "--reflink=auto", from, to]),
      dirname(to),
    );
  await flush(context, to);
}

/** Turns a copy whose original is gone into ordinary volumes, which only a user removes. */
export async function setAside(
  context: StepContext,
  { id, generation, sources }: StandbyCopy,
): Promise<void> {
  for (const [i, { name: original }] of sources.entries()) {
    const data = join(folderOf(context, id, generation, String(i)), DATA);
    if (!existsSync(data)) continue;
    const name = `${isFolder(original) ? `path${i}` : ""}${original.replace(/[^\w.-]/g, "-").slice(0, 200)}.standby-${id}`;
    const { mountpoint } = await context.engine.volumes.create(
      Volume.fromPartial({ name, labels: { [REPLACED_LABEL]: original } }),
    );
    move(statSync(data).isDirectory() ? data : dirname(data), mountpoint);
  }
  context.describeNode();
}
