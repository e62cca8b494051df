import { execFileSync } from "node:child_process";
import { closeSync, ftruncateSync, openSync, rmSync } from "node:fs";

/** A separate file system for a lab. */
export interface Disk {
  kind: "btrfs" | "ext4";
  megabytes: number;
}

/** Creates a file system in a file beside `dir` and mounts it there. Returns a function that removes it. */
export function mountDisk(dir: string, { kind, megabytes }: Disk): () => void {
  const image = `${dir}.${kind}`;
  const file = openSync(image, "w");
  ftruncateSync(file, megabytes * 2 ** 20);
  closeSync(file);
  try {
    execFileSync(`mkfs.${kind}`, ["-q", image]);
    // btrfs frees deleted subvolumes on commit, so commit every second instead of every 30
    const options = kind === "btrfs" ? "loop,commit=1" : "loop";
    execFileSync("mount", ["-o", options, image, dir]);
  } catch (error) {
    rmSync(image);
    throw error;
  }
  return () => {
    execFileSync("umount", [dir]);
    rmSync(image);
  };
}
