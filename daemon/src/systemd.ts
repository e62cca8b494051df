import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { promisify } from "node:util";
import { type Logger, messageOf } from "@creel/shared";

const TIMEOUT_MS = 60_000;

/** Whether this is the machine's creeld.service. Other daemons, such as those of labs, must not change the machine. */
export function isSystemService(): boolean {
  return /\/creeld\.service$/m.test(readFileSync("/proc/self/cgroup", "utf8"));
}

/**
 * Returns a function that makes a shutdown stop the containers before it unmounts a file system. systemd does not order `nofail`
 * mounts, and a permanent dependency would delay the boot while a disk is absent, so each mount gets a transient unit.
 */
export function mountOrder(logger: Logger): (mountPoint: string) => void {
  const ordered = new Set(["", "/"]);
  return (mountPoint) => {
    if (ordered.has(mountPoint) || !isSystemService()) return;
    ordered.add(mountPoint);
    addUnitFor(mountPoint).catch((error: unknown) => {
      ordered.delete(mountPoint);
      logger.warn(
        { mountPoint, error: messageOf(error) },
        "a shutdown may unmount this disk before the containers have stopped",
      );
    });
  };
}

async function addUnitFor(mountPoint: string): Promise<void> {
  const name = await run("systemd-escape", "--path", mountPoint);
  const unit = `creel-mount-${name}.service`;
  if ((await run("systemctl", "show", "--property=LoadState", "--value", unit)) !== "not-found") return;
  await run(
    "systemd-run",
    `--unit=${unit}`,
    `--description=Creel's use of ${mountPoint}`,
    // systemd-run removes one level of backslashes
    `--property=After=${name.replaceAll("\\", "\\\\")}.mount`,
    "--property=Before=creel-containers.service",
    "--property=PartOf=creel-containers.service",
    "--remain-after-exit",
    "--collect",
    "true",
  );
}

async function run(program: string, ...args: string[]): Promise<string> {
  return (await promisify(execFile)(program, args, { timeout: TIMEOUT_MS })).stdout.trim();
}
