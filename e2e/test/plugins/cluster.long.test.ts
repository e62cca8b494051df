import assert from "node:assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Cli, creel, docker } from "../../src/clients/cli.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { activateNodes, removeServices } from "../../src/lab/cleanup.ts";
import { createCluster, joinCluster, leaveCluster } from "../../src/lab/cluster-setup.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { packRclone, packTestPlugin } from "../../src/servers/plugins.ts";
import { TestRegistry } from "../../src/servers/registry.ts";
import { eventually, until } from "../../src/wait.ts";

describe("plugins in a cluster", () => {
  const fixture = useLab({ nodes: 2, join: false, flags: ["--insecure-registry", "10.213.0.0/16"] });
  let cli: Cli;
  let registry: TestRegistry;

  const publish = async (name: string, dir: string) => {
    const remote = `${registry.address}/${name}`;
    await cli.ok("plugin", "create", remote, dir);
    await cli.ok("plugin", "push", remote);
    await cli.ok("plugin", "rm", remote);
    return remote;
  };
  const install = (name: string, remote: string, ...settings: string[]) =>
    cli.run(
      ["plugin", "install", "--cluster", "--grant-all-permissions", "--alias", name, remote, ...settings],
      { timeout: 200_000 },
    );
  const states = (expected: RegExp) =>
    eventually(
      `the states ${expected}`,
      async () => {
        assert.match(
          await cli.ok("plugin", "ls", "--cluster", "--format", "{{.Node}} {{.State}} {{.Error}}"),
          expected,
        );
      },
      120_000,
      500,
    );
  /** The output of a command in the service's task on a node, once it runs there. */
  const inTask = (node: string, service: string, ...command: string[]) =>
    until(
      `${service} on ${node}`,
      async () => {
        const there = docker(fixture.lab, node);
        return there.ok("exec", await there.ok("ps", "-q", "--filter", `name=${service}`), ...command);
      },
      120_000,
      500,
    );

  before(async () => {
    cli = creel(fixture.lab);
    await loadTestImages(fixture.lab);
    registry = await TestRegistry.start(fixture.lab);
  });

  beforeEach(async () => {
    await leaveCluster(fixture.lab);
    await createCluster(fixture.lab, {});
  });

  afterEach(async () => {
    await removeServices(fixture.lab);
    await activateNodes(fixture.lab);
    for (const name of (await cli.ok("plugin", "ls", "--cluster", "-q")).split("\n").filter(Boolean))
      await cli.ok("plugin", "rm", "--cluster", name);
    for (const { name } of fixture.lab.nodes) {
      const node = docker(fixture.lab, name);
      for (const volume of (await node.ok("volume", "ls", "-q")).split("\n").filter(Boolean))
        await until(
          `the removal of ${volume}`,
          async () => (await node.run(["volume", "rm", "-f", volume])).code === 0,
        );
      await until(
        `no plugin on ${name}`,
        async () => (await node.ok("plugin", "ls", "-q")) === "",
        120_000,
        500,
      );
    }
  });

  it("a node that joins gets rclone, and a service's data follows its task there", async () => {
    const { lab } = fixture;
    const shared = join(lab.dir, "shared");
    mkdirSync(join(shared, "notes"), { recursive: true });
    const installed = await install("rclone", await publish("rclone", packRclone(lab, shared)));
    assert.match(installed.stdout, /node1: enabled\nInstalled plugin rclone:latest/, installed.stderr);
    const stack = {
      services: {
        writer: {
          image: "busybox",
          command: ["sh", "-c", "echo written >> /notes/file; exec sleep 1000"],
          volumes: ["notes:/notes"],
          stop_signal: "SIGKILL",
        },
      },
      volumes: {
        notes: {
          driver: "rclone",
          driver_opts: { remote: "/shared/notes", "vfs-cache-mode": "writes", "vfs-write-back": "0s" },
        },
      },
    };
    writeFileSync(join(lab.dir, "stack.yml"), JSON.stringify(stack));
    await cli.ok("stack", "deploy", "-c", join(lab.dir, "stack.yml"), "app");
    await until(
      "the first line",
      async () => readFileSync(join(shared, "notes/file"), "utf8") === "written\n",
    );

    await joinCluster(lab, "node2", "worker");
    await states(/node1 enabled\s+node2 enabled/);
    assert.match(
      await cli.ok("node", "inspect", "-f", "{{json .Description.Engine.Plugins}}", "node2"),
      /"Type":"Volume","Name":"rclone:latest"/,
    );
    await cli.ok("node", "update", "--availability", "drain", "node1");
    await until(
      "both lines",
      async () => (await inTask("node2", "app_writer", "cat", "/notes/file")) === "written\nwritten",
    );
    assert.equal(
      await cli.ok("ps", "-q", "--filter", "name=app_writer"),
      "",
      "the old task has stopped first",
    );
    await until(
      "the volume is unmounted",
      async () => !lab.exec("node1", ["cat", "/proc/mounts"]).stdout.includes("propagated-mount/app_notes"),
    );
  });

  it("a volume of global scope ties no task to a node, and new settings wait until the plugin is idle", async () => {
    const { lab } = fixture;
    await joinCluster(lab, "node2", "worker");
    const env = [
      { name: "ROOT", value: "/data" },
      { name: "SCOPE", value: "global" },
      { name: "NOTE", settable: ["value"] },
    ];
    const remote = await publish(
      "disks",
      packTestPlugin(lab, "volume", "volumedriver", { env, propagatedMount: "/data" }),
    );
    assert.match((await install("disks", remote, "NONE=1")).stderr, /setting "NONE" not found/);
    assert.match((await install("disks", remote)).stdout, /node1: enabled\nnode2: enabled/);
    await cli.ok("volume", "create", "-d", "disks", "everywhere");
    const place = ["--constraint", "node.hostname==node1", "--stop-signal", "SIGKILL"];
    await cli.ok(
      "service",
      "create",
      "-d",
      "--name",
      "mover",
      ...place,
      "--mount",
      "src=everywhere,dst=/v",
      "busybox",
      "sleep",
      "1000",
    );
    await inTask("node1", "mover", "true");

    const busy = await install("disks", remote, "NOTE=new");
    assert.deepEqual(
      [busy.code, busy.stdout],
      [1, "node1: plugin disks:latest is in use by a container\nnode2: enabled\n"],
    );
    await cli.ok(
      "service",
      "update",
      "-d",
      "--constraint-rm",
      "node.hostname==node1",
      "--constraint-add",
      "node.hostname==node2",
      "mover",
    );
    await inTask("node2", "mover", "true");
    assert.equal(
      await docker(lab, "node2").ok("volume", "inspect", "-f", "{{.Driver}}", "everywhere"),
      "disks:latest",
    );
    await states(/node1 enabled\s+node2 enabled/);
    assert.match(await cli.ok("plugin", "inspect", "-f", "{{.Settings.Env}}", "disks"), /NOTE=new/);
  });
});
