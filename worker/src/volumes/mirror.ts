// A copy of a volume on the node's own disk. It is filled while the tasks run, so that a pause only has to copy what has changed
// since, and never waits for the repository.

import { createHash } from "node:crypto";
import { lstatSync, mkdirSync, readFileSync, statSync } from "node:fs";
import { readFile, rename, rm, writeFile } from "node:fs/promises";
import { hostname } from "node:os";
import { dirname, join } from "node:path";
import { CreelError } from "@creel/shared";
import type { Offered } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { pathExists } from "@creel/shared/local-files";
import { assertNoMounts, removeTree } from "@creel/shared/remove-tree";
import { type Changes, changesOf, type Folders, find, movedFolders, scan, trackFolders } from "./changes.ts";
import { freeShare } from "./disk-space.ts";
import { permanentError, type StepContext } from "./environment.ts";
import { cloneLarge, copyLarge, decodeRawPath, selectLargeFiles } from "./large-files.ts";
import { OWN_ENTRIES } from "./mount-points.ts";
import { LARGE_BYTES } from "./patch.ts";
import { FILE_TIME_LAG_MS, flush, lastLines, outputOf, runProgram } from "./programs.ts";
import { EXACT_COPY, isPartial, VANISHED, withAclRetry } from "./rsync.ts";

/** The name of the stored folder in every snapshot of files. */
export const DATA = "_data";

/** The `purpose` of mirrors for standby copies. They are separate because a backup may occupy its mirror for hours. */
export const STANDBY = "standby";
/** Free disk share needed to create and retain a standby's mirror. Lower than for a backup, which can work without one. */
export const FREE_FOR_STANDBY = 0.1;

const RSYNC = ["rsync", ...EXACT_COPY, "--whole-file", ...OWN_ENTRIES.map((name) => `--exclude=/${name}`)];
/** Passes repeat until one pass, or its copy phase, is this short, or until they stop getting much shorter. */
const SHORT_MS = { pass: 1_500, copying: 500 };
const MAX_PASSES = 5;
/** The share of the disk that has to stay free to make a backup's mirror. */
const FREE_TO_MAKE = 0.12;
/** A mirror that needs at most this share of the free space is created even on a fuller disk. */
const SMALL_SHARE = 0.25;

type Context = Pick<StepContext, "dir" | "tempDir" | "clock" | "signal">;

/** How far a mirror is up to date. Paths are relative, and hold raw bytes as Latin-1. */
interface Progress {
  /** The mirror contains all changes before this time. */
  since: number;
  folders: Folders;
}

/** The mirror of one folder or file. */
export class Mirror {
  /** The path of the copied data. */
  readonly path: string;
  /** The directory that contains the copy and its metadata. */
  readonly dir: string;
  readonly #source: string;
  readonly #purpose: string;
  /** A backup can wait for an idle CPU. Other copies have a deadline, even on a busy node. */
  readonly #lowPriority: boolean;
  #progress: Progress | undefined;
  /** The path that the current pass reads: the source, or a snapshot of it. */
  #from: string;
  /** The folders with large files that get their owners and modes in the last pass. */
  #unfinished = new Set<string>();

  /** A source has one mirror for each `purpose`. */
  constructor({ dir }: Pick<Context, "dir">, source: string, purpose = "") {
    this.#source = source;
    this.#from = source;
    this.#purpose = purpose;
    this.#lowPriority = purpose === "";
    this.dir = join(
      mirrorsIn(dir),
      createHash("sha256")
        .update(purpose + source)
        .digest("hex")
        .slice(0, 24),
    );
    this.path = join(this.dir, DATA);
  }

