import { existsSync, statfsSync } from "node:fs";
import { totalmem } from "node:os";
import { dirname } from "node:path";
import { binarySize } from "../../output/format.ts";
import { checkResult, type Finding } from "./check-result.ts";

const GIB = 1024 ** 3;
const MIN_FREE_BYTES = 2 * GIB;
const MIN_MEMORY_BYTES = GIB / 2;
const MAX_USED_FRACTION = 0.95;

/** File systems by statfs magic number. `means` explains why one is unsuitable for the data root. */
const FILE_SYSTEMS: Record<number, { name: string; means?: string }> = {
  61267: { name: "ext4" },
  1481003842: { name: "xfs" },
  2435016766: { name: "btrfs" },
  16914836: { name: "tmpfs", means: "its data is lost on reboot" },
  801189825: { name: "zfs", means: "overlay2 needs OpenZFS 2.2 or newer there" },
  4076150800: { name: "f2fs" },
  2035054128: {
    name: "overlay",
    means: "overlay2 does not work on top of overlayfs: move the daemon's --data-root",
  },
  26985: {
    name: "nfs",
    means: "overlay2 does not work on NFS, and locks may be lost: move the daemon's --data-root",
  },
  1702057286: { name: "fuse", means: "overlay2 does not work on most FUSE file systems" },
};

/** Checks the data root's file system, its free space, and the machine's memory. */
export function checkDisk(dataRoot: string): Finding[] {
  let dir = dataRoot;
  while (!existsSync(dir)) dir = dirname(dir);
  const disk = statfsSync(dir);
  const kind = FILE_SYSTEMS[disk.type] ?? { name: `type 0x${disk.type.toString(16)}` };
  const free = disk.bavail * disk.bsize;
  const used = 1 - disk.bavail / Math.max(1, disk.blocks);
  const percent = `${Math.round(used * 100)}% used`;
  const inodes = disk.files === 0 ? 1 : disk.ffree / disk.files;
  return [
    checkResult(
      "disk",
      "file system",
      kind.means === undefined,
      `${kind.name} at ${dataRoot}`,
      "poor",
      kind.means ?? "",
    ),
    checkResult(
      "disk",
      "free",
      free >= MIN_FREE_BYTES && used < MAX_USED_FRACTION,
      `${binarySize(free)} (${percent})`,
      free < MIN_FREE_BYTES / 8 ? "missing" : "poor",
      "images and logs need disk space: free some, or start the daemon with another --data-root",
    ),
    checkResult(
      "disk",
      "inodes",
      inodes > 0.05,
      disk.files === 0 ? "no fixed number" : `${Math.round(inodes * 100)}% free`,
      "poor",
      "layers contain many small files: free some inodes",
    ),
    checkResult(
      "disk",
      "memory",
      totalmem() >= MIN_MEMORY_BYTES,
      binarySize(totalmem()),
      "poor",
      "a node should have at least 512 MiB",
    ),
  ];
}
