import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { appendFileSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { RestError } from "../../../../tools/src/rest.ts";
import { busyboxImage } from "../../../src/images/images.ts";
import { findLeaks } from "../../../src/inspect/host-leaks.ts";
import { until } from "../../../src/wait.ts";
import type { DriverNode } from "./driver-node.ts";

const FULL = /no space left on device/i;
const BIG = 3 << 20;

/** Operations that need disk space, on a full disk. */
export function fullCases(node: DriverNode): void {
  let work: Record<string, string[]>;
  const filler = () => join(node.lab.dir, "filler");
  const fill = () => {
    for (const size of [1 << 20, 4096]) {
      try {
        for (;;) appendFileSync(filler(), Buffer.alloc(size, 1), { flush: true });
      } catch (error) {
        assert.match((error as Error).message, /ENOSPC/);
      }
    }
  };

  before(async () => {
    const { cli, lab } = node;
    const [big, image, context] = ["big", "image.tar", "context"].map((name) => join(lab.dir, name)) as [
      string,
      string,
      string,
    ];
    mkdirSync(context);
    writeFileSync(join(context, "Dockerfile"), "FROM seed\nCOPY --from=seed /seed /copy\n");
    writeFileSync(big, randomBytes(BIG));
    writeFileSync(
      image,
      await busyboxImage("other:latest", [{ path: "big", content: randomBytes(BIG), mode: 0o644 }]),
    );
    await cli.ok("run", "-d", "--name", "holder", "busybox", "sleep", "1000");
    await cli.ok("exec", "holder", "sh", "-c", "mkdir /seed; echo before > /here");
    await cli.ok("cp", big, "holder:/seed/big");
    await cli.ok("commit", "holder", "seed");
    await cli.ok("cp", big, "holder:/more");
    await cli.ok("volume", "create", "empty");
    work = {
      commit: ["commit", "holder", "half"],
      "a new volume's first filling": ["create", "--name", "new", "-v", "fresh:/seed", "seed"],
      "a volume's without a name": ["create", "--name", "unnamed", "-v", "/seed", "seed"],
      "an empty volume's": ["create", "--name", "old", "-v", "empty:/seed", "seed"],
      "cp in the place of a file": ["cp", big, "holder:/here"],
      load: ["load", "-i", image],
      import: ["import", image, "imported"],
      build: ["build", "-t", "built", context],
    };
    // a btrfs snapshot needs hardly any space, and has its own
    if (node.driver !== "btrfs") work.create = ["create", "--name", "plain", "seed"];
  });
  after(async () => {
    rmSync(filler(), { force: true });
    await node.cli.ok("rm", "-f", "-v", "holder");
    await node.cli.ok("builder", "prune", "-a", "-f");
  });

  async function failOnFullDisk(): Promise<void> {
    const before = await node.inventory();
    fill();
    for (const [what, args] of Object.entries(work)) {
      const { code, stderr } = await node.cli.run(args);
      assert.notEqual(code, 0, what);
      assert.match(stderr, FULL, what);
      assert.deepEqual(await node.inventory(), before, what);
    }
    await assert.rejects(
      node.lab.rest("node1").post("/commit?container=holder&repo=half"),
      (error: RestError) => error.status === 500 && FULL.test(error.message),
    );
    assert.equal(await node.cli.ok("exec", "holder", "cat", "/here"), "before");
    await until("nothing is left", async () => (await findLeaks(node.lab, "node1")).length === 0);
  }

  async function succeedWithSpace(): Promise<void> {
    rmSync(filler());
    for (const [what, args] of Object.entries(work)) assert.equal((await node.cli.run(args)).code, 0, what);
    const size = async (...args: string[]) =>
      node.cli.ok("run", "--rm", ...args, "seed", "stat", "-c", "%s", "/seed/big");
    for (const volume of ["fresh", "empty"]) assert.equal(await size("-v", `${volume}:/seed`), String(BIG));
    assert.equal(await node.cli.ok("run", "--rm", "half", "stat", "-c", "%s", "/more"), String(BIG));
    await node.cli.ok("rm", "-v", "new", "old", "unnamed", ...(node.driver === "btrfs" ? [] : ["plain"]));
    await node.cli.ok("volume", "rm", "fresh", "empty");
    await node.cli.ok("rmi", "half", "other", "imported", "built");
  }

  it("makes operations fail with an error and leave nothing incomplete, until there is space again", async () => {
    await failOnFullDisk();
    await succeedWithSpace();
  });
}
