import assert from "node:assert/strict";
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { FileTree } from "@creel/shared/gen/cluster/v1/task_options.ts";
import { Folder } from "../../src/stacks/folder.ts";
import { decodeTree, writeTree } from "../../src/stacks/tree.ts";

const owner = { uid: process.getuid!(), gid: process.getgid!() };

/** Names that end in a slash are folders. */
function tree(files: Record<string, string>, more: Partial<FileTree> = {}) {
  const entries = Object.entries({ "/": "", ...files }).map(([name, text]) => ({
    path: name.replace(/\/$/, ""),
    type: name.endsWith("/") ? "folder" : "file",
    mode: name.endsWith("/") ? 0o755 : 0o4640,
    data: Buffer.from(text),
  }));
  return decodeTree(Buffer.from(FileTree.encode(FileTree.fromPartial({ entries, ...more })).finish()));
}

describe("sent files in a volume", () => {
  let dir: string;
  let root: Folder;
  beforeEach(async () => {
    dir = mkdtempSync(join(tmpdir(), "cw-"));
    mkdirSync(join(dir, "volume"));
    root = await Folder.open(join(dir, "volume"));
  });
  afterEach(async () => {
    await root.close();
    rmSync(dir, { recursive: true });
  });
  const at = (path: string) => join(dir, "volume/content", path);
  const write = (files: Record<string, string>, more?: Partial<FileTree>) =>
    writeTree(root, tree(files, more), owner);
  const found = () =>
    readdirSync(at(""), { recursive: true, encoding: "utf8" })
      .sort()
      .map((path) => (statSync(at(path)).isFile() ? `${path}=${readFileSync(at(path))}` : path))
      .join(" ");

  it("track the client's files, and preserve those that tasks have written", async () => {
    await write({ a: "1", b: "1", edited: "1", "d/": "", "d/x": "1", "e/": "", "e/y": "1" });
    assert.equal(statSync(at("a")).mode & 0o7777, 0o640);
    writeFileSync(at("edited"), "task");
    writeFileSync(at("d/own"), "task");
    assert.deepEqual(
      await write({ a: "2", edited: "1", e: "file" }, { id: "2", remove: ["b", "d", "d/x", "e/y"] }),
      [],
    );
    assert.equal(found(), "a=2 d d/own=task e=file edited=task");
  });

  it("are all left alone if a task has changed one that the client has changed too", async () => {
    await write({ a: "1", b: "1" });
    writeFileSync(at("b"), "task");
    assert.deepEqual(await write({ a: "2", b: "2" }), ["content/b"]);
    assert.equal(found(), "a=1 b=task");
  });

  it("are removed only at the client's request, or by a rollback to before they were added", async () => {
    await write({ photo: "1", code: "1" }, { id: "1" });
    await write({ code: "2" }, { id: "2" });
    await write({ code: "3", added: "3" }, { id: "3" });
    await write({ code: "without an id" });
    assert.equal(found(), "added=3 code=without an id photo=1");
    await write({ code: "2" }, { id: "2" });
    assert.equal(found(), "code=2 photo=1");
  });

  it("are written only once if they are initial data", async () => {
    await write({ a: "1", b: "1" }, { id: "1", once: true });
    rmSync(at("b"));
    await write({ a: "2", b: "2", c: "2" }, { id: "2", once: true });
    await write({ a: "without an id" });
    assert.equal(found(), "a=1");
  });

  it("do not replace a database among them, whatever it is called", async () => {
    await write({ code: "1", rows: "SQLite format 3\0 1", store: "1" }, { id: "1" });
    writeFileSync(at("store-wal"), "task");
    const next = { code: "2", rows: "SQLite format 3\0 2", store: "2" };
    assert.deepEqual(await write(next, { id: "2" }), ["content/store"]);
    await write({ ...next, store: "1" }, { id: "3" });
    assert.equal(found(), "code=2 rows=SQLite format 3\0 1 store=1 store-wal=task");
  });

  it("overwrite a task's changes at the client's request, but only once", async () => {
    await write({ a: "1" }, { id: "1" });
    writeFileSync(at("a"), "task");
    await write({ a: "2" }, { id: "2", overwrite: true });
    assert.equal(found(), "a=2");
    await write({ a: "3" }, { id: "3" });
    writeFileSync(at("a"), "task");
    assert.deepEqual(await write({ a: "2" }, { id: "2", overwrite: true }), ["content/a"]);
  });

  it("cannot escape the volume through a task's symlink", async () => {
    await write({ "d/": "", "d/a": "1", "d/b": "1" });
    mkdirSync(join(dir, "outside"));
    for (const name of ["a", "b"]) writeFileSync(join(dir, "outside", name), "1");
    rmSync(at("d"), { recursive: true });
    symlinkSync(join(dir, "outside"), at("d"));
    await assert.rejects(write({ "d/": "", "d/a": "2" }), /ENOTDIR|ELOOP/);
    assert.deepEqual(
      ["a", "b"].map((name) => readFileSync(join(dir, "outside", name), "utf8")),
      ["1", "1"],
    );
    for (const path of ["../x", "a//b", "/x"]) assert.throws(() => tree({ [path]: "" }), /damaged/);
  });
});
