import assert from "node:assert/strict";
import { once } from "node:events";
import fs from "node:fs";
import { type AddressInfo, connect, createServer } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { cliWith } from "../../src/clients/cli.ts";
import { TestBuilds } from "../../src/images/builds.ts";
import { useSharedEngine } from "../../src/lab/shared-lab.ts";
import { randomFrom } from "../../src/random.ts";
import { rootOf } from "../../src/trees/tree.ts";
import { assertSameTree, readTree, SEED, type Tree } from "../../src/trees/trees.ts";

const ROUNDS = process.env.CREEL_TEST_LONG ? 44 : 11;
const FILES = 1_500;

/** Changes of the file at `path`. `other` is any other file. */
const CHANGES: ((path: string, other: string, round: number) => void)[] = [
  (path) =>
    fs.writeFileSync(
      path,
      fs.readFileSync(path).map((byte) => byte + 1),
    ),
  (path) => fs.rmSync(path),
  (path) => fs.chmodSync(path, fs.statSync(path).mode ^ 0o4111),
  (path, other, round) => fs.linkSync(path, `${other}.${round}`),
  (path, _, round) => fs.symlinkSync("nowhere", `${path}.${round}`),
  (path, other) => fs.renameSync(path, other),
  (path) => fs.renameSync(join(path, ".."), `${join(path, "..")}.moved`),
  (path) => fs.chmodSync(join(path, ".."), 0o1750),
  (path) => fs.rmSync(join(path, ".."), { recursive: true }),
  (path) => {
    fs.rmSync(path);
    fs.mkdirSync(path);
  },
  (path) => fs.appendFileSync(path, Buffer.alloc(20_000, 1)),
];

describe("repeated builds of a large context on a remote daemon", function () {
  this.timeout(600_000);
  const fixture = useSharedEngine();
  let builds: TestBuilds;
  let source: string;
  let uploaded = 0;
  const relay = createServer({ allowHalfOpen: true }, (client) => {
    pipeline(client, connect(fixture.lab.socket("node1")), client, () => {});
    client.on("data", (data) => (uploaded += data.length));
  });

  before(() => once(relay.listen(0, "127.0.0.1"), "listening"));
  after(() => void relay.close());
  beforeEach(async () => {
    builds = await TestBuilds.create(fixture.lab);
    source = join(builds.context, "t");
    builds.write("Dockerfile", "FROM busybox\nCOPY --chown=7:8 t /t\n");
    builds.write("large", "x".repeat(2 << 20));
    for (let i = 0; i < FILES; i++) builds.write(`t/${i % 7}/${i % 20}/${i}`, `file ${i}`);
  });

  const paths = (): string[] =>
    fs
      .readdirSync(source, { recursive: true, encoding: "utf8" })
      .map((name) => join(source, name))
      .sort();

  /** Gives all files the same modification time, so that it reveals no change. */
  function build(): Promise<string> {
    for (const path of paths()) fs.lutimesSync(path, 1_000, 1_000);
    uploaded = 0;
    const host = `tcp://127.0.0.1:${(relay.address() as AddressInfo).port}`;
    return cliWith("creel", {}).ok("-H", host, "build", "-q", builds.context);
  }

  async function assertImageHas(image: string, expected: Tree): Promise<void> {
    const id = await builds.cli.ok("run", "-d", "--network=none", image, "sleep", "9999");
    const found = readTree(join(await rootOf(fixture.lab, builds.cli, id, "node1"), "t"));
    await builds.cli.ok("rm", "-f", id);
    assertSameTree(found, expected, ["owner"]);
    assert.deepEqual(new Set(Object.values(found).map(({ owner }) => owner)), new Set(["7:8"]));
  }

  it("sends no list of unchanged directories, and everything again after a prune", async () => {
    await build();
    builds.write("t/0/0/0", "changed");
    await build();
    // the whole list takes over 30 bytes for each file
    assert.ok(uploaded < 10 * FILES, `${uploaded} bytes`);
    await fixture.lab.rest("node1").post("/build/prune?all=1");
    await assertImageHas(await build(), readTree(source));
  });

  it("gives each image exactly its own files, through random changes", async () => {
    const random = randomFrom(SEED);
    const pick = (items: string[]): string => items[random(items.length)] ?? assert.fail();
    const images: [string, Tree][] = [[await build(), readTree(source)]];
    for (let round = 0; round < ROUNDS; round++) {
      const files = paths().filter((path) => fs.lstatSync(path).isFile());
      const linked = files.filter((path) => fs.statSync(path).nlink > 1);
      CHANGES[round % CHANGES.length]?.(
        pick(linked.length > 0 && random(2) ? linked : files),
        pick(files),
        round,
      );
      // changes the step's key, because the build cache does not tell hard links from copies
      builds.write("t/round", String(round));
      images.push([await build(), readTree(source)]);
      fs.rmSync(join(source, "round"));
    }
    for (const [image, expected] of images) await assertImageHas(image, expected);
  });
});
