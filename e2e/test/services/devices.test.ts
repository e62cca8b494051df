import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { creel, docker } from "../../src/clients/cli.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { until } from "../../src/wait.ts";

const WAIT_MS = 120_000;
/** Like NVIDIA's hook: finds the container's root by the bundle, and makes a link beside a library that is mounted there. */
const HOOK = `#!/bin/sh
bundle=$(sed 's/.*"bundle":"\\([^"]*\\)".*/\\1/')
root=$(sed 's/.*"root":{"path":"\\([^"]*\\)".*/\\1/' "$bundle/config.json")
test -s "$root/usr/lib/$3" && ln -sf "$3" "$root/usr/lib/libcuda.so"
`;

describe("devices by CDI", () => {
  const dir = mkdtempSync(join(tmpdir(), "ce-cdi-"));
  const specs = join(dir, "cdi");
  before(() => mkdirSync(specs));
  const fixture = useLab({ nodes: 2, managers: 1, flags: ["--cdi-spec-dir", specs] });
  after(() => rmSync(dir, { recursive: true, force: true }));

  /** A spec as `nvidia-ctk cdi generate` writes it: each GPU by number and by UUID, and all of them. */
  function writeSpec(node: string, gpus: number[], version = "535.1"): void {
    const library = `libcuda.so.${version}`;
    writeFileSync(join(dir, library), `driver ${version}`);
    const device = (name: string, numbers: number[]) =>
      `- containerEdits:\n    deviceNodes:\n${numbers.map((n) => `    - path: /dev/nvidia${n}\n      hostPath: ${dir}/gpu${n}\n`).join("")}  name: ${name}\n`;
    const text = `---
cdiVersion: 0.5.0
containerEdits:
  deviceNodes:
  - path: /dev/nvidiactl
    hostPath: ${dir}/control
  env:
  - NVIDIA_VISIBLE_DEVICES=void
  hooks:
  - args:
    - nvidia-cdi-hook
    - create-symlinks
    - --link
    - ${library}
    env:
    - PATH=/usr/bin:/bin
    hookName: createContainer
    path: ${dir}/hook
  mounts:
  - containerPath: /usr/lib/${library}
    hostPath: ${dir}/${library}
    options:
    - ro
    - nosuid
    - nodev
    - bind
devices:
${gpus.map((n) => device(`"${n}"`, [n]) + device(`GPU-8f6a-${n}`, [n])).join("")}${device("all", gpus)}kind: nvidia.com/gpu
`;
    writeFileSync(join(dir, node, "nvidia.yaml"), text);
  }
  const cli = (node = "node1") => docker(fixture.lab, node);
  const LIST = ["sh", "-c", "echo /dev/nvidia[0-9]*"];
  const offered = async (node: string) => {
    const format =
      "{{range .Description.Resources.GenericResources}}{{.NamedResourceSpec.Kind}}={{.NamedResourceSpec.Value}} {{end}}";
    return await cli().ok("node", "inspect", "--format", format, node);
  };
  /** Waits for `count` running tasks, and returns each one's node and the GPUs in its container. */
  const placed = (service: string, count: number) =>
    until(
      `${count} tasks of ${service}`,
      async () => {
        const found: string[] = [];
        for (const node of ["node1", "node2"])
          for (const id of (await cli(node).ok("ps", "-q", "--filter", `name=${service}`))
            .split("\n")
            .filter(Boolean))
            found.push(`${node} ${await cli(node).ok("exec", id, ...LIST)}`);
        return found.length === count && found.sort();
      },
      WAIT_MS,
    );

  before(async () => {
    const { lab } = fixture;
    await loadEverywhere(lab, [await busyboxImage()]);
    // the control device is one that containers may not open by default: /dev/net/tun
    for (const [name, major, minor] of [
      ["gpu0", 1, 5],
      ["gpu1", 1, 7],
      ["control", 10, 200],
    ])
      execFileSync("mknod", ["-m", "666", join(dir, `${name}`), "c", `${major}`, `${minor}`]);
    writeFileSync(join(dir, "hook"), HOOK, { mode: 0o755 });
    for (const node of ["node1", "node2"]) {
      mkdirSync(join(dir, node));
      assert.equal(lab.exec(node, ["mount", "--bind", join(dir, node), specs]).code, 0);
    }
  });
  beforeEach(async () => {
    for (const id of (await cli().ok("service", "ls", "-q")).split("\n").filter(Boolean))
      await cli().ok("service", "rm", id);
    writeSpec("node1", [0, 1]);
    writeSpec("node2", [0]);
    const wanted = ["nvidia.com/gpu=0 nvidia.com/gpu=1", "nvidia.com/gpu=0"].join();
    await until(
      "the nodes' devices",
      async () => [await offered("node1"), await offered("node2")].join() === wanted,
      WAIT_MS,
    );
  });

  it("gives a container a device with its files, libraries, variables and hooks", async () => {
    const look = "echo /dev/nvidia* $NVIDIA_VISIBLE_DEVICES; cat /usr/lib/libcuda.so; true </dev/nvidiactl";
    const run = ["run", "--rm", "-e", "NVIDIA_VISIBLE_DEVICES=all"];
    for (const client of [cli(), creel(fixture.lab)]) {
      const seen = await client.ok(...run, "--device", "nvidia.com/gpu=1", "busybox", "sh", "-c", look);
      assert.equal(seen, "/dev/nvidia1 /dev/nvidiactl void\ndriver 535.1");
      const gpus = (value: string) => client.ok(...run, "--gpus", value, "busybox", ...LIST);
      assert.deepEqual(
        [await gpus("all"), await gpus("1"), await gpus("device=GPU-8f6a-1")],
        ["/dev/nvidia0 /dev/nvidia1", "/dev/nvidia0", "/dev/nvidia1"],
      );
      assert.match(await client.ok("info"), /nvidia.com\/gpu=GPU-8f6a-0/);
    }
    assert.match(
      (await cli().fails(...run, "--gpus", "3", "busybox")).stderr,
      /3 GPUs are requested, but this node has 2/,
    );
    const unknown = await cli().fails(...run, "--device", "acme.example/fpga=0", "busybox");
    assert.match(unknown.stderr, /unresolvable CDI devices acme.example\/fpga=0: this node has nvidia/);
  });

  it("reads the spec again at each start, and names what an outdated one lacks [long]", async () => {
    assert.equal(
      await cli().ok("run", "--name", "again", "--gpus", "1", "busybox", "cat", "/usr/lib/libcuda.so"),
      "driver 535.1",
    );
    rmSync(join(dir, "libcuda.so.535.1"));
    assert.match(
      (await cli().fails("start", "-a", "again")).stderr,
      /nvidia.com\/gpu=0 needs .*libcuda.so.535.1, which this node lacks/,
    );
    writeSpec("node1", [0, 1], "550.2");
    assert.equal(await cli().ok("start", "-a", "again"), "driver 550.2");
    await cli().ok("rm", "again");
  });

  it("names damaged specs, and serves the other devices and containers [long]", async () => {
    const fpga = (name: string, edits: object) =>
      JSON.stringify({
        cdiVersion: "0.6.0",
        kind: "acme.example/fpga",
        devices: [{ name, containerEdits: edits }],
      });
    const files = {
      "cut.yaml": "kind: [acme",
      "empty.yaml": "",
      "net.json": fpga("net", { netDevices: [{ hostInterfaceName: "eth9", name: "eth1" }] }),
      "a.json": fpga("twice", { env: ["A=1"] }),
      "b.json": fpga("twice", { env: ["A=2"] }),
      "good.json": `\ufeff${fpga("good", { env: ["FPGA=1"], mounts: null, additionalGids: [44] })}`,
      "failing.json": fpga("failing", { hooks: [{ hookName: "createRuntime", path: "/bin/false" }] }),
    };
    for (const [name, text] of Object.entries(files)) writeFileSync(join(dir, "node2", name), text);
    try {
      const warnings = await cli("node2").ok("info", "--format", "{{json .Warnings}}");
      for (const words of [
        /cut.yaml is not used/,
        /empty.yaml is not used/,
        /net.json is not used: unknown field `netDevices`/,
        /fpga=twice is not used: it is in .*a.json and in .*b.json/,
      ])
        assert.match(warnings, words);
      const run = (name: string) => [
        "run",
        "--rm",
        "--device",
        `acme.example/fpga=${name}`,
        "busybox",
        "sh",
        "-c",
        "echo $FPGA; id -G",
      ];
      assert.match(await cli("node2").ok(...run("good")), /^1\n.*\b44\b/);
      assert.match((await cli("node2").fails(...run("twice"))).stderr, /unresolvable CDI devices/);
      assert.match(
        (await cli("node2").fails(...run("failing"))).stderr,
        /createRuntime hook #0 \(\/bin\/false\)/,
      );
      assert.equal(await cli("node2").ok("run", "--rm", "--gpus", "all", "busybox", ...LIST), "/dev/nvidia0");
    } finally {
      for (const name of Object.keys(files)) rmSync(join(dir, "node2", name));
    }
  });

  it("gives each task a device of its own, says when none is free, and takes a new one by itself", async () => {
    const options = [
      "-d",
      "--name",
      "train",
      "--replicas",
      "4",
      "--stop-grace-period",
      "1s",
      "--no-resolve-image",
    ];
    await cli().ok(
      "service",
      "create",
      ...options,
      "--generic-resource",
      "nvidia.com/gpu=1",
      "busybox",
      "sleep",
      "1000",
    );
    assert.deepEqual(await placed("train", 3), [
      "node1 /dev/nvidia0",
      "node1 /dev/nvidia1",
      "node2 /dev/nvidia0",
    ]);
    const why = await creel(fixture.lab).run(["why", "service", "train"]);
    assert.match(
      why.stdout.replace(/\s+/g, " "),
      /2 of 2 nodes: needs 1 of nvidia.com\/gpu, which the node lacks or other tasks have/,
    );
    writeSpec("node2", [0, 1]);
    assert.equal((await placed("train", 4)).at(-1), "node2 /dev/nvidia1");
  });

  it("reserves the devices of a compose file: by UUID, all of a node, or a number [long]", async () => {
    const file = join(dir, "compose.yaml");
    const service = "image: busybox, command: sleep 1000, stop_grace_period: 1s";
    const reserving = (request: string) =>
      `{${service}, deploy: {resources: {reservations: {devices: [${request}]}}}}`;
    const up = (services: string) => {
      writeFileSync(file, `name: ml\nservices: {${services}}\n`);
      return creel(fixture.lab).ok("up", "-f", file);
    };
    const second = `second: ${reserving("{driver: nvidia, device_ids: [GPU-8f6a-1], capabilities: [gpu]}")}`;
    await up(second);
    assert.deepEqual(await placed("ml_second", 1), ["node1 /dev/nvidia1"]);
    const whole = `whole: {${service}, gpus: all}`;
    await up(`${second}, ${whole}`);
    assert.deepEqual(await placed("ml_whole", 1), ["node2 /dev/nvidia0"]);
    const all = `${second}, ${whole}, any: ${reserving("{count: 1, capabilities: [gpu]}")}`;
    await up(all);
    assert.deepEqual(await placed("ml_any", 1), ["node1 /dev/nvidia0"]);
    assert.match(await up(all), /Nothing to change/);
    await cli().ok("service", "update", "-d", "--label-add", "a=b", "ml_whole");
    assert.match(await cli().ok("service", "inspect", "ml_whole"), /"Kind": "\*\/gpu",\s+"Value": "all"/);
  });

  it("lets services share a device that they name without reserving it [long]", async () => {
    await creel(fixture.lab).ok("swarm", "update", "--host-access=true");
    const options = [
      "--name",
      "shared",
      "--replicas",
      "2",
      "--constraint",
      "node.hostname==node2",
      "--stop-grace-period",
      "1s",
    ];
    await creel(fixture.lab).ok(
      "service",
      "create",
      "-d",
      ...options,
      "--device",
      "nvidia.com/gpu=all",
      "busybox",
      "sleep",
      "1000",
    );
    assert.deepEqual(await placed("shared", 2), ["node2 /dev/nvidia0", "node2 /dev/nvidia0"]);
  });
});
