import { execFile } from "node:child_process";
import { existsSync } from "node:fs";

/** systemd responds slowly while it stops all units of a small machine. With the handover, this fits into TimeoutStopSec. */
const TIMEOUT_MS = 40_000;

/** Whether systemd is stopping the whole machine, and not only creeld. */
export function isMachineShuttingDown(): Promise<boolean> {
  if (!existsSync("/run/systemd/system")) return Promise.resolve(false);
  return new Promise((resolve) => {
    // it exits with an error for every state but "running"
    execFile("systemctl", ["is-system-running"], { timeout: TIMEOUT_MS }, (_error, state) =>
      resolve(state.trim() === "stopping"),
    );
  });
}
