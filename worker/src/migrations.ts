// Converts the worker's files when they are read. They stay as they are on the disk, since some are in volumes and backups.

import { createHash } from "node:crypto";
import { entryDigest } from "@creel/shared/data-files";
import type { FileTree } from "@creel/shared/gen/cluster/v1/task_options.ts";
import { type Migrate, type Migration, migrateBy } from "@creel/shared/migrations/migration";

type Entries = [string, { digest: string; mode: number }][];

/** The parts of the records that migrations use. */
export interface WorkerRecords {
  /** sent.json in a volume. */
  "sent-record": { entries: Entries; trees?: [string, number][] };
  /** A tree that is about to be written to a volume, and whether that has initial data. */
  upload: { tree: FileTree; hasInitialData: boolean };
  /** state.json of a WAL receiver. */
  "wal-state": { piece: { to: number }; uploadLimit?: number };
}

/** Oldest first. */
export const WORKER_MIGRATIONS: readonly Migration<WorkerRecords>[] = [
  {
    until: "0.3.0",
    name: "ids of written trees",
    record: "sent-record",
    convert: (stored) => (stored.trees ? stored : { ...stored, trees: [[idByContent(stored.entries), 0]] }),
  },
  { until: "0.3.0", name: "ids of stored trees", record: "upload", convert: withTreeId },
  {
    until: "0.6.0",
    name: "upload limits of the WAL",
    record: "wal-state",
    convert: (stored) => ({ ...stored, uploadLimit: stored.uploadLimit ?? stored.piece.to }),
  },
];

export const migrateFile: Migrate<WorkerRecords> = migrateBy(WORKER_MIGRATIONS);

/** A tree had no id, and did not say whether it is initial data. */
function withTreeId(upload: WorkerRecords["upload"]): WorkerRecords["upload"] {
  const { tree, hasInitialData } = upload;
  if (tree.id !== "") return upload;
  const id = idByContent(
    tree.entries.map(({ path, type, data, mode }) => [path, { digest: entryDigest(type, data), mode }]),
  );
  return { hasInitialData, tree: { ...tree, id, once: tree.once || hasInitialData } };
}

function idByContent(entries: Entries): string {
  const listed = entries.map(([path, { digest, mode }]) => [path, digest, mode]);
  return createHash("sha256").update(JSON.stringify(listed)).digest("hex");
}
