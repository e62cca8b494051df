import assert from "node:assert/strict";
import { mkdtempSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { unpackPackages } from "../../../tools/src/debian-packages.ts";
import { type Cli, cliFor, docker } from "../../src/clients/cli.ts";
import { CACHE } from "../../src/conformance/go.ts";
import { busyboxImage } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { LegacyPlugin, ownPluginDirectories, packTestPlugin } from "../../src/servers/plugins.ts";
import { TestRegistry } from "../../src/servers/registry.ts";
import { until } from "../../src/wait.ts";

describe("plugins with Creel and with dockerd 26.1", function () {
  this.timeout(900_000);
  const insecure = ["--insecure-registry", "10.213.0.0/16"];
  let pid = "";
  // before the lab ends
  after(async () => {
    if (pid === "") return;
    fixture.lab.exec("node2", ["kill", pid]);
    await until("the end of dockerd", async () => fixture.lab.exec("node2", ["kill", "-0", pid]).code !== 0);
  });
  const fixture = useLab({ nodes: 2, join: false, flags: insecure });
  /** Creel is on node1, dockerd on node2. */
  let both: [node: string, cli: Cli][];

  before(async () => {
    const { lab } = fixture;
    const packages = join(CACHE, "debian-trixie-dockerd");
    unpackPackages(packages, "trixie", ["docker.io=26.1.*", "containerd=1.7.*"]);
    const home = mkdtempSync(join(lab.dir, "d"));
    const mounted = lab.exec("node2", [
      "sh",
      "-c",
      "mkdir -p /run/docker /run/containerd && for d in /run/docker /run/containerd; do mount -t tmpfs tmpfs $d; done",
    ]);
    assert.equal(mounted.code, 0, mounted.stderr);
    ownPluginDirectories(lab, "node2");
    const command = [
      ["env", `PATH=${packages}/usr/sbin:${packages}/usr/bin:/usr/sbin:/usr/bin`, "dockerd", ...insecure],
      [
        "--data-root",
        `${home}/data`,
        "--pidfile",
        `${home}/pid`,
        "--host",
        `unix://${home}/sock`,
        "--config-file",
        "/dev/null",
      ],
      [
        "--cgroup-parent",
        `/${lab.cgroup}/dockerd`,
        "--bridge",
        "none",
        "--iptables=false",
        "--storage-driver",
        "vfs",
      ],
    ].flat();
    pid = lab.exec("node2", ["sh", "-c", '"$@" >"$0/log" 2>&1 & echo $!', home, ...command]).stdout.trim();
    both = [
      ["node1", docker(lab)],
      ["node2", cliFor("docker", `${home}/sock`, {})],
    ];
    await until("dockerd", () => both[1]![1].ok("info").then(() => true), 120_000, 1000).catch((cause) => {
      throw new Error(readFileSync(join(home, "log"), "utf8").slice(-2000), { cause });
    });
    for (const [, cli] of both)
      assert.equal((await cli.run(["load"], { input: await busyboxImage() })).code, 0);
  });

  it("each installs what the other has pushed, and describes it alike", async () => {
    const { address } = await TestRegistry.start(fixture.lab);
    const config = {
      env: [
        { name: "ROOT", value: "/data" },
        { name: "SCOPE", value: "local", settable: ["value"] },
      ],
      propagatedMount: "/data",
      network: { type: "host" },
      linux: { capabilities: ["CAP_SYS_ADMIN"], devices: [{ path: "/dev/fuse" }] },
    };
    for (const [node, cli] of both) {
      await cli.ok(
        "plugin",
        "create",
        `${address}/${node}`,
        packTestPlugin(fixture.lab, "volume", "volumedriver", config),
      );
      await cli.ok("plugin", "push", `${address}/${node}`);
      await cli.ok("plugin", "rm", `${address}/${node}`);
    }
    const seen = [];
    for (const [node, cli] of both) {
      const remote = `${address}/${node === "node1" ? "node2" : "node1"}`;
      const { stdout } = await cli.run(["plugin", "install", "--alias", "disks", remote, "SCOPE=global"], {
        input: "y\n",
      });
      await cli.ok("volume", "create", "-d", "disks", "data");
      await cli.ok("run", "--rm", "--network", "none", "-v", "data:/v", "busybox", "touch", "/v/file");
      seen.push([
        stdout.match(/^ - .*/gm),
        await cli.ok(
          "plugin",
          "inspect",
          "-f",
          "{{.Name}} {{.Enabled}} {{.Settings.Env}} {{.Config.Interface.Types}} {{.Config.Entrypoint}}",
          "disks",
        ),
        await cli.ok("volume", "inspect", "-f", "{{.Driver}} {{.Scope}} {{.Status}}", "data"),
        await cli.ok("run", "--rm", "--network", "none", "-v", "data:/v", "busybox", "ls", "/v"),
      ]);
      await cli.ok("volume", "rm", "data");
      await cli.ok("plugin", "rm", "-f", "disks");
    }
    assert.deepEqual(seen[0], seen[1]);
  });

  it("plugins get the same calls from both", async () => {
    const words = {
      volume: ["create", "mount", "unmount", "remove"],
      log: ["start", "entry", "stop"],
      network: [
        "create-network",
        "create-endpoint",
        "join",
        "program",
        "revoke",
        "leave",
        "delete-endpoint",
        "delete-network",
      ],
      ipam: ["request-pool", "request-address", "release-address", "release-pool"],
    };
    const seen = [];
    for (const [node, cli] of both) {
      const env = [`ROOT=${mkdtempSync(join(fixture.lab.dir, "volumes-"))}`, "SCOPE=local"];
      const plugins: LegacyPlugin[] = [];
      for (const kind of Object.keys(words))
        plugins.push(await LegacyPlugin.start(fixture.lab, node, kind, `test-${kind}`, ...env));
      await cli.ok("volume", "create", "-d", "test-volume", "-o", "size=1", "kept");
      await cli.ok("network", "create", "-d", "test-network", "--ipam-driver", "test-ipam", "wired");
      const options = [
        "--mount",
        "src=kept,dst=/v,volume-nocopy",
        "--network",
        "wired",
        "-p",
        "81:80",
        "--log-driver",
        "test-log",
      ];
      const routes = await cli.ok(
        "run",
        "--rm",
        "--name",
        "user",
        ...options,
        "busybox",
        "sh",
        "-c",
        "ip route; sleep 1",
      );
      await cli.ok("network", "rm", "wired");
      await cli.ok("volume", "rm", "kept");
      await until(
        "the last calls",
        async () => plugins[3]!.calls("release-pool").length > 0 && plugins[1]!.calls("stop").length > 0,
      );
      const withoutIds = (call: string) => call.replace(/[0-9a-f]{64}/g, "ID");
      seen.push([
        routes,
        Object.values(words).map((all, i) =>
          all.map((word) => [word, plugins[i]!.calls(word).map(withoutIds)]),
        ),
      ]);
      for (const plugin of plugins) plugin.remove();
    }
    assert.deepEqual(seen[0], seen[1]);
  });
});
