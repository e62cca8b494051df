// Earlier releases, built from their commits, and a node's change from one release to another.
import { execFileSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import type { Lab } from "../../tools/src/lab/lab.ts";
import { root } from "../../tools/src/root.ts";
import { nodeState, type Program, pidOf } from "../src/faults.ts";
import { until } from "../src/wait.ts";

/** Registers a hook that builds the commit, and returns its folder. `CREEL_TEST_RELEASE_<commit>` names a checkout that is built already. */
export function useRelease(commit: string): string {
  const built = process.env[`CREEL_TEST_RELEASE_${commit}`];
  if (built) return built;
  const dir = `/var/cache/creel-test/release-${commit}`;
  before("builds the previous release", function () {
    this.timeout(5_400_000);
    mkdirSync(dir, { recursive: true });
    execFileSync("tar", ["-xC", dir], {
      input: execFileSync("git", ["archive", commit], { cwd: root, maxBuffer: 1 << 28 }),
    });
    // a short stage of the tests builds the programs without optimization, which is several times quicker
    execFileSync("npm", ["test", "rustfmt"], { cwd: dir, stdio: "inherit" });
  });
  return dir;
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
