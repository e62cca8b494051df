import { execFile } from "node:child_process";
import { promisify } from "node:util";
import type { Commit } from "@creel/shared/api/stacks";
import { repositoryOf, treeOf } from "../../compose/paths/git.ts";
import type { Context, Workstation } from "../../context.ts";
import { debug } from "../../debug.ts";

const TIMEOUT_MS = 10_000;
const MAX_SUBJECT = 200;

/** The commit checked out in a directory; undefined without git, a repository or a commit. */
async function commitOf(folder: string): Promise<Commit | undefined> {
  const git = async (...args: string[]): Promise<string> => {
    const options = { cwd: folder, timeout: TIMEOUT_MS, maxBuffer: 64 << 20 };
    return (await promisify(execFile)("git", ["--no-optional-locks", ...args], options)).stdout;
  };
  try {
    const [log, status] = await Promise.all([
      git("log", "-1", "--no-show-signature", "--encoding=UTF-8", "--format=%H%n%s"),
      git("status", "--porcelain", "--untracked-files=normal", "--", "."),
    ]);
    const [ID = "", subject = ""] = log.split("\n");
    return { ID, Subject: subject.slice(0, MAX_SUBJECT).toWellFormed(), Dirty: status !== "" };
  } catch (error) {
    // The commit is optional metadata.
    debug(`no git commit: ${(error as Error).message}`);
    return undefined;
  }
}

/** The workstation of a command's context; by default this process's. */
export function workstationOf({ workstation }: Pick<Context, "workstation">): Workstation {
  return workstation ?? { env: process.env, folder: process.cwd(), commitOf, repositoryOf, treeOf };
}
