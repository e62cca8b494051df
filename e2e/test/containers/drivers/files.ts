import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { mkdirSync, rmSync, statSync, utimesSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { creel } from "../../../src/clients/cli.ts";
import { killProgram, processIds } from "../../../src/faults/faults.ts";
import { busyboxImage, loadEverywhere } from "../../../src/images/images.ts";
import { findLeaks } from "../../../src/inspect/host-leaks.ts";
import { CAPABILITY, CREATE_FILES, CREATE_FILES_UNPRIVILEGED } from "../../../src/trees/sample-files.ts";
import { rootOf, treeOf } from "../../../src/trees/tree.ts";
import { until } from "../../../src/wait.ts";
import type { DriverNode } from "./driver-node.ts";

const TAR = ["--xattrs", "--xattrs-include=*", "--sparse", "--numeric-owner"];
/** What `treeOf` reports for a file: its owner, its extended attributes, whether it has holes. */
const [OWNER, HOLES, ATTRIBUTES] = [2, 8, 10];

/** Tests of a container's files, with any driver. `first` is the host's id of the container's root user. */
export function filesCases(node: DriverNode, first = 0): void {
  // a container's network resources are released a moment after its removal
  afterEach(() => until("nothing is left", async () => (await findLeaks(node.lab, "node1")).length === 0));

  it("are deleted completely with their containers and images", async () => {
    await node.cli.ok("run", "--name", "gone", "-v", "/own", "busybox", "touch", "/own/f", "/f");
    await node.cli.ok("commit", "gone", "gone");
    await node.cli.ok("volume", "create", "kept");
    await assertPruneDeletesAll(node);
  });

  describe("of all kinds", () => sampleFilesCases(node, first));
}

/** Checks that pruning leaves only the named volume `kept`, and then removes it. */
async function assertPruneDeletesAll(node: DriverNode): Promise<void> {
  await node.cli.ok("container", "prune", "-f");
  await node.cli.ok("image", "prune", "-f", "-a");
  await node.cli.ok("volume", "prune", "-f");
  const { containers, images, volumes, ...kept } = await node.inventory();
  assert.deepEqual([containers, images, volumes], [[""], [""], ["kept"]]);
  assert.deepEqual(
    Object.entries(kept).flatMap(([kind, names]) => names.map((name) => `${kind}: ${name}`)),
    ["folders: kept"],
  );
  if (node.driver === "btrfs")
    assert.equal(execFileSync("btrfs", ["subvolume", "list", node.lab.dir], { encoding: "utf8" }), "");
  await node.cli.ok("volume", "rm", "kept");
}

/** Tests that share one container with the sample files. */
function sampleFilesCases(node: DriverNode, first: number): void {
  let made: string[];
  let dir: string;
  const tree = async (container: string, path = "made") =>
    outside(treeOf(join(await rootOf(node.lab, node.cli, container), path)));
  /** Maps a tree's owners to the ids inside its container. */
  const outside = (lines: string[]) =>
    lines.slice(1).map((line) => {
      const parts = line.split("|");
      parts[OWNER] = parts[OWNER]!.split(":")
        .map((id) => Number(id) - first)
        .join(":");
      return parts.join("|");
    });
  const inImage = async (image: string) => {
    const id = await node.cli.ok("run", "-d", image, "sleep", "1000");
    try {
      return await tree(id);
    } finally {
      await node.cli.ok("rm", "-f", id);
    }
  };

  before(async () => {
    await loadEverywhere(node.lab, [await busyboxImage()]);
    dir = join(node.lab.dir, `files-${first}`);
    mkdirSync(dir);
    const make = first === 0 ? CREATE_FILES : CREATE_FILES_UNPRIVILEGED;
    const volume = "echo 1 > /kept/f; chown app:more /kept/f; rm /etc/group; echo more >> /etc/passwd";
    // a restart leaves the files unchanged
    const script = `if [ ! -e /done ]; then\n${make}\n${volume}\ntouch /done; fi; sleep 1000`;
    await node.cli.ok("run", "-d", "--name", "one", "-v", "kept:/kept", "busybox", "sh", "-c", script);
    await until("the files are made", () => node.cli.ok("exec", "one", "ls", "/done"));
    const root = join(await rootOf(node.lab, node.cli, "one"), "made");
    const set = (name: string, value: string, file: string) =>
      execFileSync("setfattr", ["-n", name, "-v", value, join(root, file)]);
    if (first === 0) set("security.capability", CAPABILITY, "capable");
    set("user.note", "0x6f6e650a74776f00", "noted");
    set("user.note", '"of a directory"', "dir");
    made = await tree("one");
    assert.match(made.join("\n"), /\nsparse\|.*\|sparse\|/);
    assert.match(made.join("\n"), /\ntext\|104751\|1000:2000\|/);
  });
  after(async () => {
    await node.cli.run(["rm", "-f", "one", "idle"]);
    rmSync(dir, { recursive: true });
    await assertPruneDeletesAll(node);
  });

  it("are compared with the image by diff", async () => {
    const lines = (await node.cli.ok("diff", "one")).split("\n");
    assert.deepEqual(lines.filter((line) => /^[ACD] /.test(line) && !/ \/made\/./.test(line)).sort(), [
      "A /done",
      "A /kept",
      "A /made",
      "C /etc",
      "C /etc/passwd",
      "D /etc/group",
    ]);
    assert.equal(await node.cli.ok("diff", await node.cli.ok("create", "--name", "idle", "busybox")), "");
    await node.cli.ok("rm", "idle");
  });

  it("are stored with the owners that they have in the container", async () => {
    const stat = (path: string) => {
      const { uid, gid } = statSync(path);
      return [uid, gid];
    };
    assert.deepEqual(stat(join(await node.filesOf("one"), "made/text")), [1000, 2000]);
    assert.deepEqual(stat(join(await node.filesOf("one"), "made/sparse")), [0, 0]);
    assert.deepEqual(stat(node.data("volumes/kept/_data/f")), [1000, 2000]);
    const inside = await node.cli.ok("exec", "one", "stat", "-c", "%u:%g", "/made/text", "/kept/f");
    assert.equal(inside, "1000:2000\n1000:2000");
  });

  it("are kept completely by commit, export, import, save and load", async () => {
    await node.cli.ok("commit", "one", "by:commit");
    assert.deepEqual(await inImage("by:commit"), made);
    const archive = join(dir, "archive.tar");
    await node.cli.ok("export", "-o", archive, "one");
    await node.cli.ok("import", archive, "by:import");
    assert.deepEqual(await inImage("by:import"), made);
    await node.cli.ok("save", "-o", archive, "by:commit");
    await node.cli.ok("rmi", "by:commit", "by:import");
    await node.cli.ok("load", "-i", archive);
    assert.deepEqual(await inImage("by:commit"), made);
    const removed = "test -e /etc/group && echo there; tail -n 1 /etc/passwd 2>&- || grep more /etc/passwd";
    assert.equal(await node.cli.ok("run", "--rm", "by:commit", "sh", "-c", removed), "more");
    await node.cli.ok("rmi", "by:commit");
    rmSync(archive);
  });

  it("are copied as archives with all attributes, except sockets", async () => {
    const root = join(await rootOf(node.lab, node.cli, "one"), "made");
    const server = createServer();
    // this machine's root is nobody in a user namespace
    if (first === 0) {
      const { atime, mtime } = statSync(root);
      server.listen(join(root, "socket"));
      await new Promise((ready) => server.once("listening", ready));
      utimesSync(root, atime, mtime);
    }
    const archive = join(dir, "made.tar");
    // uses a shell pipe, since the archive is binary
    const pipe = (script: string) => {
      const docker = `docker -H unix://${node.lab.socket("node1")}`;
      const done = spawnSync("sh", ["-c", script.replaceAll("docker", docker)], { encoding: "utf8" });
      assert.equal(done.status, 0, done.stderr);
    };
    pipe(`docker cp one:/made - > ${archive}`);
    execFileSync("tar", [...TAR, "-C", dir, "-xf", archive]);
    const copied = treeOf(join(dir, "made")).slice(1);
    assert.deepEqual(copied, made);
    for (const compress of ["cat", "gzip", "zstd"]) {
      await node.cli.ok("exec", "one", "mkdir", "/in");
      pipe(`tar ${TAR.join(" ")} -C ${dir} -c made | ${compress} | docker cp -a - one:/in`);
      assert.deepEqual(await tree("one", "in/made"), made, compress);
      await node.cli.ok("exec", "one", "rm", "-r", "/in");
    }
    if (first === 0) {
      const { atime, mtime } = statSync(root);
      await new Promise((closed) => server.close(closed));
      utimesSync(root, atime, mtime);
    }
    rmSync(join(dir, "made"), { recursive: true });
  });

  it("are copied by docker and creel with the attributes that these clients support", async () => {
    // neither client keeps attributes; docker's also loses holes, and owners when copying out
    const plain = (lines: string[], ...lost: number[]) =>
      lines.map((line) =>
        line
          .split("|")
          .filter((_, n) => !lost.includes(n))
          .join("|"),
      );
    for (const [cli, ...lost] of [
      [node.cli, ATTRIBUTES, HOLES, OWNER],
      [creel(node.lab), ATTRIBUTES],
    ] as const) {
      await cli.ok("cp", "-a", "one:/made", join(dir, "out"));
      assert.deepEqual(plain(treeOf(join(dir, "out")).slice(1), ...lost), plain(made, ...lost));
      await cli.ok("cp", "-a", join(dir, "out"), "one:/in");
      assert.deepEqual(plain(await tree("one", "in"), ...lost), plain(made, ...lost));
      await node.cli.ok("exec", "one", "rm", "-r", "/in");
      rmSync(join(dir, "out"), { recursive: true });
    }
  });

  it("are kept when the engine and the daemon restart, and when the container stops", async () => {
    await node.cli.ok("create", "--name", "idle", "-v", "kept:/kept", "busybox", "cat", "/word");
    execFileSync("sh", ["-c", `echo word > ${join(dir, "word")}`]);
    await node.cli.ok("cp", join(dir, "word"), "idle:/word");
    const before = await processIds(node.lab, "node1");
    for (const program of ["engine", "creeld"] as const) await killProgram(node.lab, "node1", program);
    assert.deepEqual(await processIds(node.lab, "node1"), before);
    assert.deepEqual(await tree("one"), made);
    assert.equal(await node.cli.ok("start", "-a", "idle"), "word");
    await node.cli.ok("restart", "-t", "0", "one");
    assert.deepEqual(await tree("one"), made);
    await node.cli.ok("rm", "idle");
  });
}
