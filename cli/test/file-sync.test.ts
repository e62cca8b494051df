import assert from "node:assert/strict";
import { linkSync, mkdirSync, mkdtempSync, rmSync, utimesSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { openContext } from "../src/commands/build/context.ts";
import { bytesOf, decode, type Fields, framed, messagesOf } from "../src/commands/build/grpc.ts";

describe("a large build context for a remote daemon", () => {
  let dir: string;
  const write = (name: string, content: string | Buffer): void => {
    mkdirSync(dirname(join(dir, name)), { recursive: true });
    writeFileSync(join(dir, name), content);
    utimesSync(join(dir, name), 1, 1);
  };
  const open = () => openContext(dir, undefined, { maySync: true });

  /** The times of the listed files by name, and the content of those at these positions. */
  async function transfer(ids: number[] = [], summary?: string) {
    const packets: Fields[] = [];
    await (await open()).sync?.serve({
      headers: { "creel-summary": summary },
      requests: messagesOf(Readable.from([framed([...ids.map((id) => ({ 1: 1, 3: id })), { 1: 3 }])])),
      send: async (messages) => messages.forEach((each) => void packets.push(each)),
    });
    const stats = packets.filter((each) => each[2]).map((each) => decode(bytesOf(each[2])));
    return {
      times: new Map(stats.map((stat) => [bytesOf(stat[1]).toString(), stat[6]])),
      summary: bytesOf(packets.find((each) => each[1000])?.[1000]).toString(),
      data: Buffer.concat(packets.map((each) => bytesOf(each[4]))).toString(),
    };
  }

  beforeEach(() => {
    dir = mkdtempSync(join(tmpdir(), "creel-"));
    write("Dockerfile", "FROM scratch");
    write(".dockerignore", "Dockerfile\na\n!a/*/kept\n");
    for (const name of ["a/a/secret", "a/b/kept", "a/b/secret", "a-b"]) write(name, name);
    write("large", Buffer.alloc(3 << 20));
  });
  afterEach(() => rmSync(dir, { recursive: true }));

  it("lists what is not excluded, and sends only what is requested", async () => {
    const { times, data } = await transfer([3]);
    assert.deepEqual([...times.keys()], [".dockerignore", "a", "a/b", "a/b/kept", "a-b", "large"]);
    assert.equal(data, "a/b/kept");
  });

  it("shows a change that keeps a file's size and time", async () => {
    const before = (await transfer()).times;
    write("a-b", "new");
    write("large", Buffer.alloc(3 << 20, 1));
    const changed = [...(await transfer()).times].filter(([name, time]) => before.get(name) !== time);
    assert.deepEqual(
      changed.map(([name]) => name),
      ["a-b", "large"],
    );
  });

  it("omits the content of directories that the daemon has", async () => {
    for (const name of ["b/c/file", "b/d/file"]) write(name, "old");
    const { summary } = await transfer();
    write("b/d/file", "new");
    const { times, data } = await transfer([6], summary);
    assert.deepEqual(
      [...times.keys()],
      [".dockerignore", "a", "a-b", "b", "b/c", "b/d", "b/d/file", "large"],
    );
    assert.equal(data, "new");
  });

  it("always lists both names of a hard link", async function () {
    if (process.platform === "win32") this.skip();
    write("b/other", "");
    linkSync(join(dir, "a/b/kept"), join(dir, "b/link"));
    const { summary, times } = await transfer();
    assert.deepEqual((await transfer([], summary)).times, times);
  });

  it("has the digest of its archive, so that no task restarts for it", async () => {
    const archive = await openContext(dir, undefined);
    await buffer(archive.body ?? assert.fail());
    assert.equal((await open()).digest?.(), archive.digest?.() ?? assert.fail());
  });

  it("is an archive once it is small", async () => {
    write("large", "");
    assert.match(String(await buffer((await open()).body ?? assert.fail())), /FROM scratch/);
  });
});
