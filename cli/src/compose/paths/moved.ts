// Paths are recorded as the compose file names them. If that file moves, `./data` may become `../data`.
import { hostname } from "node:os";
import { posix, resolve } from "node:path";
import type { StackSource } from "@creel/shared/api/stack-records";
import { repositoryOf, splitRepository } from "./git.ts";

/** Where the last deployment's compose file was, as a folder of this machine; undefined if that cannot be known. */
export function lastFolder(last: StackSource | undefined, folder: string): string | undefined {
  if (!last) return undefined;
  const own = last.Repository && repositoryOf(folder);
  if (last.Repository && own) {
    const [was, is] = [splitRepository(last.Repository), splitRepository(own)];
    return was.name === is.name
      ? resolve(folder, posix.relative(`/${is.within}`, `/${was.within}`))
      : undefined;
  }
  const host = `${hostname()}:`;
  return last.Folder.startsWith(host) ? last.Folder.slice(host.length) : undefined;
}
