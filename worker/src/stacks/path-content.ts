import { createHash } from "node:crypto";
import { opendir, stat } from "node:fs/promises";
import { isPlaceholder } from "@creel/shared/data-files";

/**
 * Identifies a path by its inode, so nodes that share it over NFS get the same value. "" if it is empty, undefined if missing.
 */
export async function fingerprintOf(path: string): Promise<string | undefined> {
  const stats = await stat(path, { bigint: true }).catch(({ code }: NodeJS.ErrnoException) => code ?? "");
  // a path that root may not access cannot be mounted either; any other error may hide data
  if (typeof stats === "string")
    return /^E(NOENT|NOTDIR|ACCES|LOOP|NAMETOOLONG)$/.test(stats) ? undefined : "unreadable";
  const fingerprint = createHash("sha256")
    .update(`${stats.ino} ${stats.birthtimeNs}`)
    .digest("hex")
    .slice(0, 16);
  if (!stats.isDirectory()) return stats.isFile() && stats.size === 0n ? "" : fingerprint;
  try {
    for await (const { name } of await opendir(path))
      if (!isPlaceholder(name) && name !== "lost+found") return fingerprint;
    return "";
  } catch {
    // a file server may not let root read it
    return fingerprint;
  }
}
