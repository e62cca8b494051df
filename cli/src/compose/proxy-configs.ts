// Finds the configuration of a proxy in a project's mounts and build contexts.
import { type Dirent, readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { decodeText } from "@creel/shared/text";

/** The files in which proxies such as nginx and HAProxy name their backends. */
const PROXY_FILE = /\.(conf|cfg|template|tmpl)$/;
const MAX_FILE_BYTES = 256 << 10;
/** Of each mounted folder and build context. */
const MAX_FOLDERS = 50;

/** The text of each such file at or below `path`. */
export function proxyConfigsIn(path: string): string[] {
  return proxyFilesIn(path).map(textOf);
}

/** The path itself, and what looks like a proxy's configuration in the folders nearest to it. */
function proxyFilesIn(root: string): string[] {
  const [folders, files] = [[root], PROXY_FILE.test(root) ? [root] : []];
  for (const path of folders) {
    for (const entry of entriesOf(path)) {
      if (entry.isFile() && PROXY_FILE.test(entry.name)) files.push(join(path, entry.name));
      const isOwn = entry.isDirectory() && !/^(\.|node_modules$)/.test(entry.name);
      if (isOwn && folders.length < MAX_FOLDERS) folders.push(join(path, entry.name));
    }
  }
  return files;
}

function entriesOf(path: string): Dirent[] {
  try {
    return readdirSync(path, { withFileTypes: true });
  } catch {
    // a file, or a path of the nodes
    return [];
  }
}

function textOf(path: string): string {
  try {
    const stats = statSync(path);
    return stats.isFile() && stats.size <= MAX_FILE_BYTES ? decodeText(readFileSync(path)) : "";
  } catch {
    // the stage that needs the file reports this
    return "";
  }
}
