import { posix } from "node:path";
import { invalid, maxOf } from "@creel/shared";
import { dataPathsIn, entryDigest, isWithin } from "@creel/shared/data-files";
import { FileTree, type TreeEntry } from "@creel/shared/gen/cluster/v1/task_options.ts";
import { MAX_SENT_BYTES, MAX_SENT_FILES, SENT_SUBPATH } from "@creel/shared/stack";
import type { Folder, Owner } from "./folder.ts";
import {
  idByContent,
  ROOT,
  readRecord,
  type SentEntry,
  type SentRecord,
  writeRecord,
} from "./sent-record.ts";
import { writeEntries } from "./write-entries.ts";

/** What follows the name of a database in that of the file with its latest changes. */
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
 * Brings a folder that tasks may have written to up to date: writes what has changed since the last tree, and removes what this one
 * says, or what later ones have added to it. Data and what tasks have written stay. Returns the paths whose change could destroy
 * that; then, and with `dryRun`, nothing is written.
 */
export async function writeTree(
  root: Folder,
  tree: FileTree,
  user: Owner,
  { dryRun = false } = {},
): Promise<string[]> {
  const last = await readRecord(root);
  if (last && !dryRun && last.owner.uid === 0 && user.uid !== 0) await handOver(root, last, user);
  if (last && (tree.once || (last.once && tree.id === ""))) return [];
  const record: SentRecord = last ?? { owner: ROOT, entries: new Map(), trees: new Map(), once: tree.once };
  const wanted = new Map<string, SentEntry>(
    tree.entries.map(({ path, type, data, mode }) => [path, { digest: entryDigest(type, data), mode }]),
  );
  const id = tree.id || idByContent(wanted);
  const isNew = !record.trees.has(id);
  const number = record.trees.get(id) ?? maxOf([...record.trees.values()], 0) + 1;
  // root can use the files of any user
  const owner = user.uid === 0 ? record.owner : user;
  const isSameOwner = owner.uid === record.owner.uid && owner.gid === record.owner.gid;
  const kept = [...tree.kept, ...dataPathsIn(tree.entries)];
  const isData = (path: string) => tree.once || kept.some((each) => isWithin(each, path));

  const due: TreeEntry[] = [];
  const conflicts: string[] = [];
  for (const entry of tree.entries) {
    const [is, was] = [wanted.get(entry.path)!, record.entries.get(entry.path)];
    const isUnchanged = is.digest === was?.digest;
    if ((last && isData(entry.path)) || (isUnchanged && is.mode === was.mode && isSameOwner)) continue;
    const found = await digestAt(root, entry.path);
    if (found === is.digest || (found === undefined && !isUnchanged)) due.push(entry);
    else if (isUnchanged || isData(entry.path)) continue;
    else if (isNew && tree.overwrite) due.push(entry);
    else if (found === was?.digest && !(isNew && (await isInUse(root, entry, record)))) due.push(entry);
    else conflicts.push(entry.path);
  }
  if (dryRun || conflicts.length > 0) return conflicts;

  const obsolete: string[] = [];
  const removed = new Set(isNew ? tree.remove : []);
  for (const [path, { digest, since = 0 }] of [...record.entries].reverse()) {
    const is = wanted.get(path);
    const goes = is
      ? (is.digest === "folder") !== (digest === "folder")
      : removed.has(path) || since > number;
    if (!goes || isData(path)) continue;
    if ((await digestAt(root, path)) === digest) obsolete.push(path);
    if (!is) record.entries.delete(path);
  }
  await writeEntries(root, obsolete, due, owner);
  for (const [path, is] of wanted) {
    const was = record.entries.get(path);
    record.entries.set(path, { ...is, since: was ? (was.since ?? 0) : number });
  }
  record.trees.set(id, number);
  await writeRecord(root, { ...record, owner, once: tree.once });
  return [];
}

/** Gives a user the files that were written for root, or for a task that only reads. */
async function handOver(root: Folder, record: SentRecord, user: Owner): Promise<void> {
  for (const path of record.entries.keys())
    await root.at(path, async (parent, name) => {
      if ((await parent.read(name, 0))?.stats.uid === 0) await parent.setOwner(name, user);
    });
  record.owner = user;
  await writeRecord(root, record);
}

/** Whether a file that tasks have not changed may still be a part of their data: they have written its journal, or beside a binary one. */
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

/** Creates an empty file or folder for a mount, unless there is something. Without `user`, it gets the owner of its folder. */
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
  return (
    found &&
    entryDigest(
      found.stats.isDirectory() ? "folder" : found.stats.isSymbolicLink() ? "link" : "file",
      found.data,
    )
  );
}
