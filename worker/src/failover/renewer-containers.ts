// The lease renewer's access to containers. It needs only their shims, since the engine may have failed too.

import { execFile } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { connectEngine } from "../engine/client.ts";
import { checkWritable } from "../places/disk.ts";
import type { LeasedContainers } from "./lease-renewer.ts";

const PROBE_TIMEOUT_MS = 2_000;
const SET_TIMEOUT_MS = 10_000;

export function localContainers(engineSocket: string, engineBinary: string): LeasedContainers {
  const { containers } = connectEngine(engineSocket);
  // A hung engine must get no lease: it would apply it when it resumes, after the term has ended.
  const engineResponds = (): Promise<boolean> =>
    containers.leaseTime({}, { timeoutMs: PROBE_TIMEOUT_MS }).then(
      () => true,
      () => false,
    );
  return {
    async canWrite({ shimDir, paths }) {
      if (!isShimRunning(shimDir)) return false;
      for (const path of paths) if ((await checkWritable(path)) !== "ok") return false;
      return true;
    },
    async setLease({ id, sentAt, shimDir, stopSignal }, term) {
      // Only the engine can reject an outdated request. If a slow one is bypassed, creeld sets its lease again in its next round.
      if (await engineResponds()) {
        await containers.setLease({ id, sentAt, term }, { timeoutMs: SET_TIMEOUT_MS });
        return;
      }
      const lease = term ? [term.stopAt, term.killAt, stopSignal].map(String) : [];
      await promisify(execFile)(engineBinary, ["lease", shimDir, ...lease], { timeout: SET_TIMEOUT_MS });
    },
  };
}

/** Whether a shim has a socket and no exit record (runtime-native/shim/src/protocol.rs). */
export function isShimRunning(shimDir: string): boolean {
  return existsSync(join(shimDir, "shim.sock")) && !existsSync(join(shimDir, "exit.json"));
}
