// Builds earlier releases from their commits, and switches a node between releases.
import { execFileSync } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Lab } from "../../tools/src/lab/lab.ts";
import { root } from "../../tools/src/root.ts";
import { nodeState, type Program, pidOf } from "../src/faults/faults.ts";
import { until } from "../src/wait.ts";

export const VERSION: string = JSON.parse(readFileSync(join(root, "package.json"), "utf8")).version;
export const PREVIOUS_VERSION = "0.8.0";
/** The commit of the release that works beside this one. */
export const PREVIOUS_RELEASE = "d062e9aa";
/** The commit of the release before that. */
export const UNSUPPORTED_RELEASE = "b4b4b57b";

const QUICK_BUILD = { CARGO_INCREMENTAL: "0", CARGO_PROFILE_DEV_DEBUG: "0" };

/** `CREEL_TEST_RELEASE_<commit>` names a checkout that is built already. */
const prebuilt = (commit: string): string | undefined => process.env[`CREEL_TEST_RELEASE_${commit}`];
const folderOf = (commit: string): string => prebuilt(commit) || `/var/cache/creel-test/release-${commit}`;

/** Builds the commit, and returns its folder. */
export function buildRelease(commit: string): string {
  const dir = folderOf(commit);
  if (prebuilt(commit)) return dir;
  mkdirSync(dir, { recursive: true });
  execFileSync("tar", ["-xC", dir], {
    input: execFileSync("git", ["archive", commit], { cwd: root, maxBuffer: 1 << 28 }),
  });
  // Only `npm test` builds without optimization. Its own scripts would install and start sshd, dockerd and other servers.
  for (const script of ["test.ts", "test-packages.ts"]) writeFileSync(join(dir, "tools", script), "");
  execFileSync("node", ["tools/setup.mjs", "test"], {
    cwd: dir,
    env: { ...process.env, ...QUICK_BUILD },
    stdio: "inherit",
  });
  return dir;
}

/** Registers a hook that builds the commit, and returns its folder. */
export function useRelease(commit: string): string {
  before("builds the previous release", function () {
    this.timeout(5_400_000);
    buildRelease(commit);
  });
  return folderOf(commit);
}

/** Installs a version, stops these programs as systemd would, and waits until both programs are of that version. */
export async function install(
  lab: Lab,
  node: string,
  installation: string,
  ...programs: Program[]
): Promise<void> {
  lab.install(node, installation);
  const isInstalled = (program: Program) =>
    lab.exec(node, ["cat", `/proc/${pidOf(lab, node, program)}/cmdline`]).stdout.includes(installation);
  for (const program of ["creeld", "engine"] as const) {
    if (programs.includes(program) && !isInstalled(program))
      lab.exec(node, ["kill", String(pidOf(lab, node, program))]);
    await until(`${program} of ${node}`, async () => isInstalled(program));
    await lab.ready(node);
  }
  await nodeState(lab, "node1", node, "ready");
}
