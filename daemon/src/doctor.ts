import { execFile } from "node:child_process";
import { join } from "node:path";
import { CreelError } from "@creel/shared";
import type { Finding } from "@creel/shared/api/doctor";
import { root } from "./installation.ts";

const TIMEOUT_MS = 60_000;

/**
 * Examines this machine for clients elsewhere. The checks are those of `creel doctor`, which also has to work without creeld, so
 * that program runs them. Calls that overlap share one run.
 */
export function machineExaminer(dataRoot: string, isActive: () => boolean): () => Promise<Finding[]> {
  let running: Promise<Finding[]> | undefined;
  const examine = (): Promise<Finding[]> =>
    new Promise<string>((resolve, reject) => {
      const args = [
        "doctor",
        "--json",
        "--data-root",
        dataRoot,
        "--for-creeld",
        isActive() ? "active" : "inactive",
      ];
      // It exits with 1 if something is missing.
      execFile(join(root, "bin/creel"), args, { timeout: TIMEOUT_MS }, (error, stdout) => {
        if (stdout.endsWith("}\n")) return resolve(stdout);
        const cause = error?.killed ? `timed out after ${TIMEOUT_MS / 1000} s` : error?.message;
        reject(new CreelError("internal", { message: `creel doctor failed on this node: ${cause}` }));
      });
    }).then((text) => (JSON.parse(text) as { findings: Finding[] }).findings);
  return () => (running ??= examine().finally(() => (running = undefined)));
}
