// A copy of a volume on the node's own disk. It is filled while the tasks run, so that a pause only has to copy what has changed
// since, and never waits for the repository.

import { createHash } from "node:crypto";
import { existsSync, lstatSync, mkdirSync, readFileSync, statSync } from "node:fs";
import { readFile, rename, rm, writeFile } from "node:fs/promises";
import { hostname } from "node:os";
import { dirname, join } from "node:path";
import { CreelError } from "@creel/shared";
import { refuseMounts, removeTree } from "@creel/shared/remove-tree";
import { failure, type StepContext } from "./environment.ts";
import { cloneLarge, copyLarge, decoded, largest, type SizedFile } from "./large-files.ts";
import { OWN_ENTRIES } from "./mount-points.ts";
import { LARGE_BYTES } from "./patch.ts";
import { changedAfter, FILE_TIME_LAG_MS, flush, lastLines, outputOf, runProgram } from "./programs.ts";
import { freeShare } from "./room.ts";
import { EXACT_COPY, isPartial, VANISHED, withAclRetry } from "./rsync.ts";

/** The name of the stored folder in every snapshot of files. */
export const DATA = "_data";

/** The purpose of the mirrors of standby copies. A backup may work on its own for hours. */
export const STANDBY = "standby";
/** A backup can do without a mirror, but a standby copy cannot. So its mirror is made, and stays, while this share of the disk is free. */
export const FREE_FOR_STANDBY = 0.1;

const RSYNC = ["rsync", ...EXACT_COPY, "--whole-file", ...OWN_ENTRIES.map((name) => `--exclude=/${name}`)];
/** What tells find's entries apart, and changes with each change of them. */
const IDENTITY = "%D %i %s %C@ %T@\\n";
/** Passes are repeated until one or its copying is this short, or it is not much shorter than the one before. */
const SHORT_MS = { pass: 1_500, copying: 500 };
const MAX_PASSES = 5;
/** The share of the disk that has to stay free to make a backup's mirror. */
const FREE_TO_MAKE = 0.12;
/** A mirror that takes no more than this share of the free room is made on a fuller disk too. */
const SMALL_SHARE = 0.25;

type Context = Pick<StepContext, "dir" | "tempDir" | "clock" | "signal">;

/** What a mirror has. Paths are relative, and have a character for each byte. */
interface Progress {
  /** It has all changes before this time. */
  since: number;
  /** The inode of each folder: one that is renamed changes no time of the files in it. */
  folders: Map<string, string>;
}

/** What a look at the source has found. */
interface Changes {
  folders: Map<string, string>;
  /** The folders whose entries have changed. */
  touched: string[];
  /** The size is 0 unless it is a regular file with one name. */
  files: SizedFile[];
}

/** The mirror of one folder or file. */
export class Mirror {
  /** The copy. */
  readonly path: string;
  /** It has the copy, and what is known of it. */
  readonly dir: string;
  readonly #source: string;
  readonly #purpose: string;
  /** A backup can wait for an idle CPU. Any other copy is due at a time, also on a busy node. */
  readonly #lowPriority: boolean;
  #progress: Progress | undefined;
  /** What this pass reads: the source, or a snapshot of it. */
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

