// The standby's node keeps generations in `standby/ID/GENERATION/INDEX/_data`. A new one shares files with the last by hard links.
//
//   folders            recorded   the recorded one is whole because
//   OLD, NEW.pending   OLD        rsync replaces a file that has another link, and the changes of large files go to a redo log
//   NEW.pending        NEW        every use first applies the log, again if a crash has interrupted that
//   NEW                NEW        it is renamed once those changes are on the disk
//
// Each generation includes its record, since the managers forget theirs if they return from a disk snapshot.

import { lstatSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { invalid, Semaphore } from "@creel/shared";
import { StandbyCopy } from "@creel/shared/gen/cluster/v1/standby.ts";
import {
  Copy,
  type Offered,
  type StandbyStep,
  type StepResult,
} from "@creel/shared/gen/cluster/v1/volumes.ts";
import { pathExists } from "@creel/shared/local-files";
import { removeTree } from "@creel/shared/remove-tree";
import { diskUsage } from "../changes.ts";
import { applyChanges } from "../copy.ts";
import { permanentError, type StepContext } from "../environment.ts";
import { decodeRawPath, findLarge, selectLargeFiles } from "../large-files.ts";
import { DATA } from "../mirror.ts";
import { outputOf, splitAtNul } from "../programs.ts";
import { rsync } from "../rsync.ts";
import { move } from "../volume.ts";
import { applyLog, type LogFolders, type LoggedFile, writeLog } from "./redo-log.ts";
import { bytesIn, findShrink, type SourceChange } from "./shrink.ts";
import { capacityForCopy, requireSpace, withinSpace } from "./space.ts";

const PENDING = ".pending";
const LOGS = "logs";
const RECORD = "record";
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

/** Writes the next generation, and leaves the last one as it is. Returns each source's size, and which one has shrunk. */
export async function receive(outer: StepContext, step: StandbyStep): Promise<Partial<StepResult>> {
  const { copy, generation, offers } = step;
  const changes: SourceChange[] = [];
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
    rmSync(join(next, RECORD), { force: true });
    if (step.next) writeRecord(next, step.next);
    // a file that the kept generation shares is copied before it is patched
    const needed = { toPatch: 0, toUnshare: 0 };
    for (const [i, offered] of offers.entries()) {
      const folders = foldersOf(next, i);
      const logged = await receiveSource(context, requestOf(step, i), folders, large[i] ?? []);
      for (const { name, neededBytes } of logged) {
        needed.toPatch += neededBytes;
        needed.toUnshare += lstatSync(join(folders.tree, DATA, name)).blocks * 512;
      }
      const growth = logged.reduce((sum, { size, previousSize }) => sum + size - previousSize, 0);
      const before = last ? await bytesIn(context, foldersOf(last, i).tree) : 0;
      const after = (await bytesIn(context, folders.tree)) + growth;
      changes.push({ ...offered, name: copy.sources[i]?.name ?? "", before, after });
    }
    const shrunk = findShrink(changes);
    if (shrunk && !step.next)
      throw permanentError(
        `${shrunk.name} has been emptied, so the previous copy is kept until the managers are upgraded`,
      );
    requireSpace(context, needed.toPatch + (shrunk ? needed.toUnshare : 0));
  };
  try {
    await withinSpace(outer, copy.id, transfer);
  } catch (error) {
    await removeTree(next);
    throw error;
  }
  return {
    numbers: Object.fromEntries(changes.map(({ name, after }) => [name, after])),
    shrink: findShrink(changes),
  };
}

/** The generation is synced to disk afterwards. */
function writeRecord(generation: string, copy: StandbyCopy): void {
  mkdirSync(generation, { recursive: true, mode: 0o700 });
  writeFileSync(join(generation, RECORD), StandbyCopy.encode(copy).finish());
}

/** The records of the complete generations in a copy's folder. A generation without a record is left out. */
function recordsIn(folder: string): StandbyCopy[] {
  return (pathExists(folder) ? readdirSync(folder) : [])
    .filter((name) => !name.endsWith(PENDING) && pathExists(join(folder, name, RECORD)))
    .map((name) => StandbyCopy.decode(readFileSync(join(folder, name, RECORD))));
}

/** All complete copies on this node. */
export function listCopies(context: StepContext): StandbyCopy[] {
  const all = folderOf(context);
  return (pathExists(all) ? readdirSync(all) : []).flatMap((id) =>
    recordsIn(join(all, id)).map((copy) => ({ ...copy, id })),
  );
}

/** Returns the copy's disk usage, and the size of each source's files. Empty if the node does not have the generation. */
export async function measure(context: StepContext, copy: StandbyCopy): Promise<Partial<StepResult>> {
  const folder = await completeGeneration(context, copy);
  if (!pathExists(folder)) return {};
  const sizes: [string, number][] = [];
  for (const [i, { name }] of copy.sources.entries()) {
    const { tree } = foldersOf(folder, i);
    sizes.push([name, pathExists(tree) ? await bytesIn(context, tree) : 0]);
  }
  return { measured: { bytes: await diskUsage(context, folder) }, numbers: Object.fromEntries(sizes) };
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

/** A restore and a refresh may try to complete the same generation concurrently. */
const completions = new Semaphore(1, MAX_QUEUED);

/**
 * Returns the recorded generation's directory. If it is still pending, first deletes or keeps the previous one, and applies its redo log.
 */
export async function completeGeneration(
  context: StepContext,
  { id, generation, keptGeneration, sources }: StandbyCopy,
): Promise<string> {
  const folder = folderOf(context, id, generation);
  const pending = folder + PENDING;
  const apply = async (): Promise<void> => {
    if (!pathExists(pending)) return;
    if (keptGeneration && pathExists(folderOf(context, id, keptGeneration))) {
      mkdirSync(folderOf(context, keptGeneration), { recursive: true, mode: 0o700 });
      move(folderOf(context, id, keptGeneration), folderOf(context, keptGeneration, keptGeneration));
    }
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

/**
 * Removes all but the recorded generation. Returns whether that exists, and the capacity for the next. If the node has another one
 * instead, that stays and is returned. A record without sources removes the whole copy.
 */
export async function prune(context: StepContext, copy: StandbyCopy): Promise<Partial<StepResult>> {
  const folder = folderOf(context, copy.id);
  const ready = copy.generation !== "" && pathExists(await completeGeneration(context, copy));
  const held = ready || copy.sources.length === 0 ? [] : recordsIn(folder);
  const kept = ready ? copy.generation : held[0]?.generation;
  await (kept ? removeAllBut(folder, kept) : removeTree(folder));
  return { ready, held, numbers: { capacity: await capacityForCopy(context, copy.id, folder) } };
}
