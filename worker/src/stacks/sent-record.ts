// The manifest of the files that `creel up` has uploaded into a volume, used to distinguish them from changes made by tasks.

import { MAX_SENT_BYTES } from "@creel/shared/stack";
import { migrateFile } from "../migrations.ts";
import type { Folder, Owner } from "./folder.ts";

/** Stored next to the sent files. */
const RECORD = "sent.json";
const MAX_TREES = 100;
export const ROOT: Owner = { uid: 0, gid: 0 };

/** A file or folder as it was sent. `since`: the number of the first tree that had it. */
export interface SentEntry {
  digest: string;
  mode: number;
  since?: number;
}

export interface SentRecord {
  owner: Owner;
  entries: Map<string, SentEntry>;
  /** The sequence number of each tree (one upload) that was written, by tree id. */
  trees: Map<string, number>;
  /** Whether the files were written once as initial data, and are not updated. */
  once: boolean;
}

/** Undefined if nothing was ever sent. A damaged record is an empty one. */
export async function readRecord(root: Folder): Promise<SentRecord | undefined> {
  const found = await root.read(RECORD, MAX_SENT_BYTES);
  if (!found) return undefined;
  try {
    const stored = migrateFile("sent-record", JSON.parse(`${found.data}`)) as {
      owner: Owner;
      entries: [string, SentEntry][];
      trees: [string, number][];
      once?: boolean;
    };
    const entries = new Map(stored.entries.filter(([path]) => !path.split("/").includes("..")));
    return {
      owner: { uid: Number(stored.owner.uid), gid: Number(stored.owner.gid) },
      entries,
      trees: new Map(stored.trees),
      once: stored.once === true,
    };
  } catch {
    // with an empty record, no file that differs is replaced
    return { owner: ROOT, entries: new Map(), trees: new Map(), once: false };
  }
}

/** Replaces the record atomically. */
export function writeRecord(root: Folder, { owner, entries, trees, once }: SentRecord): Promise<void> {
  const text = JSON.stringify({ owner, entries: [...entries], trees: [...trees].slice(-MAX_TREES), once });
  return root.writeFile(RECORD, Buffer.from(text), 0o600, ROOT);
}
