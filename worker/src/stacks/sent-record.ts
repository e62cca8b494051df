import { createHash } from "node:crypto";
import { MAX_SENT_BYTES } from "@creel/shared/stack";
import type { Folder, Owner } from "./folder.ts";

/** The file beside the sent ones that says what was written. */
const RECORD = "sent.json";
const MAX_TREES = 100;
/** The owner of what belongs to no task. */
export const ROOT: Owner = { uid: 0, gid: 0 };

/** A file or folder as it was sent. `since`: the number of the first tree that had it. */
export interface SentEntry {
  digest: string;
  mode: number;
  since?: number;
}

/** What was sent into a volume. */
export interface SentRecord {
  owner: Owner;
  entries: Map<string, SentEntry>;
  /** The number of each tree that was written, by its id. They count up. */
  trees: Map<string, number>;
  /** The volume was filled as data. */
  once: boolean;
}

/** The id of a tree of release 0.3.0, which has none of its own. */
export function idByContent(entries: Map<string, SentEntry>): string {
  const listed = [...entries].map(([path, { digest, mode }]) => [path, digest, mode]);
  return createHash("sha256").update(JSON.stringify(listed)).digest("hex");
}

/** Undefined if nothing was ever sent. A damaged record is an empty one. */
export async function readRecord(root: Folder): Promise<SentRecord | undefined> {
  const found = await root.read(RECORD, MAX_SENT_BYTES);
  if (!found) return undefined;
  try {
    const stored = JSON.parse(`${found.data}`) as {
      owner: Owner;
      entries: [string, SentEntry][];
      trees?: [string, number][];
      once?: boolean;
    };
    const entries = new Map(stored.entries.filter(([path]) => !path.split("/").includes("..")));
    return {
      owner: { uid: Number(stored.owner.uid), gid: Number(stored.owner.gid) },
      entries,
      trees: new Map(stored.trees ?? [[idByContent(entries), 0]]),
      once: stored.once === true,
    };
  } catch {
    // with an empty record, no file that differs is replaced
    return { owner: ROOT, entries: new Map(), trees: new Map(), once: false };
  }
}

/** Replaces the record in one step. */
export function writeRecord(root: Folder, { owner, entries, trees, once }: SentRecord): Promise<void> {
  const text = JSON.stringify({ owner, entries: [...entries], trees: [...trees].slice(-MAX_TREES), once });
  return root.writeFile(RECORD, Buffer.from(text), 0o600, ROOT);
}
