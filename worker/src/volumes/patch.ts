// A database changes a few pages of large files. Between local folders, rsync rewrites or checksums such a file whole; comparing is faster.
import { constants } from "node:fs";
import { type FileHandle, lstat, open, readlink, realpath } from "node:fs/promises";
import { join } from "node:path";
import type { StepContext } from "./environment.ts";
import { outputOf } from "./programs.ts";

/** Smaller files are copied whole. */
export const LARGE_BYTES: number = 1 << 20;
const BYTES = { read: 2 << 20, skip: 64 << 10, page: 4 << 10 };
const READERS = 3;

/** Updates a large file's copy in place, writing only differing pages, and sets its mtime. False if rsync must copy it. */
export async function patchFile(
  context: Pick<StepContext, "signal" | "clock">,
  from: string,
  to: string,
  name: string,
): Promise<boolean> {
  await using copy = await openLarge(to, name, constants.O_RDWR);
  await using source = copy && (await openLarge(from, name, constants.O_RDONLY));
  if (!copy || !source) return false;
  const { size, mtimeNs } = await source.stat({ bigint: true });
  await copy.truncate(Number(size));
  let next = 0;
  const compare = async (): Promise<void> => {
    const [wanted, present] = [Buffer.alloc(BYTES.read), Buffer.alloc(BYTES.read)];
    while (next < size) {
      context.signal.throwIfAborted();
      const position = next;
      next += BYTES.read;
      const [{ bytesRead }] = await Promise.all([
        source.read(wanted, { position }),
        copy.read(present, { position }),
      ]);
      for (const [start, end] of differences(wanted.subarray(0, bytesRead), present))
        await writeAt(copy, wanted.subarray(start, end), position + start);
    }
  };
  await Promise.all(Array.from({ length: READERS }, compare));
  // Node cannot set nanoseconds
  const time = `@${mtimeNs / 1_000_000_000n}.${String(mtimeNs % 1_000_000_000n).padStart(9, "0")}`;
  await outputOf(context, ["touch", "-h", "-m", "-d", time, join(to, name)]);
  return true;
}

/** The start and end of each run of pages in which `present` differs from `wanted`. */
export function* differences(wanted: Buffer, present: Buffer): Generator<[number, number]> {
  const differs = (start: number, bytes: number): boolean => {
    const stop = Math.min(start + bytes, wanted.length);
    return start < stop && wanted.compare(present, start, stop, start, stop) !== 0;
  };
  for (let at = 0; at < wanted.length; ) {
    if (!differs(at, BYTES.skip)) {
      at += BYTES.skip;
      continue;
    }
    while (!differs(at, BYTES.page)) at += BYTES.page;
    const start = at;
    while (differs(at, BYTES.page)) at += BYTES.page;
    yield [start, Math.min(at, wanted.length)];
  }
}

/** Writes all of the data. */
export async function writeAt(file: FileHandle, data: Buffer, position: number): Promise<void> {
  for (let done = 0; done < data.length; )
    done += (await file.write(data, done, data.length - done, position + done)).bytesWritten;
}

/** Opens a large regular file without hard links. Undefined for anything else, or if a symlink redirects the path. */
export async function openLarge(
  folder: string,
  name: string,
  flags: number,
): Promise<FileHandle | undefined> {
  // rsync handles a file that has vanished
  const stats = await lstat(join(folder, name)).catch(() => undefined);
  if (!stats?.isFile() || stats.nlink > 1 || stats.size < LARGE_BYTES || stats.mtimeMs < 0) return undefined;
  const path = join(await realpath(folder), name);
  // rsync handles a file that cannot be opened
  const file = await open(path, flags | constants.O_NOFOLLOW | constants.O_NONBLOCK).catch(() => undefined);
  if (file && (await readlink(`/proc/self/fd/${file.fd}`)) === path && (await file.stat()).isFile())
    return file;
  return void (await file?.close());
}