  /** Copies while the source changes, until little is left. Throws if the disk has no room for that. */
  async fill(context: Context): Promise<void> {
    refuseMounts(this.path);
    this.#from = this.#source;
    this.#progress = await this.#stored();
    await rm(join(this.dir, "progress"), { force: true });
    if (!this.#isFolder()) {
      if (!lstatSync(this.path, { throwIfNoEntry: false })?.isFile()) await this.#begin(context);
      return await this.#copyFile(context, true);
    }
    let [before, isFilled] = [Number.POSITIVE_INFINITY, false];
    for (let passes = 0; passes < MAX_PASSES; passes++) {
      const began = context.clock.now();
      await flush(context, this.#source);
      const [all, unchanged] = [join(context.tempDir, "all"), join(context.tempDir, "unchanged")];
      const changes = await this.#look(context, { all, unchanged });
      const isKnown = this.#progress !== undefined && (await this.#hasSeen(context, unchanged));
      const looked = context.clock.now();
      const cloned = passes === 0 && !this.#progress ? await this.#begin(context) : [];
      let isWhole = !this.#progress || (await this.#copy(context, changes, true));
      const everything = ["-r", "--delete", ...cloned.map((name) => `--exclude=/${name}`)];
      // all by size and time, for a mirror that is new, and for changes that the times do not show
      if (!isKnown) isWhole = (await this.#rsync(context, everything, true)) && isWhole;
      if (!isWhole) continue;
      isFilled = true;
      const copying = context.clock.now() - looked;
      await rename(all, join(this.dir, "seen"));
      this.#progress = { since: began - FILE_TIME_LAG_MS, folders: await this.#present(context, changes) };
      const took = context.clock.now() - began;
      if (took < SHORT_MS.pass || copying < SHORT_MS.copying || took > 0.7 * before) return;
      before = took;
    }
    if (!isFilled) throw failure(`rsync could not copy all files of ${this.#source} on ${hostname()}`);
  }

  /** Copies the rest, while nothing writes to the source, or from a snapshot of it. */
  async finish(context: Context, snapshot?: string): Promise<void> {
    refuseMounts(this.path);
    this.#from = snapshot ?? this.#source;
    if (!this.#isFolder()) return await this.#copyFile(context, false);
    if (!this.#progress) {
      await removeTree(this.path);
      await outputOf(context, ["cp", "-aT", "--reflink=auto", this.#from, this.path]);
      return;
    }
    const changes = await this.#look(context);
    await this.#copy(context, changes, false);
    this.#progress.folders = changes.folders;
  }

  /** Throws unless the disk has room for it, with so many more bytes. */
  requireSpace(bytes = 0): void {
    const free = freeShare(this.dir, bytes);
    if (this.#purpose === STANDBY && free < FREE_FOR_STANDBY)
      throw failure(
        `${hostname()} lacks the disk space for a local copy of the data, with a tenth of the disk to spare`,
      );
    if (this.#purpose !== STANDBY && free < Math.min(FREE_TO_MAKE, (1 - SMALL_SHARE) * freeShare(this.dir)))
      throw failure(`${hostname()} has no disk space for a copy`);
  }

  /** Notes what it has, for the next backup. That of a single file stays only with `always`. */
  async keep(always = false): Promise<void> {
    if (!this.#progress && !always) return await this.remove();
    const { since = 0, folders = [] } = this.#progress ?? {};
    await writeFile(join(this.dir, "source"), this.#source);
    await writeFile(
      join(this.dir, "progress"),
      JSON.stringify([bootId(), since, [...folders], [...this.#unfinished]]),
    );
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

  /** A mirror is not written through to the disk, so it does not count after the machine has restarted. */
  async #stored(): Promise<Progress | undefined> {
    try {
      const [boot, since, folders, unfinished] = JSON.parse(
        await readFile(join(this.dir, "progress"), "utf8"),
      );
      this.#unfinished = new Set(unfinished);
      return boot === bootId() && this.#isFolder() ? { since, folders: new Map(folders) } : undefined;
    } catch {
      // there is none, or it was cut off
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

  /** Whether the last pass has seen all these entries as they are. It has not if the clock was wrong, or another disk was mounted. */
  async #hasSeen(context: Context, entries: string): Promise<boolean> {
    const seen = join(this.dir, "seen");
    if (!existsSync(seen)) return false;
    for (const file of [seen, entries])
      await outputOf(context, ["sort", "-u", "-S", "32M", "-T", context.tempDir, "-o", file, file]);
    const { code, output } = await runProgram(context, ["comm", "-13", seen, entries]);
    return code === 0 && output?.length === 0;
  }

  /** `lists`: files that get the {@link IDENTITY} of each entry, and of each that seems unchanged. */
  async #look(context: Context, lists: { all?: string; unchanged?: string } = {}): Promise<Changes> {
    const changed = this.#progress ? changedAfter(this.#progress.since) : ["-false"];
    const listing = (file: string | undefined) => (file ? ["-fprintf", file, IDENTITY] : ["-true"]);
    const expression = [
      ...OWN_ENTRIES.flatMap((name) => ["-path", `./${name}`, "-prune", "-o"]),
      ...["(", ...listing(lists.all), ",", "-type", "d", "-printf", "D %i %P\\0", ","],
      ...[...changed, "-printf", "%y %s,%n %P\\0", "-o", ...listing(lists.unchanged), ")"],
    ];
    const changes: Changes = { folders: new Map(), touched: [], files: [] };
    for (const line of await find(context, this.#from, expression)) {
      const end = line.indexOf(" ", 2);
      const [type, facts, path] = [line[0], line.slice(2, end), line.slice(end + 1)];
      if (type === "D") changes.folders.set(path, facts);
      else if (type === "d") changes.touched.push(path);
      else
        changes.files.push({
          path,
          bytes: type === "f" && facts.endsWith(",1") ? Number.parseInt(facts, 10) : 0,
        });
    }
    return changes;
  }

  /** Without the folders that were away while they were to be copied. */
  async #present(context: Context, { folders }: Changes): Promise<Map<string, string>> {
    const copied = new Set(await find(context, this.path, ["-type", "d", "-printf", "%P\\0"]));
    return new Map([...folders].filter(([path]) => copied.has(path)));
  }

  /** Returns whether all was copied. Size and time do not show every change, so files are copied whatever these are. */
  async #copy(context: Context, { folders, touched, files }: Changes, isLive: boolean): Promise<boolean> {
    const moved = [...folders].flatMap(([path, inode]) =>
      this.#progress?.folders.get(path) === inode ? [] : path,
    );
    const cloned = new Set<string>();
    for (const path of largest(files)) {
      const file = { from: this.#from, to: this.path, name: decoded(path) };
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
      // rsync would rewrite a large file that has changed again, which the next pass has anyway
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
    throw failure(`the copy of ${this.#source} failed on ${hostname()}: ${lastLines(errors)}`);
  }
}

/** What find prints, with a character for each byte. Files may vanish meanwhile. */
async function find(context: Context, root: string, expression: string[]): Promise<string[]> {
  const { code, output, errors } = await runProgram(context, ["find", ".", ...expression], { cwd: root });
  if (code !== 0 && (errors === "" || errors.replace(/^.*No such file or directory\n/gm, "") !== ""))
    throw failure(`find failed on ${hostname()}: ${lastLines(errors) || `exit ${code}`}`);
  if (!output) throw failure(`${root} has too many folders and changed files`);
  return output.toString("latin1").split("\0").slice(0, -1);
}

/** The folder with a node's mirrors. */
export function mirrorsIn(dir: string): string {
  return join(dir, "mirrors");
}

function bootId(): string {
  return readFileSync("/proc/sys/kernel/random/boot_id", "utf8");
}
