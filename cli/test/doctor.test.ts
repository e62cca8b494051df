import assert from "node:assert/strict";
import { checkCgroups, readCgroups } from "../src/commands/doctor/cgroups.ts";
import type { Finding } from "../src/commands/doctor/check-result.ts";
import { checkDaemonClock } from "../src/commands/doctor/clock.ts";
import { checkCluster } from "../src/commands/doctor/cluster.ts";
import { checkDaemon } from "../src/commands/doctor/daemon.ts";
import { checkDisk } from "../src/commands/doctor/disk.ts";
import { report } from "../src/commands/doctor/doctor.ts";
import { checkKernel, type Kernel } from "../src/commands/doctor/kernel.ts";
import { checkViaApi } from "../src/commands/doctor/remote.ts";
import { DaemonError } from "../src/error.ts";
import type { Client } from "../src/rest/client.ts";

const of = (findings: Finding[], name: string) => findings.find((each) => each.name === name)!;

describe("doctor", () => {
  const kernel = (more: Partial<Kernel>): Kernel => ({
    version: "6.1.0-13-amd64",
    options: undefined,
    modules: new Set(),
    filesystems: new Set(),
    ...more,
  });
  it("tells cloned nodes apart, and gives the rule for dropped pings", () => {
    const node = { Hostname: "web", Version: "", Addr: "", DataPath: "", SeenFrom: "", BehindNAT: false };
    const path = { To: "b", Connects: true, Overlay: { MTU: 1450, Passed: 0, PingsDropped: true } };
    const found = checkCluster([
      { ...node, ID: "a", Paths: [path] },
      { ...node, ID: "b", Paths: [] },
    ]);
    assert.equal(of(found, "web").status, "poor");
    assert.match(of(found, "web (a) → web (b)").means, /`iptables -I INPUT -i ci\+ -p icmp -j ACCEPT`/);
  });
  it("checks a kernel by its configuration and its modules", () => {
    const options = new Map([
      ["VETH", "m"],
      ["VXLAN", "y"],
    ]);
    const found = checkKernel(
      kernel({ options, modules: new Set(["bridge"]), filesystems: new Set(["overlay"]) }),
      () => true,
    );
    assert.deepEqual(
      ["version", "veth", "vxlan", "bridge", "overlayfs", "nftables"].map((name) => of(found, name).status),
      ["ok", "missing", "ok", "ok", "ok", "missing"],
    );
    assert.match(of(found, "veth").found, /module is not installed/);
    assert.match(of(found, "nftables").means, /port publishing and load balancing are unavailable/);
  });
  it("says that a kernel without hashing balances sticky services by round robin", () => {
    const hash = (...modules: string[]) =>
      of(checkKernel(kernel({ options: new Map(), modules: new Set(modules) })), "nftables hash");
    assert.deepEqual([hash().status, hash("nft_hash").status], ["poor", "ok"]);
    assert.match(hash().means, /sticky has no effect on this node, which uses round robin/);
  });
  it("reports unknown features, old versions, and which namespaces are missing", () => {
    const found = checkKernel(kernel({ version: "4.19.0" }), (path) => !String(path).endsWith("/cgroup"));
    assert.equal(of(found, "version").status, "missing");
    const version = (name: string) => of(checkKernel(kernel({ version: name })), "version").status;
    assert.deepEqual([version("5.10.0-28-amd64"), version("5.12.0")], ["missing", "ok"]);
    assert.equal(of(found, "veth").status, "unknown");
    assert.match(of(found, "namespaces").means, /require the cgroup namespaces/);
  });
  it("recognizes cgroup v1, v2 and hybrid", () => {
    const v1 =
      "30 29 0:1 / /sys/fs/cgroup/cpu rw,relatime shared:1 - cgroup cgroup rw,cpu,cpuacct\n31 29 0:2 / /sys/fs/cgroup/blkio rw - cgroup cgroup rw,blkio";
    const v2 = "32 29 0:3 / /sys/fs/cgroup rw - cgroup2 cgroup2 rw,nsdelegate";
    assert.equal(readCgroups(v1, "").version, "v1");
    assert.deepEqual([...readCgroups(v1, "").controllers], ["cpu", "cpuacct", "io"]);
    assert.equal(readCgroups(`${v1}\n${v2}`, "").version, "hybrid");
    const pure = readCgroups(v2, "cpuset cpu io memory pids\n");
    assert.equal(pure.version, "v2");
    assert.ok(checkCgroups(pure).every(({ status }) => status === "ok"));
    assert.equal(of(checkCgroups(readCgroups(v1, "")), "memory").status, "missing");
    assert.equal(checkCgroups(readCgroups("", ""))[0]!.status, "missing");
  });
  it("checks disk, clock and daemon", () => {
    assert.match(of(checkDisk("/tmp/does/not/exist"), "free").found, /% used/);
    const now = Date.now();
    assert.equal(of(checkDaemonClock(now - 3 * 3600_000, now), "daemon's clock").status, "missing");
    assert.equal(of(checkDaemonClock(now, now), "daemon's clock").status, "ok");
    assert.equal(of(checkDaemon(new Error("is creeld running?"), "1", true), "creeld").status, "missing");
    assert.equal(of(checkDaemon(new Error("no cluster is selected"), "1", false), "creeld").status, "poor");
    const hung = new DaemonError(503, "creel-engine has not responded");
    assert.match(of(checkDaemon(hung, "1", true), "creeld").means, /^creeld is running/);
  });
  it("fails if a remote node's checks are interrupted, but not if they are unsupported", async () => {
    const statuses = { 0: "missing", 500: "missing", 403: "unknown", 404: "unknown", 501: "unknown" };
    for (const [code, expected] of Object.entries(statuses)) {
      const client = { call: () => Promise.reject(new DaemonError(Number(code), "no")) } as unknown as Client;
      assert.equal(of(await checkViaApi(client), "machine").status, expected, code);
    }
  });
  it("summarizes its results", () => {
    const finding = (status: Finding["status"], means = ""): Finding => ({
      area: "kernel",
      name: "x",
      status,
      found: "f",
      means,
    });
    assert.deepEqual(report([finding("ok")]), ["kernel", "  ✓ x  f", "", "all checks passed"]);
    const lines = report([finding("missing", "m"), finding("poor", "p"), finding("unknown")]);
    assert.equal(lines.at(-1), "1 thing missing, 1 to review, 1 unknown");
    assert.match(lines[2]!, /→ m/);
  });
});
