import { opendirSync, statSync } from "node:fs";

/** Whether the path is a file, or a directory with an entry other than `ignored`. */
export function hasContent(path: string, ignored?: string): boolean {
  const stats = statSync(path, { throwIfNoEntry: false });
  if (!stats?.isDirectory()) return stats !== undefined;
  const directory = opendirSync(path);
  try {
    return [directory.readSync(), directory.readSync()].some(
      (entry) => entry !== null && entry.name !== ignored,
    );
  } finally {
    directory.closeSync();
  }
}