  /** Copies the live source in passes, until few changes remain. Throws if there is not enough disk space. */
  async fill(context: Context): Promise<void> {
    assertNoMounts(this.path);
    this.#from = this.#source;
    this.#progress = await this.#loadProgress();
    await rm(join(this.dir, "progress"), { force: true });
    if (!this.#isFolder()) {
      if (!lstatSync(this.path, { throwIfNoEntry: false })?.isFile()) await this.#begin(context);
      return await this.#copyFile(context, true);
    }
    let [before, isFilled] = [Number.POSITIVE_INFINITY, false];
    for (let passes = 0; passes < MAX_PASSES; passes++) {
      const startedAt = context.clock.now();
      await flush(context, this.#source);
      const [all, unchanged] = [join(context.tempDir, "all"), join(context.tempDir, "unchanged")];
      const changes = await scan(context, this.#from, this.#progress?.since, { all, unchanged });
      const isKnown = this.#progress !== undefined && (await this.#hasSeen(context, unchanged));
      const scannedAt = context.clock.now();
      const cloned = passes === 0 && !this.#progress ? await this.#begin(context) : [];
      let isComplete = !this.#progress || (await this.#copy(context, changes, true));
      const everything = ["-r", "--delete", ...cloned.map((name) => `--exclude=/${name}`)];
      // compare everything by size and mtime, for a new mirror or changes that the ctime scan missed
      if (!isKnown) isComplete = (await this.#rsync(context, everything, true)) && isComplete;
      if (!isComplete) continue;
      isFilled = true;
      const copying = context.clock.now() - scannedAt;
      await rename(all, join(this.dir, "seen"));
      this.#progress = {
        since: startedAt - FILE_TIME_LAG_MS,
        folders: await this.#copiedFolders(context, changes),
      };
      const took = context.clock.now() - startedAt;
      const isShort = took < SHORT_MS.pass || copying < SHORT_MS.copying;
      const hasStoppedShrinking = took > 0.7 * before;
      if (isShort || hasStoppedShrinking) return;
      before = took;
    }
    if (!isFilled) throw permanentError(`rsync could not copy all files of ${this.#source} on ${hostname()}`);
  }

  /** Runs the final pass. Either the source's writers must be paused, or a `snapshot` of it must be given. */
  async finish(context: Context, snapshot?: string): Promise<void> {
    assertNoMounts(this.path);
    this.#from = snapshot ?? this.#source;
    if (!this.#isFolder()) return await this.#copyFile(context, false);
    if (!this.#progress) {
      await removeTree(this.path);
      await outputOf(context, ["cp", "-aT", "--reflink=auto", this.#from, this.path]);
      return;
    }
    const changes = await scan(context, this.#from, this.#progress.since);
    await this.#copy(context, changes, false);
    this.#progress.folders = changes.folders;
  }

  /** Throws unless enough of the disk stays free after `bytes` more are written. */
  requireSpace(bytes = 0): void {
    const free = freeShare(this.dir, bytes);
    if (this.#purpose === STANDBY && free < FREE_FOR_STANDBY)
      throw permanentError(
        `${hostname()} lacks the disk space for a local copy of the data, with a tenth of the disk to spare`,
      );
    if (this.#purpose !== STANDBY && free < Math.min(FREE_TO_MAKE, (1 - SMALL_SHARE) * freeShare(this.dir)))
      throw permanentError(`${hostname()} has no disk space for a copy`);
  }

  /** Saves the mirror's progress for the next backup. The mirror of a single file is deleted instead, unless `always` is set. */
  async keep(always = false): Promise<void> {
    if (!this.#progress && !always) return await this.remove();
    const { since = 0, folders = [] } = this.#progress ?? {};
    await writeFile(join(this.dir, "source"), this.#source);
    await writeFile(
      join(this.dir, "progress"),
      JSON.stringify([bootId(), since, [...folders], [...this.#unfinished]]),
    );
  }

  /** What has changed in a kept mirror since an earlier offer. The next pass may read the source instead, so its folders are recorded. */
  async changes(context: StepContext, changedSince: number, at: number): Promise<Offered> {
    const pass = { changedSince, at, last: true, purpose: this.#purpose };
    const progress = await this.#loadProgress();
    if (progress) await trackFolders(context, this.#source, pass, progress.folders);
    return await changesOf(context, this.dir, { ...pass, isMirror: true });
  }

  /** Changes with each `keep`. Undefined from the moment at which it is filled again or removed. */
  version(): bigint | undefined {
    return statSync(join(this.dir, "progress"), { bigint: true, throwIfNoEntry: false })?.mtimeNs;
  }

  remove(): Promise<void> {
    return removeTree(this.dir);
  }

  #isFolder(): boolean {
    return statSync(this.#source).isDirectory();
  }

  /** Loads the saved progress. A mirror is not synced to disk, so it is invalid after a reboot. */
  async #loadProgress(): Promise<Progress | undefined> {
    try {
      const [boot, since, folders, unfinished] = JSON.parse(
        await readFile(join(this.dir, "progress"), "utf8"),
      );
      this.#unfinished = new Set(unfinished);
      return boot === bootId() && this.#isFolder() ? { since, folders: new Map(folders) } : undefined;
    } catch {
      // the file is missing or truncated
      return undefined;
    }
  }

  /** Starts a new copy, if it fits. Returns the files that it has cloned. */
  async #begin(context: Context): Promise<string[]> {
    await this.remove();
    mkdirSync(this.dir, { recursive: true, mode: 0o700 });
    const cloned = await cloneLarge(context, this.#source, this.path);
    const clonedBytes = cloned.reduce((sum, name) => sum + lstatSync(join(this.path, name)).blocks * 512, 0);
    // du fails if a file vanishes, and still has the sum
    const { output } = await runProgram(context, ["du", "-sB1", this.#source], {
      lowPriority: this.#lowPriority,
    });
    this.requireSpace(Math.max(0, (Number.parseInt(String(output), 10) || 0) - clonedBytes));
    return cloned;
  }

  /** Whether the last pass saw all these entries in their current state. False after a wrong clock or a change of disks. */
  async #hasSeen(context: Context, entries: string): Promise<boolean> {
    const seen = join(this.dir, "seen");
    if (!pathExists(seen)) return false;
    for (const file of [seen, entries])
      await outputOf(context, ["sort", "-u", "-S", "32M", "-T", context.tempDir, "-o", file, file]);
    const { code, output } = await runProgram(context, ["comm", "-13", seen, entries]);
    return code === 0 && output?.length === 0;
  }

  /** The scanned directories that exist in the mirror, excluding those that vanished during the copy. */
  async #copiedFolders(context: Context, { folders }: Changes): Promise<Folders> {
    const copied = new Set(await find(context, this.path, ["-type", "d", "-printf", "%P\\0"]));
    return new Map([...folders].filter(([path]) => copied.has(path)));
  }

  /** Copies the changed files regardless of size and mtime, which miss some changes. Returns whether everything was copied. */
  async #copy(context: Context, { folders, touched, files }: Changes, isLive: boolean): Promise<boolean> {
    const moved = movedFolders(folders, this.#progress?.folders ?? new Map());
    const cloned = new Set<string>();
    for (const path of selectLargeFiles(files)) {
      const file = { from: this.#from, to: this.path, name: decodeRawPath(path) };
      if (await copyLarge(context, file, isLive && this.#lowPriority)) cloned.add(path);
    }
    const inside = (path: string) => `${path}/`;
    const run = async (paths: string[], ...own: string[]) => {
      if (paths.length === 0) return true;
      const list = join(context.tempDir, "list");
      await writeFile(list, paths.map((path) => `./${path === "/" ? "" : path}\0`).join(""), "latin1");
      const options = [...own, "-d", "--from0", `--files-from=${list}`, "--ignore-missing-args"];
      return await this.#rsync(context, options, isLive);
    };
    const rest = files.flatMap(({ path }) => (cloned.has(path) ? [] : path));
    const hasFiles = await run([...moved.map(inside), ...rest], "--ignore-times");
    const parents = [...cloned].map((path) => (path.includes("/") ? dirname(path) : ""));
    for (const parent of parents) this.#unfinished.add(parent);
    const unfinished = [...this.#unfinished].filter((path) => folders.has(path));
    const hasFolders = await run(
      [...new Set([...touched, ...moved, ...unfinished])].map(inside),
      "--delete",
      // rsync would rewrite a large file that has changed again, which the next pass handles anyway
      ...(isLive ? [`--max-size=${LARGE_BYTES - 1}`] : []),
    );
    if (!isLive) this.#unfinished.clear();
    return hasFiles && hasFolders;
  }

  /** For a source that is a single file. */
  async #copyFile(context: Context, isLive: boolean): Promise<void> {
    const isCopied = await copyLarge(
      context,
      { from: this.#from, to: this.path, name: "" },
      isLive && this.#lowPriority,
    );
    if (!isLive)
      await outputOf(context, [...RSYNC, isCopied ? "--size-only" : "--ignore-times", this.#from, this.path]);
  }

  async #rsync(context: Context, options: string[], isLive: boolean): Promise<boolean> {
    const command = [...RSYNC, ...options, `${this.#from}/`, `${this.path}/`];
    const { code, errors } = await withAclRetry(() =>
      runProgram(context, command, { lowPriority: isLive && this.#lowPriority }),
    );
    if (code === 0) return true;
    if (isLive && isPartial({ code, errors }))
      return code === VANISHED && !errors.includes("directory has vanished");
    if (code === VANISHED)
      throw new CreelError("conflict", { message: `${this.#source} has changed during its backup` });
    throw permanentError(`the copy of ${this.#source} failed on ${hostname()}: ${lastLines(errors)}`);
  }
}

/** The folder with a node's mirrors. */
export function mirrorsIn(dir: string): string {
  return join(dir, "mirrors");
}

function bootId(): string {
  return readFileSync("/proc/sys/kernel/random/boot_id", "utf8");
}
