import assert from "node:assert/strict";
import { mkdirSync, mkdtempDisposableSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { sizeConntrackTable } from "../src/host/conntrack.ts";

describe("the conntrack table", () => {
  const setting = "net.netfilter.nf_conntrack_max = 7680";
  for (const [title, gib, before, sysctl, after] of [
    ["grows on a small machine", 1, [7680, 7680], `# ${setting}`, [131072, 131072]],
    ["grows on an old kernel", 4, [65536, 16384], "", [262144, 262144]],
    ["never shrinks", 1, [262144, 262144], "", undefined],
    ["stays unlimited", 1, [0, 7680], "", undefined],
    ["keeps a size from sysctl -w", 1, [20000, 7680], "", undefined],
    ["keeps a size from sysctl.d", 1, [7680, 7680], setting, undefined],
  ] as const)
    it(title, () => {
      using root = mkdtempDisposableSync(join(tmpdir(), "creel-conntrack-"));
      for (const folder of ["proc/sys/net/netfilter", "etc/sysctl.d"])
        mkdirSync(join(root.path, folder), { recursive: true });
      const files = ["max", "buckets"].map((name) =>
        join(root.path, `proc/sys/net/netfilter/nf_conntrack_${name}`),
      );
      for (const [i, file] of files.entries()) writeFileSync(file, `${before[i]}\n`);
      writeFileSync(join(root.path, "etc/sysctl.d/own.conf"), sysctl);
      sizeConntrackTable(root.path, gib * 2 ** 30, { info() {}, warn: () => assert.fail("it has warned") });
      assert.deepEqual(
        files.map((file) => Number(readFileSync(file, "utf8"))),
        after ?? before,
      );
    });
});
