// Recognizes renamed directories by their content, for files that git does not track.
import type { SentListing } from "@creel/shared/api/stack-records";
import { entryDigest } from "@creel/shared/data-files";
import type { TreeEntry } from "@creel/shared/gen/cluster/v1/task_options.ts";

const EMPTY_FILE = entryDigest("file", Buffer.alloc(0));

/**
 * The old paths of files that reappear unchanged in a renamed directory. A directory counts as renamed if it is gone and a new
 * one has more than half of its files. Fewer matches prove nothing: two packages may share a licence or an empty file.
 */
export function renamedFiles(before: SentListing["Entries"], entries: TreeEntry[]): Set<string> {
  const known = new Set(before.map(({ Path }) => Path));
  const present = new Set(entries.map(({ path }) => path));
  const added = entries.filter(({ path }) => !known.has(path));
  const digests = new Map(added.map(({ path, type, data }) => [path, entryDigest(type, data)]));
  const newFolders = added.filter(({ type }) => type === "folder");
  const gone = before.filter(({ Path }) => !present.has(Path));
  const renamed = new Set<string>();
  for (const { Path: from } of gone.filter(({ Digest }) => Digest === "folder")) {
    const files = gone.filter(
      ({ Path, Digest }) => Digest !== "folder" && Path.startsWith(`${from}/`) && !renamed.has(Path),
    );
    for (const { path: to } of newFolders) {
      const same = files.filter(({ Path, Digest }) => digests.get(to + Path.slice(from.length)) === Digest);
      if (same.length * 2 <= files.length || same.every(({ Digest }) => Digest === EMPTY_FILE)) continue;
      for (const { Path } of same) renamed.add(Path);
      break;
    }
  }
  return renamed;
}
