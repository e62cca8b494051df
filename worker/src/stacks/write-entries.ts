import { posix } from "node:path";
import type { TreeEntry } from "@creel/shared/gen/cluster/v1/task_options.ts";
import type { Folder, Owner } from "./folder.ts";

/** Holds new files until their content is on the disk. */
const STAGING = ".creel-staging";
/** More changes than this are synced with their whole file system, which also waits for the writes of other programs. */
const MAX_SINGLE_SYNCS = 32;

/**
 * Removes and writes entries, and returns once that is on the disk. A file gets its name only after its content was synced:
 * otherwise a power cut could leave it empty, which looks like a container's change.
 */
export async function writeEntries(
  root: Folder,
  removed: string[],
  entries: TreeEntry[],
  owner: Owner,
): Promise<void> {
  const paths = [...removed, ...entries.map(({ path }) => path)];
  if (paths.length === 0) return;
  const syncEach = paths.length <= MAX_SINGLE_SYNCS;
  await withStaging(root, async (staging) => {
    for (const [i, { type, data, mode }] of entries.entries())
      if (type === "file") await staging.createFile(`${i}`, data, mode, owner, { sync: syncEach });
    if (!syncEach) await root.syncFileSystem();
    for (const path of removed) await root.at(path, (parent, name) => parent.remove(name));
    for (const [i, { path, type, data, mode }] of entries.entries()) {
      await makeParents(root, path, owner);
      await root.at(path, (parent, name) => {
        if (type === "folder") return parent.writeFolder(name, mode, owner);
        return type === "link" ? parent.writeLink(name, data) : staging.move(`${i}`, parent, name);
      });
    }
  });
  if (!syncEach) return await root.syncFileSystem();
  for (const folder of new Set(paths.map((path) => posix.dirname(path))))
    await root.at(`${folder}/.`, (opened) => opened.sync());
}

async function withStaging(root: Folder, work: (staging: Folder) => Promise<void>): Promise<void> {
  const staging = await root.ensureFolder(STAGING, 0o700);
  const clear = async (): Promise<void> => {
    for (const name of await staging.files()) await staging.remove(name);
  };
  try {
    // a crash may have left files
    await clear();
    await work(staging).finally(clear);
  } finally {
    await staging.close();
    await root.remove(STAGING);
  }
}

async function makeParents(root: Folder, path: string, owner: Owner): Promise<void> {
  const end = path.lastIndexOf("/");
  if (end < 0 || (await root.at(path, async () => true))) return;
  await makeParents(root, path.slice(0, end), owner);
  await root.at(path.slice(0, end), (parent, name) => parent.writeFolder(name, 0o755, owner));
}
