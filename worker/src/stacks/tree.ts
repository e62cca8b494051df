// Syncs a file tree that a client has uploaded into a directory that tasks may also write to.

import { posix } from "node:path";
import { invalid, maxOf } from "@creel/shared";
import { dataPathsIn, entryDigest, isWithin } from "@creel/shared/data-files";
import { FileTree, type TreeEntry } from "@creel/shared/gen/cluster/v1/task_options.ts";
import { MAX_SENT_BYTES, MAX_SENT_FILES, SENT_SUBPATH } from "@creel/shared/stack";
import { migrateFile } from "../migrations.ts";
import type { Folder, Owner } from "./folder.ts";
import { ROOT, readRecord, type SentEntry, type SentRecord, writeRecord } from "./sent-record.ts";
import { writeEntries } from "./write-entries.ts";

/** Suffixes of a database's journal and lock files, as in `app.db-wal`. */
const JOURNAL = /^[-.](wal|shm|journal|lock|log|idx)\b/;

/** Reads a tree that a client has sent. Its paths begin with {@link SENT_SUBPATH}. */
export function decodeTree(data: Buffer): FileTree {
  const { entries, kept, remove, ...rest } = FileTree.decode(data);
  const isValid = ({ path, type }: TreeEntry, i: number) =>
    ["file", "folder", "link"].includes(type) &&
    (i === 0 ? path === "" && type !== "link" : path.split("/").every((name) => !/^\.{0,2}$|\0/.test(name)));
  if (entries.length === 0 || entries.length > MAX_SENT_FILES + 1 || !entries.every(isValid))
    throw invalid("the files that were sent with the stack are damaged");
  const inVolume = (path: string) => (path ? `${SENT_SUBPATH}/${path}` : SENT_SUBPATH);
  return {
    ...rest,
    entries: entries.map((entry) => ({ ...entry, mode: entry.mode & 0o777, path: inVolume(entry.path) })),
    kept: kept.map(inVolume),
    remove: remove.map(inVolume),
  };
}

/**
 * Applies a tree by a three-way comparison of the new tree, the record of the last one, and the directory's content. Writes
 * changed files, and removes those in `tree.remove` or, in a rollback, those added by later trees. Data paths and changes made
 * by tasks are preserved.
 *
 * Returns the conflicting paths. If there are any, or with `dryRun`, no file is written.
 */
export async function writeTree(
  root: Folder,
  stored: FileTree,
  user: Owner,
  { dryRun = false } = {},
): Promise<string[]> {
  const last = await readRecord(root);
  if (last && !dryRun && last.owner.uid === 0 && user.uid !== 0) await transferOwnership(root, last, user);
  const { tree } = migrateFile("upload", { tree: stored, hasInitialData: last?.once ?? false });
  if (last && tree.once) return [];
  const record: SentRecord = last ?? { owner: ROOT, entries: new Map(), trees: new Map(), once: tree.once };
  const wanted = new Map<string, SentEntry>(
    tree.entries.map(({ path, type, data, mode }) => [path, { digest: entryDigest(type, data), mode }]),
  );
  const { id } = tree;
  const isNew = !record.trees.has(id);
  const treeNumber = record.trees.get(id) ?? maxOf([...record.trees.values()], 0) + 1;
  // root can use the files of any user
  const owner = user.uid === 0 ? record.owner : user;
  const isSameOwner = owner.uid === record.owner.uid && owner.gid === record.owner.gid;
  const kept = [...tree.kept, ...dataPathsIn(tree.entries)];
  const isData = (path: string) => tree.once || kept.some((each) => isWithin(each, path));

  const toWrite: TreeEntry[] = [];
  const conflicts: string[] = [];
  for (const entry of tree.entries) {
    const [next, previous] = [wanted.get(entry.path)!, record.entries.get(entry.path)];
    const isUnchanged = next.digest === previous?.digest;
    const isUpToDate = isUnchanged && next.mode === previous.mode && isSameOwner;
    if (isUpToDate || (last && isData(entry.path))) continue;
    const found = await digestAt(root, entry.path);
    if (found === next.digest || (found === undefined && !isUnchanged)) toWrite.push(entry);
    else if (isUnchanged || isData(entry.path)) continue;
    else if (isNew && tree.overwrite) toWrite.push(entry);
    else if (found === previous?.digest && !(isNew && (await isInUse(root, entry, record))))
      toWrite.push(entry);
    else conflicts.push(entry.path);
  }
  if (dryRun || conflicts.length > 0) return conflicts;

  const obsolete: string[] = [];
  const removed = new Set(isNew ? tree.remove : []);
  for (const [path, { digest, since = 0 }] of [...record.entries].reverse()) {
    const next = wanted.get(path);
    const isObsolete = next
      ? (next.digest === "folder") !== (digest === "folder")
      : removed.has(path) || since > treeNumber;
    if (!isObsolete || isData(path)) continue;
    if ((await digestAt(root, path)) === digest) obsolete.push(path);
    if (!next) record.entries.delete(path);
  }
  await writeEntries(root, obsolete, toWrite, owner);
  for (const [path, next] of wanted) {
    const previous = record.entries.get(path);
    record.entries.set(path, { ...next, since: previous ? (previous.since ?? 0) : treeNumber });
  }
  record.trees.set(id, treeNumber);
  await writeRecord(root, { ...record, owner, once: tree.once });
  return [];
}

/** Changes the owner of files that were written for root, or for a read-only task, to `user`. */
async function transferOwnership(root: Folder, record: SentRecord, user: Owner): Promise<void> {
  for (const path of record.entries.keys())
    await root.at(path, async (parent, name) => {
      if ((await parent.read(name, 0))?.stats.uid === 0) await parent.setOwner(name, user);
    });
  record.owner = user;
  await writeRecord(root, record);
}

/**
 * Whether an unchanged file may still be part of a task's data: tasks have created its journal, or it is an untracked binary
 * with task-written files next to it.
 */
async function isInUse(
  root: Folder,
  { path, data, tracked }: TreeEntry,
  record: SentRecord,
): Promise<boolean> {
  if (path === SENT_SUBPATH) return false;
  const own = posix.basename(path);
  const beside = (await root.at(path, (parent) => parent.files())) ?? [];
  const written = beside.filter((name) => !record.entries.has(posix.join(posix.dirname(path), name)));
  const isJournal = (name: string) => name.startsWith(own) && JOURNAL.test(name.slice(own.length));
  return written.some(isJournal) || (written.length > 0 && !tracked && data.includes(0));
}

/** Creates an empty file or directory as a mount point, unless the path exists. The owner defaults to the parent's. */
export async function makeMountPoint(
  root: Folder,
  path: string,
  isFile: boolean,
  user?: Owner,
): Promise<void> {
  if (await root.at(path, (parent, name) => parent.read(name, 0))) return;
  if (path.includes("/")) await makeMountPoint(root, posix.dirname(path), false, user);
  await root.at(path, async (parent, name) => {
    const owner = user ?? (await parent.owner());
    await (isFile
      ? parent.writeFile(name, Buffer.alloc(0), 0o644, owner)
      : parent.writeFolder(name, 0o755, owner));
  });
}

async function digestAt(root: Folder, path: string): Promise<string | undefined> {
  const found = await root.at(path, (parent, name) => parent.read(name, MAX_SENT_BYTES));
  if (!found) return undefined;
  if (found.stats.isDirectory()) return entryDigest("folder", undefined);
  return entryDigest(found.stats.isSymbolicLink() ? "link" : "file", found.data);
}
