// The standby's node keeps generations in `standby/ID/GENERATION/INDEX/_data`. A new one shares files with the last by hard links.
//
//   folders            recorded   the recorded one is whole because
//   OLD, NEW.pending   OLD        rsync replaces a file that has another link, and the changes of large files go to a redo log
//   NEW.pending        NEW        every use first applies the log, again if a crash has interrupted that
//   NEW                NEW        it is renamed once those changes are on the disk

import { mkdirSync, readdirSync, statSync } from "node:fs";
import { hostname } from "node:os";
import { dirname, join } from "node:path";
import { invalid, Semaphore } from "@creel/shared";
import type { StandbyCopy } from "@creel/shared/gen/cluster/v1/standby.ts";
import {
  Copy,
  type Offered,
  type StandbyStep,
  type StepResult,
} from "@creel/shared/gen/cluster/v1/volumes.ts";
import { Volume } from "@creel/shared/gen/engine/v1/engine.ts";
import { pathExists } from "@creel/shared/local-files";
import { removeTree } from "@creel/shared/remove-tree";
import { isFolder, REPLACED_LABEL } from "@creel/shared/volume-mounts";
import { applyChanges } from "../copy.ts";
import { withDiskReserve } from "../disk-space.ts";
import { permanentError, type StepContext } from "../environment.ts";
import { stagingDirOf } from "../folders.ts";
import { decodeRawPath, findLarge, selectLargeFiles } from "../large-files.ts";
import { DATA } from "../mirror.ts";
import { flush, outputOf, runProgram, splitAtNul } from "../programs.ts";
import { rsync } from "../rsync.ts";
import { requireExchangeable, scratchFor } from "../scratch.ts";
import { move } from "../volume.ts";
import { bytesIn, findEmptied, type SourceChange } from "./emptied.ts";
import { applyLog, type LogFolders, type LoggedFile, writeLog } from "./redo-log.ts";
import { capacityForCopy, requireSpace, withinSpace } from "./space.ts";

const PENDING = ".pending";
const LOGS = "logs";
const MAX_QUEUED = 100;
/** rsync filters that exclude a mirror's metadata files. */
const ONLY_DATA = [`--include=/${DATA}`, "--exclude=/*"];

function folderOf({ dir }: StepContext, ...names: string[]): string {
  if (!names.every((name) => /^\w{1,64}$/.test(name))) throw invalid("the step names no standby copy");
  return join(dir, "standby", ...names);
}

function foldersOf(generation: string, index: number): LogFolders {
  return { tree: join(generation, String(index)), log: join(generation, LOGS, String(index)) };
}

/** Writes the next generation, and leaves the last one as it is. */
export async function receive(outer: StepContext, step: StandbyStep): Promise<void> {
  const { copy, generation, offers } = step;
  const next = folderOf(outer, copy.id, generation) + PENDING;
  const last = copy.generation ? await completeGeneration(outer, copy) : undefined;
  const transfer = async (context: StepContext): Promise<void> => {
    requireSpace(
      context,
      offers.reduce((sum, { bytes }) => sum + bytes, 0),
    );
    // must precede `cp -al`, because hard-linked files are not patched
    const large: string[][] = [];
    for (const [i, offered] of offers.entries())
      large.push(last ? await findPatchable(context, foldersOf(last, i).tree, offered) : []);
    if (last) await outputOf(context, ["cp", "-alT", last, next]);
    const changes: SourceChange[] = [];
    let neededBytes = 0;
    for (const [i, offered] of offers.entries()) {
      const folders = foldersOf(next, i);
      const logged = await receiveSource(context, requestOf(step, i), folders, large[i] ?? []);
      if (!last) continue;
      neededBytes += logged.reduce((sum, file) => sum + file.neededBytes, 0);
      const growth = logged.reduce((sum, { size, previousSize }) => sum + size - previousSize, 0);
      const before = await bytesIn(context, foldersOf(last, i).tree);
      changes.push({ ...offered, before, after: (await bytesIn(context, folders.tree)) + growth });
    }
    rejectIfEmptied(copy, changes);
    requireSpace(context, neededBytes);
  };
  try {
    await withinSpace(outer, copy.id, transfer);
  } catch (error) {
    await removeTree(next);
    throw error;
  }
}

function requestOf({ copy, fromAddr, offers }: StandbyStep, index: number): Copy {
  const volume = copy.sources[index]?.name;
  return Copy.fromPartial({
    volume,
    fromNodeId: copy.sourceNodeId,
    fromAddr,
    offered: offers[index],
    last: true,
  });
}

/** The paths in `Offered.changed`, as Latin-1 byte strings. */
const entriesOf = ({ changed }: Offered): string[] => splitAtNul(changed);
const entryFor = (name: string): string => `./${join(DATA, name)}`;

/** The large files of a tree that have changed. An older source serves no blocks. */
async function findPatchable(context: StepContext, tree: string, offered: Offered): Promise<string[]> {
  if (offered.blockTicket === undefined) return [];
  const changed = new Set(entriesOf(offered));
  const files = await findLarge(context, join(tree, DATA));
  return selectLargeFiles(files.filter(({ path }) => offered.allChanged || changed.has(entryFor(path)))).map(
    decodeRawPath,
  );
}

