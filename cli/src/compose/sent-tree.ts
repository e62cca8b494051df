import { lstatSync, readdirSync, readFileSync, readlinkSync, type Stats, statSync } from "node:fs";
import { dirname, isAbsolute, join, relative, resolve, sep } from "node:path";
import { FileTree, type TreeEntry } from "@creel/shared/gen/cluster/v1/task_options.ts";
import { MAX_SENT_BYTES, MAX_SENT_FILES } from "@creel/shared/stack";
import { invalid } from "../invalid.ts";

/** Files that only make git keep a folder. */
const PLACEHOLDERS = new Set([".gitkeep", ".gitignore", ".keep", ".placeholder", ".DS_Store"]);

/** What the client has at a path. An `empty folder` has at most placeholders. */
export type LocalKind = "nothing" | "file" | "empty file" | "folder" | "empty folder" | "other";

/** What is left of the limits for the files of one stack. */
export interface Budget {
  bytes: number;
  files: number;
}

/** The limits for the files of one stack. */
export const newBudget = (): Budget => ({ bytes: MAX_SENT_BYTES, files: MAX_SENT_FILES });

/** What this machine has at a path, or at the end of a link there. */
export function localKind(path: string): LocalKind {
  let stats: Stats;
  try {
    stats = statSync(path);
  } catch (error) {
    if (["ENOENT", "ENOTDIR"].includes((error as NodeJS.ErrnoException).code ?? "")) return "nothing";
    throw error;
  }
  if (stats.isFile()) return stats.size === 0 ? "empty file" : "file";
  if (!stats.isDirectory()) return "other";
  return readdirSync(path).every((name) => PLACEHOLDERS.has(name)) ? "empty folder" : "folder";
}

/** A relative path with slashes; undefined unless `path` is within `folder`, or is it. */
export function pathWithin(folder: string, path: string): string | undefined {
  const found = relative(folder, path);
  return found === ".." || found.startsWith(`..${sep}`) || isAbsolute(found)
    ? undefined
    : found.split(sep).join("/");
}

/**
 * Encodes a file or folder, without `.git` and the paths in `skipped`. The result depends only on names, contents and the modes
 * that matter, so it is the same for every copy of the project.
 */
export function packTree(
  root: string,
  skipped: ReadonlySet<string>,
  budget: Budget,
): { data: Buffer; files: number } {
  const entries: Partial<TreeEntry>[] = [];
  const add = (path: string, stats: Stats) => {
    const name = pathWithin(root, path)!;
    budget.bytes -= stats.isFile() ? stats.size : 0;
    if (budget.bytes < 0 || --budget.files < 0)
      throw invalid(
        `it is too large to send: the files of a stack may have ${MAX_SENT_BYTES >> 20} MiB, and be ${MAX_SENT_FILES}`,
      );
    if (stats.isSymbolicLink())
      entries.push({ path: name, type: "link", mode: 0o777, data: Buffer.from(linkWithin(root, path)) });
    else if (stats.isFile()) {
      const data = readFileSync(path);
      entries.push({ path: name, type: "file", mode: modeOf(path, stats, data), data });
    } else if (stats.isDirectory()) {
      entries.push({
        path: name,
        type: "folder",
        mode: isOpen(stats) ? 0o777 : 0o755,
        data: Buffer.alloc(0),
      });
      for (const child of readdirSync(path).sort())
        if (child !== ".git" && !skipped.has(name === "" ? child : `${name}/${child}`))
          add(join(path, child), lstatSync(join(path, child)));
    }
  };
  add(root, statSync(root));
  const files = entries.filter(({ type }) => type !== "folder").length;
  return { data: Buffer.from(FileTree.encode(FileTree.fromPartial({ entries })).finish()), files };
}

const HAS_MODES = process.platform !== "win32";
const isOpen = ({ mode }: Stats) => HAS_MODES && (mode & 0o002) !== 0;

/** Readable for any user, since many programs give up the container's; but programs refuse keys that others can read. */
function modeOf(path: string, stats: Stats, data: Buffer): number {
  const isPrivate = HAS_MODES && (stats.mode & 0o077) === 0;
  if (isPrivate && (data.length === 0 || data.includes("PRIVATE KEY") || /(acme\.json|pgpass)$/.test(path)))
    return 0o600;
  const isProgram = HAS_MODES ? (stats.mode & 0o100) !== 0 : data.subarray(0, 2).toString() === "#!";
  return (isProgram ? 0o755 : 0o644) | (isOpen(stats) ? 0o022 : 0);
}

/** The target of a link, as a relative path. */
function linkWithin(root: string, path: string): string {
  const target = readlinkSync(path);
  const end = resolve(dirname(path), target);
  if (pathWithin(root, end) === undefined)
    throw invalid(`the link ${pathWithin(root, path)} leaves it, for ${target}`);
  return relative(dirname(path), end).split(sep).join("/") || ".";
}
