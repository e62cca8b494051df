// Queries the project's git repository. Without git or a repository, the results are empty or undefined.
import { spawnSync } from "node:child_process";
import { basename, dirname } from "node:path";
import { SUBDIRECTORY_SEPARATOR } from "@creel/shared/losses";
import { debug } from "../../debug.ts";

const TIMEOUT_MS = 10_000;

function git(folder: string, args: string[], input = ""): string | undefined {
  const options = { cwd: folder, input, encoding: "utf8", timeout: TIMEOUT_MS, maxBuffer: 64 << 20 } as const;
  const { status, stdout, stderr, error } = spawnSync("git", args, options);
  if (status !== 0) debug(`git ${args[0]}: ${error?.message ?? stderr}`);
  return status === 0 ? stdout : undefined;
}

const splitOnNul = (text: string) => text.split("\0").filter((path) => path !== "");

/** The tracked files in a directory, relative to it; undefined outside a repository. */
export function trackedFiles(folder: string): string[] | undefined {
  const found = git(folder, ["ls-files", "-z", "--recurse-submodules"]);
  return found === undefined ? undefined : splitOnNul(found);
}

/** Whether git tracks the file at this absolute path. */
export function isTracked(path: string): boolean {
  return Boolean(git(dirname(path), ["--literal-pathspecs", "ls-files", "--", basename(path)]));
}

/** When the last commit that changed a directory was made, in Unix seconds; undefined if it has uncommitted changes. */
export function committedAt(folder: string): number | undefined {
  if (git(folder, ["--no-optional-locks", "status", "--porcelain", "--", "."]) !== "") return undefined;
  return Number(git(folder, ["log", "-1", "--no-show-signature", "--format=%ct", "--", "."])) || undefined;
}

/** The ID of the tree or blob that the current commit has at a path; undefined if it has none. */
export function treeOf(path: string): string | undefined {
  const idIn = (folder: string, name: string) =>
    git(folder, ["rev-parse", "--verify", "--quiet", `HEAD:./${name}`])?.trim();
  // A submodule, or the root of the checkout, is its own repository.
  return idIn(path, "") ?? idIn(dirname(path), basename(path));
}

/** The subset of `paths` (relative to `folder`) that git ignores. */
export function ignoredFiles(folder: string, paths: string[]): string[] {
  return paths.length === 0
    ? []
    : splitOnNul(git(folder, ["check-ignore", "-z", "--stdin"], paths.join("\0")) ?? "");
}

/** Identifies a project as `host/team/repository` (the same for SSH and HTTPS, without credentials) plus its subdirectory. */
export function repositoryOf(folder: string): string | undefined {
  const url = git(folder, ["config", "--get", "remote.origin.url"])?.trim();
  if (!url) return undefined;
  const name = url
    .replace(/^[a-z+]+:\/\//, "")
    .replace(/^.*@/, "")
    .replace(/:(\d+\/|\/)?/, "/")
    .replace(/(\.git)?\/?$/, "");
  const within = git(folder, ["rev-parse", "--show-prefix"])?.trim().replace(/\/$/, "");
  return within ? `${name}${SUBDIRECTORY_SEPARATOR}${within}` : name;
}

/** The root of the checkout that contains `folder`, the folder's relative path, and the default branch. */
export function checkoutOf(
  folder: string,
): { root: string; within: string; mainBranch: string | undefined } | undefined {
  const [root, within = ""] =
    git(folder, ["rev-parse", "--show-toplevel", "--show-prefix"])?.split("\n") ?? [];
  if (!root) return undefined;
  const remote = git(folder, ["symbolic-ref", "--short", "refs/remotes/origin/HEAD"])?.trim();
  const local = git(folder, ["branch", "--list", "--format=%(refname:short)", "main", "master"])?.split(
    "\n",
  )[0];
  return {
    root,
    within: within.replace(/\/$/, ""),
    mainBranch: remote?.replace("origin/", "") || local || undefined,
  };
}

/** Splits a result of {@link repositoryOf} into repository and subdirectory. */
export function splitRepository(text: string): { name: string; within: string } {
  const [name = "", ...within] = text.split(SUBDIRECTORY_SEPARATOR);
  return { name, within: within.join(SUBDIRECTORY_SEPARATOR) };
}
