// Paths are recorded as the compose file names them. If that file moves, `./data` may become `../data`.
import { hostname } from "node:os";
import { posix, resolve } from "node:path";
import type { StackSource } from "@creel/shared/api/stack-records";
import { repositoryOf, splitRepository } from "./git.ts";

/** The local directory that corresponds to the last deployment's project directory; undefined if unknown. */
export function lastFolder(last: StackSource | undefined, folder: string): string | undefined {
  if (!last) return undefined;
  const repository = last.Repository && repositoryOf(folder);
  if (last.Repository && repository) {
    const [previous, current] = [splitRepository(last.Repository), splitRepository(repository)];
    return previous.name === current.name
      ? resolve(folder, posix.relative(`/${current.within}`, `/${previous.within}`))
      : undefined;
  }
  const host = `${hostname()}:`;
  return last.Folder.startsWith(host) ? last.Folder.slice(host.length) : undefined;
}
