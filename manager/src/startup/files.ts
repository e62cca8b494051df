import { mkdir, readFile } from "node:fs/promises";
import { dirname } from "node:path";
import { unless } from "@creel/shared";
import { writeDurably } from "@creel/shared/durable-file";
import { removeTree } from "@creel/shared/remove-tree";

/** Access to a manager's small state files. The simulator has its own implementation. */
export interface Files {
  /** The file's text; undefined if it does not exist. */
  read(path: string): Promise<string | undefined>;
  /** Replaces the file atomically and syncs it to the disk. */
  write(path: string, data: string): Promise<void>;
  removeTree(path: string): Promise<void>;
}

/** Files on the disk, readable only by their owner. */
export const diskFiles: Files = {
  read: (path) => readFile(path, "utf8").catch(unless("ENOENT")),
  async write(path, data) {
    await mkdir(dirname(path), { recursive: true, mode: 0o700 });
    await writeDurably(path, data, { mode: 0o600 });
  },
  removeTree,
};
