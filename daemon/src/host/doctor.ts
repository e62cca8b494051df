import { execFile } from "node:child_process";
import { join } from "node:path";
import { CreelError } from "@creel/shared";
import type { Finding } from "@creel/shared/api/doctor";
import { root } from "../installation.ts";

const TIMEOUT_MS = 60_000;

/**
 * Returns a function that checks this machine for remote clients. It spawns `creel doctor`, where the checks live because they
 * must also work without creeld. Concurrent calls share one run.
 */
export function doctorRunner(dataRoot: string, isActive: () => boolean): () => Promise<Finding[]> {
  let running: Promise<Finding[]> | undefined;
  const runDoctor = (): Promise<Finding[]> =>
    new Promise<string>((resolve, reject) => {
      const args = [
        "doctor",
        "--json",
        "--data-root",
        dataRoot,
        "--for-creeld",
        isActive() ? "active" : "inactive",
      ];
      // The exit code is 1 if a check fails, so success is judged by the output.
      execFile(join(root, "bin/creel"), args, { timeout: TIMEOUT_MS }, (error, stdout) => {
        if (stdout.endsWith("}\n")) return resolve(stdout);
        const cause = error?.killed ? `timed out after ${TIMEOUT_MS / 1000} s` : error?.message;
        reject(new CreelError("internal", { message: `creel doctor failed on this node: ${cause}` }));
      });
    }).then((text) => (JSON.parse(text) as { findings: Finding[] }).findings);
  return () => (running ??= runDoctor().finally(() => (running = undefined)));
}
