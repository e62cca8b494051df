// Measures disk usage in the data root, except for images, container layers, volumes and build cache, which the engine
// measures.
import { execFile } from "node:child_process";
import { readdir } from "node:fs/promises";
import type { OwnFiles } from "@creel/shared/api/system";

const MEASURED_BY_ENGINE = /^(content|overlay2|btrfs|vfs|devicemapper|volumes|build)$/;
const PARTIAL_DOWNLOADS = "content/ingest";
const TIMEOUT_MS = 10 * 60_000;

function kindOf(name: string): keyof OwnFiles {
  if (/^(containers|kept-logs|audit|proxy)$|\.log(\.1)?$/.test(name)) return "Logs";
  if (name === "swarm") return "ClusterState";
  return name === "backups" ? "BackupCache" : "Other";
}

/** Returns the size of each category in bytes. */
export async function measureOwnFiles(dataRoot: string): Promise<OwnFiles> {
  const names = (await readdir(dataRoot)).filter((name) => !MEASURED_BY_ENGINE.test(name));
  const output = await new Promise<string>((resolve, reject) => {
    const args = ["-sxk", "--", ...names, PARTIAL_DOWNLOADS];
    // du exits with 1 if a file disappears meanwhile
    execFile("du", args, { cwd: dataRoot, timeout: TIMEOUT_MS }, (error, stdout) =>
      error && error.code !== 1 ? reject(error) : resolve(stdout),
    );
  });
  const sizes: OwnFiles = { Logs: 0, ClusterState: 0, BackupCache: 0, Other: 0 };
  for (const [, kilobytes, name = ""] of output.matchAll(/^(\d+)\t(.*)$/gm))
    sizes[kindOf(name)] += 1024 * Number(kilobytes);
  return sizes;
}
