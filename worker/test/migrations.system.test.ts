import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { LogChain } from "@creel/shared/gen/cluster/v1/continuous.ts";
import { FileTree } from "@creel/shared/gen/cluster/v1/task_options.ts";
import { WORKER_MIGRATIONS } from "../src/migrations.ts";
import { Folder } from "../src/stacks/folder.ts";
import { decodeTree, writeTree } from "../src/stacks/tree.ts";
import { WalDirectory, type WalOwner } from "../src/volumes/continuous/wal-directory.ts";

/** Writes a tree with these files to the volume, and returns the content of its file `a`. */
async function upload(
  volume: string,
  files: Record<string, string>,
  more: Partial<FileTree> = {},
): Promise<string> {
  const entries = [
    { path: "", type: "folder", mode: 0o755 },
    ...Object.entries(files).map(([path, text]) => ({
      path,
      type: "file",
      mode: 0o644,
      data: Buffer.from(text),
    })),
  ];
  const tree = decodeTree(Buffer.from(FileTree.encode(FileTree.fromPartial({ entries, ...more })).finish()));
  const root = await Folder.open(volume);
  try {
    assert.deepEqual(await writeTree(root, tree, { uid: process.getuid!(), gid: process.getgid!() }), []);
  } finally {
    await root.close();
  }
  return readFileSync(join(volume, "content/a"), "utf8");
}

function removeKey(file: string, key: string): void {
  const { [key]: removed, ...rest } = JSON.parse(readFileSync(file, "utf8"));
  assert.notEqual(removed, undefined);
  writeFileSync(file, JSON.stringify(rest));
}

/** By the names of the migrations. */
const TESTS: Record<string, (dir: string) => Promise<void>> = {
  async "ids of written trees"(dir) {
    await upload(dir, { a: "1" });
    removeKey(join(dir, "sent.json"), "trees");
    await upload(dir, { a: "2", added: "2" }, { id: "2" });
    assert.equal(await upload(dir, { a: "1" }), "1");
    assert.throws(() => readFileSync(join(dir, "content/added")), { code: "ENOENT" }, "it is a rollback");
  },

  async "ids of stored trees"(dir) {
    await upload(dir, { a: "1" });
    assert.equal(await upload(dir, { a: "2", b: "2" }), "2");
    await upload(dir, { a: "1" });
    assert.throws(() => readFileSync(join(dir, "content/b")), { code: "ENOENT" }, "it is a rollback");

    const seeded = join(dir, "seeded");
    mkdirSync(seeded);
    await upload(seeded, { a: "initial" }, { id: "1", once: true });
    assert.equal(await upload(seeded, { a: "older" }), "initial");
  },

  async "upload limits of the WAL"(dir) {
    const chain = LogChain.fromPartial({ id: "c", database: "postgres", layout: { segmentBytes: 1 << 24 } });
    const owner = { chain, series: "data", clusterId: "c", writer: "w" } as WalOwner;
    const { path, state } = WalDirectory.create(join(dir, "wal"), owner, 0, "id");
    const file = join(path, "state.json");
    writeFileSync(file, JSON.stringify({ ...state, piece: { ...state.piece, to: 700 } }));
    assert.equal(WalDirectory.open(path)?.state.uploadLimit, 0);
    writeFileSync(file, JSON.stringify({ ...state, piece: { ...state.piece, to: 700 } }));
    removeKey(file, "uploadLimit");
    assert.equal(WalDirectory.open(path)?.state.uploadLimit, 700);
  },
};

describe("the migrations of the worker's files", () => {
  let dir: string;
  beforeEach(() => {
    dir = mkdtempSync(join(tmpdir(), "cw-"));
  });
  afterEach(() => rmSync(dir, { recursive: true }));

  for (const { name, until } of WORKER_MIGRATIONS)
    it(`convert the ${name} of ${until}`, () => (TESTS[name] ?? assert.fail("it has no test"))(dir));
});
