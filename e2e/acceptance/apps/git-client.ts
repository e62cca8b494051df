// A developer's git, over SSH. It reads none of this machine's settings or keys.
import { execFile, execFileSync } from "node:child_process";
import { mkdtemp, readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { installed } from "../../src/clients/clients.ts";

const SSH =
  "ssh -F none -oBatchMode=yes -oIdentitiesOnly=yes -oConnectTimeout=20 -oStrictHostKeyChecking=no -oUserKnownHostsFile=/dev/null -oLogLevel=error";

function keyFile(): string {
  const folder = installed("git-client-key", (folder) => {
    execFileSync("ssh-keygen", ["-q", "-t", "ed25519", "-N", "", "-C", "ada", "-f", join(folder, "key")]);
  });
  return join(folder, "key");
}

async function inNewRepository<T>(
  work: (git: (...args: string[]) => Promise<string>) => Promise<T>,
): Promise<T> {
  const cwd = await mkdtemp(join(tmpdir(), "creel-git-"));
  const env = { PATH: process.env.PATH, GIT_CONFIG_NOSYSTEM: "1", GIT_SSH_COMMAND: `${SSH} -i ${keyFile()}` };
  const git = async (...args: string[]): Promise<string> =>
    (await promisify(execFile)("git", args, { cwd, env, timeout: 120_000 })).stdout;
  try {
    await git("init", "--quiet", "--template=");
    return await work(git);
  } finally {
    await rm(cwd, { recursive: true, force: true });
  }
}

/** The key that the server must accept. */
export const publicKey = (): Promise<string> => readFile(`${keyFile()}.pub`, "utf8");

/** Pushes a new branch with one commit, whose subject is the branch's name. */
export function pushBranch(url: string, name: string): Promise<void> {
  return inNewRepository(async (git) => {
    await git(
      "-c",
      "user.name=Ada",
      "-c",
      "user.email=ada@gitea.internal",
      "commit",
      "--allow-empty",
      "-m",
      name,
    );
    await git("push", url, `HEAD:refs/heads/${name}`);
  });
}

/** Fetches all branches, and returns the subjects of their commits. */
export function fetchSubjects(url: string): Promise<string[]> {
  return inNewRepository(async (git) => {
    await git("fetch", "--quiet", url, "refs/heads/*:refs/remotes/origin/*");
    return (await git("log", "--remotes", "--format=%s")).split("\n");
  });
}
