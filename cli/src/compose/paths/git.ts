// What git knows of the project. Without git or a repository, it knows nothing.
import { spawnSync } from "node:child_process";
import { debug } from "../../debug.ts";

const TIMEOUT_MS = 10_000;
const FOLDER = ", folder ";

function git(folder: string, args: string[], input = ""): string | undefined {
  const options = { cwd: folder, input, encoding: "utf8", timeout: TIMEOUT_MS, maxBuffer: 64 << 20 } as const;
  const { status, stdout, stderr, error } = spawnSync("git", args, options);
  if (status !== 0) debug(`git ${args[0]}: ${error?.message ?? stderr}`);
  return status === 0 ? stdout : undefined;
}

const listOf = (text: string) => text.split("\0").filter((path) => path !== "");

/** The files in a folder that git has, by their paths from there; undefined outside of a repository. */
export function trackedFiles(folder: string): string[] | undefined {
  const found = git(folder, ["ls-files", "-z", "--recurse-submodules"]);
  return found === undefined ? undefined : listOf(found);
}

/** Those of these paths in a folder that git is told to ignore. */
export function ignoredFiles(folder: string, paths: string[]): string[] {
  return paths.length === 0
    ? []
    : listOf(git(folder, ["check-ignore", "-z", "--stdin"], paths.join("\0")) ?? "");
}

/** `host/team/repository`, the same for SSH and HTTPS and without credentials, and then the folder within it. */
export function repositoryOf(folder: string): string | undefined {
  const url = git(folder, ["config", "--get", "remote.origin.url"])?.trim();
  if (!url) return undefined;
  const name = url
    .replace(/^[a-z+]+:\/\//, "")
    .replace(/^.*@/, "")
    .replace(/:(\d+\/|\/)?/, "/")
    .replace(/(\.git)?\/?$/, "");
  const within = git(folder, ["rev-parse", "--show-prefix"])?.trim().replace(/\/$/, "");
  return within ? `${name}${FOLDER}${within}` : name;
}

/** The root of the checkout that a folder is in, the folder's path from there, and the branch that others are merged into. */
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

/** The two parts of what {@link repositoryOf} returns. */
export function splitRepository(text: string): { name: string; within: string } {
  const [name = "", ...within] = text.split(FOLDER);
  return { name, within: within.join(FOLDER) };
}
