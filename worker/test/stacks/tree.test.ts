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
function tree(files: Record<string, string>) {
  const entries = Object.entries({ "/": "", ...files }).map(([name, text]) => ({
    path: name.replace(/\/$/, ""),
    type: name.endsWith("/") ? "folder" : "file",
    mode: name.endsWith("/") ? 0o755 : 0o4640,
    data: Buffer.from(text),
  }));
  return decodeTree(Buffer.from(FileTree.encode({ entries }).finish()));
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
  const write = (files: Record<string, string>) => writeTree(root, tree(files), owner);
  const found = () =>
    readdirSync(at(""), { recursive: true, encoding: "utf8" })
      .sort()
      .map((path) => (statSync(at(path)).isFile() ? `${path}=${readFileSync(at(path))}` : path))
      .join(" ");

  it("follow the client's, and leave what tasks have written", async () => {
    await write({ a: "1", b: "1", edited: "1", "d/": "", "d/x": "1", "e/": "", "e/y": "1" });
    assert.equal(statSync(at("a")).mode & 0o7777, 0o640);
    writeFileSync(at("edited"), "task");
    writeFileSync(at("d/own"), "task");
    assert.deepEqual(await write({ a: "2", edited: "1", e: "file" }), []);
    assert.equal(found(), "a=2 d d/own=task e=file edited=task");
  });

  it("are all left alone if a task has changed one that the client has changed too", async () => {
    await write({ a: "1", b: "1" });
    writeFileSync(at("b"), "task");
    assert.deepEqual(await write({ a: "2", b: "2" }), ["content/b"]);
    assert.equal(found(), "a=1 b=task");
  });

  it("stay in the volume where a task has put a link", async () => {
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
