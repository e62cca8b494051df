import { spawnSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { renameSync, type Stats } from "node:fs";
import { join } from "node:path";
import { nameBytes } from "../../../archive/file-names.ts";
import type { Header } from "../../../archive/tar-header.ts";

type DeviceNode = Pick<Header, "type" | "devmajor" | "devminor">;

const MKNOD_TYPES: Record<string, string> = { fifo: "p", "character-device": "c", "block-device": "b" };

/** Header fields of a FIFO or device; undefined for other files. */
export function deviceNode(stat: Stats): DeviceNode | undefined {
  if (stat.isFIFO()) return { type: "fifo" };
  const device = BigInt(stat.rdev);
  const numbers = {
    devmajor: Number(((device >> 8n) & 0xfffn) | ((device >> 32n) & ~0xfffn)),
    devminor: Number((device & 0xffn) | ((device >> 12n) & 0xfff00n)),
  };
  if (stat.isCharacterDevice()) return { type: "character-device", ...numbers };
  if (stat.isBlockDevice()) return { type: "block-device", ...numbers };
  return undefined;
}

/** Creates a FIFO or device at or below `root`; false if that is not permitted. */
export function createDeviceNode(
  path: string,
  { type, devmajor = 0, devminor = 0 }: DeviceNode,
  root: string,
): boolean {
  const kind = MKNOD_TYPES[type];
  if (kind === undefined) return false;
  const numbers = kind === "p" ? [] : [String(devmajor), String(devminor)];
  // Node can pass only UTF-8 arguments to mknod, so other names need a temporary name and a rename.
  const created = path.isWellFormed() ? path : join(root, randomUUID());
  if (spawnSync("mknod", ["--", created, kind, ...numbers]).status !== 0) return false;
  renameSync(created, nameBytes(path));
  return true;
}
