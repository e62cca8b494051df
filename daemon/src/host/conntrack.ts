import { existsSync, globSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Logger, messageOf } from "@creel/shared";

/** An entry takes about 320 bytes, so a full table takes 4% of the memory. */
const MEMORY_PER_ENTRY = 8192;
/** The kernel's own size for machines with more than 4 GiB. */
const MAX_ENTRIES = 262_144;
const SETTINGS = ["etc/{,ufw/}sysctl.conf", "{etc,run,lib,usr/lib,usr/local/lib}/sysctl.d/*.conf"];
const SETS_SIZE = /^[ \t]*-?net[./](netfilter[./])?nf_conntrack_(max|buckets)\s*=/m;

/** Enlarges the conntrack table of the machine at `root`, unless its operator has chosen a size. */
export function sizeConntrackTable(
  root: string,
  memoryBytes: number,
  logger: Pick<Logger, "info" | "warn">,
): void {
  const path = (name: string): string => join(root, `proc/sys/net/netfilter/nf_conntrack_${name}`);
  const read = (name: string): number => Number(readFileSync(path(name), "utf8"));
  const wanted = Math.min(Math.floor(memoryBytes / MEMORY_PER_ENTRY / 1024) * 1024, MAX_ENTRIES);
  try {
    const size = read("max");
    // by default a bucket has one entry, or four before Linux 5.15
    const isDefault = [1, 4].includes(size / read("buckets"));
    if (size >= wanted || !isDefault || isConfigured(root)) return;
    writeFileSync(path("max"), `${wanted}`);
    writeFileSync(path("buckets"), `${wanted}`);
    logger.info({ from: size, to: wanted }, "enlarged the conntrack table");
  } catch (error) {
    logger.warn({ error: messageOf(error) }, "cannot enlarge the conntrack table");
  }
}

function isConfigured(root: string): boolean {
  return globSync(SETTINGS, { cwd: root })
    .map((file) => join(root, file))
    .some((file) => existsSync(file) && SETS_SIZE.test(readFileSync(file, "utf8")));
}
