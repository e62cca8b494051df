import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { promisify } from "node:util";
import { type Logger, messageOf } from "@creel/shared";

const TIMEOUT_MS = 60_000;
/** Holds the processes that outlive creeld: the engine, the shims, the proxy and the lease renewer. Backups run there too. */
const CONTAINERS_UNIT = "creel-containers.service";

/** Taken out of the environment, so that no other program can report for creeld. */
const { NOTIFY_SOCKET } = process.env;
delete process.env.NOTIFY_SOCKET;

/** Whether this is the machine's creeld.service. Other daemons, such as those of labs, must not change the machine. */
export function isSystemService(): boolean {
  return /\/creeld\.service$/m.test(readFileSync("/proc/self/cgroup", "utf8"));
}

/** Tells systemd that the start has succeeded. `status` appears in `systemctl status`. */
export async function notifyReady(logger: Logger, status = ""): Promise<void> {
  if (!NOTIFY_SOCKET) return;
  // Node has no UNIX datagram sockets.
  const args = ["--ready", `--status=${status}`];
  const options = { env: { ...process.env, NOTIFY_SOCKET }, timeout: TIMEOUT_MS };
  await promisify(execFile)("systemd-notify", args, options).catch((error: unknown) =>
    logger.error({ error: messageOf(error) }, "cannot tell systemd that creeld is ready"),
  );
}

/** What precedes the command of a process, so that it runs outside creeld's unit. Empty without systemd. */
export function launcherCommand(engineBinary: string): string[] {
  return isSystemService() ? [resolve(engineBinary), "unit-exec", CONTAINERS_UNIT] : [];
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
    `--property=Before=${CONTAINERS_UNIT}`,
    `--property=PartOf=${CONTAINERS_UNIT}`,
    "--remain-after-exit",
    "--collect",
    "true",
  );
}

async function run(program: string, ...args: string[]): Promise<string> {
  return (await promisify(execFile)(program, args, { timeout: TIMEOUT_MS })).stdout.trim();
}
