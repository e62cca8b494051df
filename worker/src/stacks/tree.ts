import { createHash } from "node:crypto";
import { CreelError } from "@creel/shared";
import { FileTree, type TreeEntry } from "@creel/shared/gen/cluster/v1/task_options.ts";
import { MAX_SENT_BYTES, MAX_SENT_FILES, SENT_SUBPATH } from "@creel/shared/stack";
import type { Folder, Owner } from "./folder.ts";

/** The file beside the sent ones that says what was written last. */
const RECORD = "sent.json";
/** The owner of what belongs to no task. */
export const ROOT: Owner = { uid: 0, gid: 0 };

/** What was sent, by path. */
interface SentRecord {
  owner: Owner;
  entries: Map<string, { digest: string; mode: number }>;
}

/** Reads a tree that a client has sent. Its paths begin with {@link SENT_SUBPATH}. */
export function decodeTree(data: Buffer): TreeEntry[] {
  const { entries } = FileTree.decode(data);
  const isValid = ({ path, type }: TreeEntry, i: number) =>
    ["file", "folder", "link"].includes(type) &&
    (i === 0 ? path === "" && type !== "link" : path.split("/").every((name) => !/^\.{0,2}$|\0/.test(name)));
  if (entries.length === 0 || entries.length > MAX_SENT_FILES + 1 || !entries.every(isValid))
    throw new CreelError("invalid_parameter", {
      message: "the files that were sent with the stack are damaged",
    });
  return entries.map((entry) => ({
    ...entry,
    mode: entry.mode & 0o777,
    path: entry.path ? `${SENT_SUBPATH}/${entry.path}` : SENT_SUBPATH,
  }));
}

/**
 * Brings a folder that tasks may have written to up to date: writes what has changed since the last time, and removes what is no
 * longer sent. What tasks have written stays. Returns the paths that both have changed; then, and with `dryRun`, nothing is written.
 */
export async function writeTree(
  root: Folder,
  entries: TreeEntry[],
  user: Owner,
  { dryRun = false } = {},
): Promise<string[]> {
  const last = await readRecord(root);
  // root can use the files of any user
  const owner = user.uid === 0 ? last.owner : user;
  const isSameOwner = owner.uid === last.owner.uid && owner.gid === last.owner.gid;
  const wanted = new Map(
    entries.map(({ path, type, data, mode }) => [path, { digest: digestOf(type, data), mode }]),
  );
  const due: TreeEntry[] = [];
  const conflicts: string[] = [];
  for (const entry of entries) {
    const [is, was] = [wanted.get(entry.path)!, last.entries.get(entry.path)];
    if (is.digest === was?.digest && is.mode === was.mode && isSameOwner) continue;
    const found = await digestAt(root, entry.path);
    if (found === undefined || found === is.digest || found === was?.digest) due.push(entry);
    else if (is.digest !== was?.digest) conflicts.push(entry.path);
  }
  if (dryRun || conflicts.length > 0) return conflicts;

  const isFolder = (digest: string | undefined) => digest === "folder";
  for (const [path, { digest }] of [...last.entries].reverse()) {
    const stays = wanted.has(path) && isFolder(wanted.get(path)!.digest) === isFolder(digest);
    if (!stays && (await digestAt(root, path)) === digest)
      await root.at(path, (parent, name) => parent.remove(name));
  }
  for (const { path, type, data, mode } of due) {
    await makeParents(root, path, owner);
    await root.at(path, (parent, name) => {
      if (type === "folder") return parent.writeFolder(name, mode, owner);
      return type === "link" ? parent.writeLink(name, data) : parent.writeFile(name, data, mode, owner);
    });
  }
  await root.writeFile(RECORD, Buffer.from(JSON.stringify({ owner, entries: [...wanted] })), 0o600, ROOT);
  return [];
}

/** Creates an empty file or folder for a mount, unless there is something. */
export async function makeMountPoint(root: Folder, path: string, isFile: boolean): Promise<void> {
  await makeParents(root, path, ROOT);
  await root.at(path, async (parent, name) => {
    if (await parent.read(name, 0)) return;
    await (isFile
      ? parent.writeFile(name, Buffer.alloc(0), 0o644, ROOT)
      : parent.writeFolder(name, 0o755, ROOT));
  });
}

async function makeParents(root: Folder, path: string, owner: Owner): Promise<void> {
  const end = path.lastIndexOf("/");
  if (end < 0 || (await root.at(path, async () => true))) return;
  await makeParents(root, path.slice(0, end), owner);
  await root.at(path.slice(0, end), (parent, name) => parent.writeFolder(name, 0o755, owner));
}

function digestOf(type: string, data: Buffer | undefined): string {
  return type === "folder" || !data ? type : `${type} ${createHash("sha256").update(data).digest("hex")}`;
}

async function digestAt(root: Folder, path: string): Promise<string | undefined> {
  const found = await root.at(path, (parent, name) => parent.read(name, MAX_SENT_BYTES));
  return (
    found &&
    digestOf(
      found.stats.isDirectory() ? "folder" : found.stats.isSymbolicLink() ? "link" : "file",
      found.data,
    )
  );
}

/** A missing or damaged record is an empty one: then no file that differs is replaced. */
async function readRecord(root: Folder): Promise<SentRecord> {
  const { data } = (await root.read(RECORD, MAX_SENT_BYTES)) ?? {};
  try {
    const { owner, entries } = JSON.parse(`${data}`) as { owner: Owner; entries: [string, never][] };
    const isInside = ([path]: [string, never]) => !path.split("/").includes("..");
    return {
      owner: { uid: Number(owner.uid), gid: Number(owner.gid) },
      entries: new Map(entries.filter(isInside)),
    };
  } catch {
    return { owner: ROOT, entries: new Map() };
  }
}