/** Writes the large files' changes to the redo log, copies the rest with rsync, and syncs both to disk. */
async function receiveSource(
  context: StepContext,
  request: Copy,
  folders: LogFolders,
  large: string[],
): Promise<LoggedFile[]> {
  mkdirSync(folders.tree, { recursive: true, mode: 0o700 });
  const logged = await writeLog(context, request, folders, large);
  const done = new Set(logged.map(({ name }) => entryFor(name)));
  const rest = entriesOf(request.offered).filter(
    (entry) => entry.startsWith(entryFor("")) && !done.has(decodeRawPath(entry)),
  );
  const changed = Buffer.from(rest.map((entry) => `${entry}\0`).join(""), "latin1");
  const filters = [...logged.map(({ name }) => `--exclude=/${join(DATA, name)}`), ...ONLY_DATA];
  await applyChanges(context, { ...request.offered, changed }, folders.tree, (options) =>
    rsync(context, request, [...filters, ...options], folders.tree),
  );
  return logged;
}

function rejectIfEmptied(copy: StandbyCopy, changes: SourceChange[]): void {
  const name = copy.sources[findEmptied(changes)]?.name;
  if (name !== undefined)
    throw permanentError(
      `${name} has been emptied, so the previous copy is kept: restore it with creel backup restore ${name} --snapshot standby, or accept the change with creel volume adopt ${name} ${copy.sourceNodeId}`,
    );
}

/** A restore and a refresh may try to complete the same generation concurrently. */
const completions = new Semaphore(1, MAX_QUEUED);

/**
 * Returns the recorded generation's directory. If it is still pending, first applies its redo log and deletes the previous one.
 */
async function completeGeneration(
  context: StepContext,
  { id, generation, sources }: StandbyCopy,
): Promise<string> {
  const folder = folderOf(context, id, generation);
  const pending = folder + PENDING;
  const apply = async (): Promise<void> => {
    if (!pathExists(pending)) return;
    await removeAllBut(dirname(folder), generation + PENDING);
    for (const [i, { name }] of sources.entries()) await applyLog(context, name, foldersOf(pending, i));
    move(pending, folder);
  };
  if (pathExists(pending)) await completions.run(apply, context.signal);
  await removeTree(join(folder, LOGS));
  return folder;
}

async function removeAllBut(folder: string, kept: string): Promise<void> {
  for (const name of readdirSync(folder)) if (name !== kept) await removeTree(join(folder, name));
}

/** Removes all but the recorded generation. Returns whether that exists, and the capacity for the next. */
export async function prune(context: StepContext, copy: StandbyCopy): Promise<Partial<StepResult>> {
  const folder = folderOf(context, copy.id);
  const ready = copy.generation !== "" && pathExists(await completeGeneration(context, copy));
  await (ready ? removeAllBut(folder, copy.generation) : removeTree(folder));
  return { ready, numbers: { capacity: await capacityForCopy(context, copy.id, folder) } };
}

/** Fills a restore's scratch copy. The standby stays as it is in case the restore fails. */
export async function unpackStandby(context: StepContext, { copy, volume }: StandbyStep): Promise<void> {
  const index = copy.sources.findIndex(({ name }) => name === volume);
  const from = join(await completeGeneration(context, copy), String(index), DATA);
  if (!pathExists(from)) throw permanentError(`the standby copy of ${volume} is missing on ${hostname()}`);
  await requireExchangeable(context, volume);
  const scratch = await scratchFor(context, volume, { empty: true });
  const to = isFolder(volume) ? join(stagingDirOf(context, volume), DATA) : scratch.mountpoint;
  if (isFolder(volume)) {
    await removeTree(dirname(to));
    mkdirSync(dirname(dirname(to)), { recursive: true });
    mkdirSync(dirname(to), { mode: 0o700 });
  }
  // hard links fail if a host directory is on another file system
  if ((await runProgram(context, ["cp", "-alT", from, to])).code !== 0)
    await withDiskReserve(
      context,
      (inner) => outputOf(inner, ["cp", "-aT", "--remove-destination", "--reflink=auto", from, to]),
      dirname(to),
    );
  await flush(context, to);
}

/** Turns a copy whose original is gone into ordinary volumes, which only a user removes. */
export async function setAside(context: StepContext, copy: StandbyCopy): Promise<void> {
  const { id, sources } = copy;
  const folder = await completeGeneration(context, copy);
  for (const [i, { name: original }] of sources.entries()) {
    const data = join(folder, String(i), DATA);
    if (!pathExists(data)) continue;
    const name = `${isFolder(original) ? `path${i}` : ""}${original.replace(/[^\w.-]/g, "-").slice(0, 200)}.standby-${id}`;
    const { mountpoint } = await context.engine.volumes.create(
      Volume.fromPartial({ name, labels: { [REPLACED_LABEL]: original } }),
    );
    move(statSync(data).isDirectory() ? data : dirname(data), mountpoint);
  }
  context.describeNode();
}
