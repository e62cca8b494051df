// A copy of a volume on the node's own disk. It is filled while the tasks run, so that a pause only has to copy what has changed
// since, and never waits for the repository.

import { createHash } from "node:crypto";
import { existsSync, lstatSync, mkdirSync, readFileSync, statfsSync, statSync } from "node:fs";
import { readFile, realpath, rename, rm, writeFile } from "node:fs/promises";
import { hostname } from "node:os";
import { dirname, join } from "node:path";
import { CreelError } from "@creel/shared";
import { refuseMounts, removeTree } from "@creel/shared/remove-tree";
import { failure, type StepContext } from "./environment.ts";
import { OWN_ENTRIES } from "./mount-points.ts";
import { patchFile } from "./patch.ts";
import { changedAfter, FILE_TIME_LAG_MS, flush, lastLines, outputOf, runProgram } from "./programs.ts";
import { freeShare } from "./room.ts";
import { EXACT_COPY, isPartial, VANISHED, withAclRetry } from "./rsync.ts";

/** The name of the stored folder in every snapshot of files. */
export const DATA = "_data";

const RSYNC = ["rsync", ...EXACT_COPY, "--whole-file", ...OWN_ENTRIES.map((name) => `--exclude=/${name}`)];
/** What tells find's entries apart, and changes with each change of them. */
const IDENTITY = "%D %i %s %C@ %T@\\n";
/** Such files go by `cp`, which is faster and clones them where the file system can. */
const LARGE = { bytes: 4 << 20, count: 64 };
/** btrfs and XFS. Elsewhere, a large file's copy is patched. */
const CLONING = [0x9123683e, 0x58465342];
/** Passes are repeated until one or its copying is this short, or it is not much shorter than the one before. */
const SHORT_MS = { pass: 1_500, copying: 500 };
const MAX_PASSES = 5;
/** The share of the disk that has to stay free to make a mirror. */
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
  files: { path: string; isLarge: boolean }[];
}

/** The mirror of one folder or file. */
export class Mirror {
  /** The copy. */
  readonly path: string;
  /** It has the copy, and what is known of it. */
  readonly dir: string;
  readonly #source: string;
  /** A backup can wait for an idle CPU. Any other copy is due at a time, also on a busy node. */
  readonly #lowPriority: boolean;
  #progress: Progress | undefined;

  /** A source has one mirror for each `purpose`. */
  constructor({ dir }: Pick<Context, "dir">, source: string, purpose = "") {
    this.#source = source;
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
    this.#progress = await this.#stored();
    await rm(join(this.dir, "progress"), { force: true });
    if (!this.#progress) await this.#begin(context);
    if (!this.#isFolder()) return;
    let [before, isFilled] = [Number.POSITIVE_INFINITY, false];
    for (let passes = 0; passes < MAX_PASSES; passes++) {
      const began = context.clock.now();
      await flush(context, this.#source);
      const [all, unchanged] = [join(context.tempDir, "all"), join(context.tempDir, "unchanged")];
      const changes = await this.#look(context, { all, unchanged });
      const isKnown = this.#progress !== undefined && (await this.#hasSeen(context, unchanged));
      const looked = context.clock.now();
      let isWhole = !this.#progress || (await this.#copy(context, changes, true));
      // all by size and time, for a mirror that is new, and for changes that the times do not show
      if (!isKnown) isWhole = (await this.#rsync(context, ["-r", "--delete"], true)) && isWhole;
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

  /** Copies the rest, while nothing writes to the source. */
  async finish(context: Context): Promise<void> {
    refuseMounts(this.path);
    if (!this.#progress || !this.#isFolder()) {
      await removeTree(this.path);
      await outputOf(context, ["cp", "-aT", "--reflink=auto", this.#source, this.path]);
      return;
    }
    const changes = await this.#look(context);
    await this.#copy(context, changes, false);
    this.#progress.folders = changes.folders;
  }

  /** Notes what it has, for the next backup. That of a single file stays only with `always`. */
  async keep(always = false): Promise<void> {
    if (!this.#progress && !always) return await this.remove();
    const { since = 0, folders = [] } = this.#progress ?? {};
    await writeFile(join(this.dir, "source"), this.#source);
    await writeFile(join(this.dir, "progress"), JSON.stringify([bootId(), since, [...folders]]));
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
      const [boot, since, folders] = JSON.parse(await readFile(join(this.dir, "progress"), "utf8"));
      return boot === bootId() && this.#isFolder() ? { since, folders: new Map(folders) } : undefined;
    } catch {
      // there is none, or it was cut off
      return undefined;
    }
  }

  async #begin(context: Context): Promise<void> {
    await this.remove();
    mkdirSync(this.dir, { recursive: true, mode: 0o700 });
    // du fails if a file vanishes, and still has the sum
    const { output } = await runProgram(context, ["du", "-sB1", this.#source], {
      lowPriority: this.#lowPriority,
    });
    const [before, after] = [0, Number.parseInt(String(output), 10) || 0].map((bytes) =>
      freeShare(this.dir, bytes),
    );
    if (after! < Math.min(FREE_TO_MAKE, (1 - SMALL_SHARE) * before!))
      throw failure(`${hostname()} has no disk space for a copy`);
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
    for (const line of await find(context, this.#source, expression)) {
      const end = line.indexOf(" ", 2);
      const [type, facts, path] = [line[0], line.slice(2, end), line.slice(end + 1)];
      if (type === "D") changes.folders.set(path, facts);
      else if (type === "d") changes.touched.push(path);
      else {
        const isLarge = type === "f" && facts.endsWith(",1") && Number.parseInt(facts, 10) >= LARGE.bytes;
        changes.files.push({ path, isLarge });
      }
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
    for (const { path } of files.filter(({ isLarge }) => isLarge).slice(0, LARGE.count))
      if (await this.#clone(context, path, isLive)) cloned.add(path);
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
    // the next pass has these anyway, and rsync would rewrite them whole
    const busy = isLive
      ? [...cloned].filter((path) => !/[*?[\\]/.test(path) && this.#hasChangedAgain(path))
      : [];
    const hasFolders = await run(
      [...new Set([...touched, ...moved, ...parents])].map(inside),
      "--delete",
      ...busy.map((path) => `--exclude=/${path}`),
    );
    return hasFiles && hasFolders;
  }

  #hasChangedAgain(path: string): boolean {
    try {
      return lstatSync(join(this.#source, path)).mtimeMs !== lstatSync(join(this.path, path)).mtimeMs;
    } catch {
      // rsync deals with what has vanished
      return false;
    }
  }

  /** Returns false for a file that is left to rsync. */
  async #clone(context: Context, path: string, isLive: boolean): Promise<boolean> {
    if (!/^[ -~]+$/.test(path)) return false;
    const to = join(await realpath(this.path), path);
    // a link that a task has made must not lead the copy out of the mirror
    const parent = await realpath(dirname(to)).catch(() => "");
    if (parent !== dirname(to) || !statSync(parent).isDirectory()) return false;
    // rsync's pass over its folder then sets its owner and mode
    if (
      !CLONING.includes(statfsSync(parent).type) &&
      (await patchFile(context, this.#source, this.path, path))
    )
      return true;
    await removeTree(to);
    const command = ["cp", "-aT", "--reflink=auto", join(this.#source, path), to];
    return (await runProgram(context, command, { lowPriority: isLive && this.#lowPriority })).code === 0;
  }

  async #rsync(context: Context, options: string[], isLive: boolean): Promise<boolean> {
    const command = [...RSYNC, ...options, `${this.#source}/`, `${this.path}/`];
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
