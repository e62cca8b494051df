import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { unless } from "@creel/shared";
import { writeDurably } from "@creel/shared/durable-file";
import type { AssignmentStorage } from "@creel/worker";
import { seal, unseal } from "./sealing.ts";

const NAME = "assignments";

/** The node's last assignments in `dir`, encrypted with the key of its Raft log. */
export function assignmentFile(dir: string, key: Uint8Array, isManager: () => boolean): AssignmentStorage {
  const path = join(dir, NAME);
  return {
    mayHoldKeys: isManager,
    async read() {
      const sealed = await readFile(path).catch(unless("ENOENT"));
      return sealed && unseal(sealed, key, NAME);
    },
    async write(data) {
      await writeDurably(path, seal(data, key, NAME), { mode: 0o600 });
    },
  };
}
