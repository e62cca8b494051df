// Finds what has changed in a folder between two passes of a copy. Size and mtime miss some changes, so files count by their
// ctime. The rename of a folder changes nothing of the files inside, so folders count by their inodes.
import { hash } from "node:crypto";
import { mkdir, readFile, stat, writeFile } from "node:fs/promises";
import { hostname } from "node:os";
import { dirname, join } from "node:path";
import { Offered } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { permanentError, type StepContext } from "./environment.ts";
import type { SizedFile } from "./large-files.ts";
import { OWN_ENTRIES } from "./mount-points.ts";
import {
  changedAfter,
  FILE_TIME_LAG_MS,
  flush,
  isScanComplete,
  lastLines,
  runProgram,
  splitAtNul,
} from "./programs.ts";

/** A `find -printf` format that identifies an entry, and changes whenever the entry does. */
const IDENTITY = "%D %i %s %C@ %T@\\n";

type Context = Pick<StepContext, "clock" | "signal">;

/** Each folder's inode, by its path. */
export type Folders = Map<string, string>;

/** The result of a scan. Paths are relative, and hold raw bytes as Latin-1. Parents come before their content. */
export interface Changes {
  folders: Folders;
  /** The folders whose entries have changed. */
  touched: string[];
  /** The changed non-directories. The size is 0 except for regular files without hard links. */
  files: SizedFile[];
}

/** A pass of a copy to another folder or node. */
export interface CopyPass {
  /** The `at` of the last pass that has arrived; 0: this is the first. */
  changedSince: number;
  last: boolean;
  /** Default: now. */
  at?: number;
  /** How much further back files count as changed. */
  marginMs?: number;
  /** Tells apart copies of one source that are made at the same time. */
  purpose?: string;
  /** For a mirror, in which no folder is ever renamed. */
  isMirror?: boolean;
}

/** Scans for changes after `since`. `lists` names files that receive the {@link IDENTITY} of all entries, and of unchanged ones. */
export async function scan(
  context: Context,
  root: string,
  since: number | undefined,
  lists: { all?: string; unchanged?: string } = {},
): Promise<Changes> {
  const changed = since === undefined ? ["-false"] : changedAfter(since);
  const listing = (file: string | undefined) => (file ? ["-fprintf", file, IDENTITY] : ["-true"]);
  const expression = [
    ...OWN_ENTRIES.flatMap((name) => ["-path", `./${name}`, "-prune", "-o"]),
    ...["(", ...listing(lists.all), ",", "-type", "d", "-printf", "D %i %P\\0", ","],
    ...[...changed, "-printf", "%y %s,%n %P\\0", "-o", ...listing(lists.unchanged), ")"],
  ];
  const changes: Changes = { folders: new Map(), touched: [], files: [] };
  for (const line of await find(context, root, expression)) {
    const end = line.indexOf(" ", 2);
    const [type, facts, path] = [line[0], line.slice(2, end), line.slice(end + 1)];
    const isPlain = type === "f" && facts.endsWith(",1");
    if (type === "D") changes.folders.set(path, facts);
    else if (type === "d") changes.touched.push(path);
    else changes.files.push({ path, bytes: isPlain ? Number.parseInt(facts, 10) : 0 });
  }
  return changes;
}

/** The folders that are new at their paths. All their files count as changed. */
export function movedFolders(now: Folders, before: Folders): string[] {
  return [...now].flatMap(([path, inode]) => (before.get(path) === inode ? [] : path));
}

/** Without the earlier inodes: a rename touches the folder and its new parent, and moves all below it. */
function possiblyMovedFolders({ folders, touched }: Changes, isRootsParentTouched: boolean): string[] {
  const [isTouched, moved] = [new Set(touched), new Set<string>()];
  for (const path of folders.keys()) {
    const parent = path.slice(0, Math.max(0, path.lastIndexOf("/")));
    const isParentTouched = path === "" ? isRootsParentTouched : isTouched.has(parent);
    if (moved.has(parent) || (isParentTouched && isTouched.has(path))) moved.add(path);
  }
  return [...moved];
}

/** Returns the total size for the first pass. For later ones it lists the changed files, and the moved folders with a final slash. */
export async function changesOf(context: StepContext, path: string, pass: CopyPass): Promise<Offered> {
  const { changedSince, last, at = context.clock.now(), marginMs = 0, isMirror } = pass;
  if (!last) await flush(context, path);
  const since = changedSince === 0 ? undefined : changedSince - marginMs - FILE_TIME_LAG_MS;
  // after a failed scan, the receiver compares the content of all files
  const changes = await scan(context, path, since).catch(() => context.signal.throwIfAborted());
  const before =
    changes &&
    (isMirror ? changes.folders : await trackFolders(context, path, { ...pass, at }, changes.folders));
  if (since === undefined) return Offered.fromPartial({ at, bytes: await diskUsage(context, path) });
  if (!changes) return Offered.fromPartial({ at, allChanged: true });
  const moved = before
    ? movedFolders(changes.folders, before)
    : possiblyMovedFolders(changes, (await stat(dirname(path))).ctimeMs > since);
  const names = [...changes.files.map((file) => file.path), ...moved.map((each) => each && `${each}/`)];
  return Offered.fromPartial({
    at,
    changed: Buffer.from(names.map((name) => `./${name}\0`).join(""), "latin1"),
  });
}

/**
 * Records a source's folders as of this pass, and returns those as of `changedSince`. The record is in the run directory, since
 * the disk may be read-only, and so lasts until creeld restarts.
 */
export async function trackFolders(
  { runDir }: Pick<StepContext, "runDir">,
  source: string,
  { changedSince, at, purpose = "" }: Pick<CopyPass, "changedSince" | "purpose"> & { at: number },
  folders: Folders,
): Promise<Folders | undefined> {
  const file = join(runDir, "folders", hash("sha256", purpose + source));
  // without a record, more folders count as moved
  const before = await readFile(file, "utf8")
    .then((text): [string, string][] | undefined => JSON.parse(text)[changedSince])
    .catch(() => undefined);
  // likewise; the earlier record stays, because this pass may never arrive
  await mkdir(dirname(file), { recursive: true, mode: 0o700 })
    .then(() => writeFile(file, JSON.stringify({ [at]: [...folders], [changedSince]: before })))
    .catch(() => {});
  return before && new Map(before);
}

/** Runs find, and returns its NUL-separated output as Latin-1. Tolerates files that vanish meanwhile. */
export async function find(context: Context, root: string, expression: string[]): Promise<string[]> {
  const { code, output, errors } = await runProgram(context, ["find", ".", ...expression], { cwd: root });
  if (!isScanComplete({ code, output, errors }))
    throw permanentError(`find failed on ${hostname()}: ${lastLines(errors) || `exit ${code}`}`);
  if (!output) throw permanentError(`${root} has too many folders and changed files`);
  return splitAtNul(output);
}

/** In bytes. du fails if a file vanishes, and still prints the sum. */
export async function diskUsage(context: StepContext, path: string): Promise<number> {
  return Number.parseInt(String((await runProgram(context, ["du", "-sB1", path])).output), 10) || 0;
}
