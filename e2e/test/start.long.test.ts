import assert from "node:assert/strict";
import { cpSync, existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { root } from "../../tools/src/root.ts";
import { docker, program } from "../src/clients/cli.ts";
import { useLab } from "../src/lab/fixture.ts";
import { until } from "../src/wait.ts";

describe("a daemon that cannot start", () => {
  const fixture = useLab({ nodes: 1, managers: 1, join: false });
  const path = (name: string) => join(fixture.lab.dir, name);

  /** Starts creeld on the host with these roots, and returns its output. It must exit by itself. */
  function start(dataRoot: string, flags: string[] = [], before: string[] = []): string {
    const run = path("second");
    const own = [
      "--exec-root",
      run,
      "--host",
      `unix://${run}/creel.sock`,
      "--pidfile",
      join(run, "pid"),
      "--cgroup-parent",
      `/${fixture.lab.cgroup}/b`,
    ];
    const command = [join(root, "bin/creeld"), "--data-root", dataRoot, ...own, ...flags];
    const { code, stderr } = fixture.lab.exec("node1", ["timeout", "60", ...before, ...command]);
    assert.equal(code, 1, stderr);
    return stderr;
  }

  it("names the daemon that uses the same files", () => {
    const data = path("node1/data");
    assert.match(start(data), /another creel-engine already uses \S+data: stop it first, or give/);
    const pidfile = ["--pidfile", path("node1/creeld.pid")];
    assert.match(start(data, pidfile), /process with PID \d+ is still running .*: stop it first/);
  });

  it("names the cluster's port if it is taken, and stays outside of the cluster", async () => {
    const listen = `"${process.execPath}" -e 'require("net").createServer().listen(2377, () => console.log("busy"))'`;
    const init = `docker -H unix://${fixture.lab.socket("node1")} swarm init`;
    const script = `coproc ${listen}; read -r _ <&"\${COPROC[0]}"; ${init}; code=$?; kill $COPROC_PID; exit $code`;
    const { code, stderr } = fixture.lab.exec("node1", ["bash", "-c", script]);
    assert.equal(code, 1, stderr);
    assert.match(stderr, /cannot listen on 0\.0\.0\.0:2377: .*another process may be using the address/);
    assert.equal(await docker(fixture.lab).ok("info", "--format", "{{.Swarm.LocalNodeState}}"), "inactive");
  });

  it("names the oldest kernel", () => {
    const wrapper = path("old-kernel");
    const built = program("cc", ["-o", wrapper, join(root, "e2e/fixtures/old-kernel.c")]);
    assert.equal(built.code, 0, built.stderr);
    const data = path("data3");
    assert.match(start(data, [], [wrapper]), /Creel needs Linux 5\.12 or newer, and this machine runs \d/);
    assert.ok(!existsSync(join(data, "overlay2")));
  });

  it("names the cause for which the engine cannot start", () => {
    const message = start(path("data4"), ["--userns-remap", "nobody"]);
    assert.match(message, /\/etc\/subuid gives nobody no ids/);
  });

  it("names what has replaced aufs", () => {
    assert.match(
      start(path("data5"), ["-s", "aufs"]),
      /no current kernel has aufs; overlay2 has replaced it/,
    );
  });

  it("names a file system that has no overlays", () => {
    const dir = path("overlay");
    const script = `mkdir -p ${dir}/l ${dir}/u ${dir}/w ${dir}/m
      mount -t overlay o -o lowerdir=${dir}/l,upperdir=${dir}/u,workdir=${dir}/w ${dir}/m && exec "$@"`;
    const message = start(`${dir}/m/data`, [], ["sh", "-c", script, "sh"]);
    assert.match(message, /put the data root on ext4, xfs or btrfs, or use --storage-driver vfs/);
  });
});

describe("a copy of a node's data directory", () => {
  const fixture = useLab({ nodes: 4, managers: 2 });
  const on = (node: string) => docker(fixture.lab, node);
  const info = (node: string, field: string) => on(node).ok("info", "--format", `{{.Swarm.${field}}}`);

  async function copy(from: string, to: string): Promise<void> {
    const data = (node: string) => join(fixture.lab.dir, node, "data");
    await fixture.lab.kill(to);
    rmSync(data(to), { recursive: true });
    cpSync(join(data(from), "swarm"), join(data(to), "swarm"), { recursive: true });
    await fixture.lab.restart(to);
  }

  it("does not take the place of the node that runs", async () => {
    await copy("node3", "node4");
    await until("it is refused", async () => /is a clone of node/.test(await info("node4", "Error")));
    const nodes = await on("node1").ok("node", "ls", "--format", "{{.Hostname}} {{.Status}}");
    assert.match(nodes, /^node3 Ready$/m);
    await on("node4").ok("swarm", "leave", "--force");
  });

  it("does not vote in the place of a manager", async () => {
    await copy("node2", "node4");
    await until("it is refused", async () => /is a clone of node/.test(await info("node4", "Error")));
    assert.equal(await info("node4", "ControlAvailable"), "false");
    await on("node4").ok("swarm", "leave", "--force");
    const managers = await on("node1").ok("node", "ls", "--format", "{{.Hostname}} {{.ManagerStatus}}");
    assert.match(managers, /^node2 Reachable$/m);
  });
});
