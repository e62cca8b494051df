import { lstatSync, type Stats } from "node:fs";
import { join } from "node:path";
import type { IgnorePatterns, IgnoreResult } from "@creel/shared/text";
import { fsPath, namesIn } from "../../archive/file-names.ts";
import type { ArchiveWriter } from "../container/cp/pack.ts";

/** A directory as the context of a build. */
export interface DirectoryContext {
  root: string;
  /** The Dockerfile's path within the context. */
  dockerfile: string;
  ignore: IgnorePatterns;
  /** Files that the daemon needs even if they are excluded. */
  needed: Set<string>;
  /** Generated files to add to the context, by name. */
  more: Record<string, string | Buffer>;
}

/** A file or directory, by its path in the context. */
export interface ContextFile {
  name: string;
  stat: Stats;
}

/** Lists the entries that the ignore patterns do not exclude. A directory precedes its contents. */
export function filesOf({ root, ignore, needed }: DirectoryContext): ContextFile[] {
  const files: ContextFile[] = [];
  const hasNeeded = (directory: string): boolean =>
    [...needed].some((each) => each.startsWith(`${directory}/`));
  function visit(directory: string, parentResult?: IgnoreResult): void {
    for (const child of namesIn(join(root, directory)).sort()) {
      const name = directory === "" ? child : `${directory}/${child}`;
      const stat = lstatSync(fsPath(`${root}/${name}`));
      const result = ignore.match(name, parentResult);
      const isIncluded = !result.excluded || needed.has(name);
      const count = files.push({ name, stat });
      if (stat.isDirectory() && (!result.excluded || hasNeeded(name) || ignore.mayContainIncluded(name)))
        visit(name, result);
      // an excluded directory is listed only if something in it is
      if (!isIncluded && files.length === count) files.pop();
    }
  }
  visit("");
  return files;
}

/** Writes `files` to the archive, followed by the generated files. */
export async function writeContext(
  writer: ArchiveWriter,
  { root, more }: DirectoryContext,
  files: Iterable<ContextFile>,
): Promise<void> {
  for (const { name, stat } of files) await writer.addEntry(`${root}/${name}`, name, stat);
  for (const [name, text] of Object.entries(more)) await writer.addText(name, text);
}
