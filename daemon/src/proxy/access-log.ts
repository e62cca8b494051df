import { constants } from "node:fs";
import { open } from "node:fs/promises";
import { join } from "node:path";

const CHUNK_BYTES = 256 << 10;
/** Read limit per file. The proxy rotates its log before it reaches this size. */
const MAX_BYTES = 32 << 20;
const MAX_LINE_LENGTH = 16 << 10;

/** The last lines of the proxy's access log, the oldest first; with `host`, only of requests for it or for its routes. */
export async function lastRequests(rootDir: string, host: string, count: number): Promise<string[]> {
  const marks = [`"host":${JSON.stringify(host)}`, `"route":${JSON.stringify(`${host}/`).slice(0, -1)}`];
  const found: string[] = [];
  for (const name of ["access.log", "access.log.1"]) {
    for await (const lines of readLinesBackwards(join(rootDir, name))) {
      for (const line of lines) {
        const matches =
          line.startsWith("{") &&
          line.length < MAX_LINE_LENGTH &&
          (host === "" || marks.some((mark) => line.includes(mark)));
        if (matches && found.push(line) >= count) return found.reverse();
      }
    }
  }
  return found.reverse();
}

/** Yields batches of lines, newest first. The untrusted proxy owns the directory, hence O_NOFOLLOW and O_NONBLOCK. */
async function* readLinesBackwards(path: string): AsyncGenerator<string[]> {
  // there is no log before the first request
  await using file = await open(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK).catch(
    () => undefined,
  );
  const size = (await file?.stat())?.size ?? 0;
  let rest = Buffer.alloc(0);
  for (let end = size; end > Math.max(0, size - MAX_BYTES); end -= CHUNK_BYTES) {
    const chunk = Buffer.alloc(Math.min(CHUNK_BYTES, end));
    await file!.read(chunk, 0, chunk.length, end - chunk.length);
    const data = Buffer.concat([chunk, rest]);
    const cut = end === chunk.length ? 0 : data.indexOf("\n") + 1;
    rest = data.subarray(0, Math.min(cut, MAX_LINE_LENGTH));
    yield data.toString("utf8", cut).split("\n").reverse();
  }
}
