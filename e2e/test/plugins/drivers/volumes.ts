import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import type { Lab } from "../../../../tools/src/lab/lab.ts";
import type { Cli } from "../../../src/clients/cli.ts";
import { killProgram } from "../../../src/faults/faults.ts";
import { LegacyPlugin, ownPluginDirectories } from "../../../src/servers/plugins.ts";
import { until } from "../../../src/wait.ts";

/** Standalone volume plugins. */
export function volumeCases(node: () => { lab: Lab; cli: Cli }): void {
  const start = (name: string) => {
    const root = mkdtempSync(join(node().lab.dir, "volumes-"));
    return LegacyPlugin.start(node().lab, "node1", "volume", name, `ROOT=${root}`, "SCOPE=global");
  };

  it("rclone keeps the files of containers elsewhere", async () => {
    const { lab, cli } = node();
    const dir = mkdtempSync(join(lab.dir, "rclone-"));
    mkdirSync(join(dir, "remote"));
    const serve = ["rclone", "serve", "docker", "--socket-addr=/run/docker/plugins/rclone.sock", "--no-spec"];
    const rclone = await new LegacyPlugin(lab, "node1", "rclone", [
      ...serve,
      `--base-dir=${dir}/mounts`,
      `--cache-dir=${dir}/cache`,
      `--config=${dir}/config`,
    ]).start();
    await cli.ok("volume", "create", "-d", "rclone", "-o", `remote=${dir}/remote`, "--label", "a=b", "far");
    await cli.ok(
      "run",
      "-d",
      "--name",
      "writer",
      "-v",
      "far:/v",
      "-v",
      "far:/again",
      "busybox",
      "sleep",
      "1000",
    );
    await cli.ok("exec", "writer", "sh", "-c", "echo text > /v/file");
    assert.equal(await cli.ok("run", "--rm", "-v", "far:/v", "busybox", "cat", "/v/file"), "text");
    assert.equal(
      await cli.ok(
        "inspect",
        "-f",
        "{{with index .Mounts 0}}{{.Name}} {{.Driver}} {{.Source}}{{end}}",
        "writer",
      ),
      `far rclone ${dir}/mounts/far`,
    );
    assert.equal(
      await cli.ok("volume", "ls", "--filter", "label=a=b", "--format", "{{.Driver}} {{.Name}}"),
      "rclone far",
    );
    assert.match((await cli.fails("volume", "rm", "far")).stderr, /volume is in use/);
    await cli.ok("kill", "writer");
    assert.doesNotMatch(lab.exec("node1", ["cat", "/proc/mounts"]).stdout, new RegExp(dir));
    await cli.ok("cp", "writer:/v/file", join(dir, "copied"));
    await cli.ok("rm", "writer");
    await cli.ok("volume", "prune", "-af");
    await cli.ok("volume", "rm", "far");
    assert.deepEqual(
      ["remote/file", "copied"].map((name) => readFileSync(join(dir, name), "utf8")),
      ["text\n", "text\n"],
    );
    assert.match(
      (await cli.fails("volume", "create", "-d", "rclone", "-o", "type=nonsense", "bad")).stderr,
      /plugin rclone: VolumeDriver.Create: .*nonsense/,
    );
    rclone.remove();
  });

  it("a new volume gets the image's files, and one that only the plugin knows is found by its name", async () => {
    const { lab, cli } = node();
    const root = mkdtempSync(join(lab.dir, "volumes-"));
    mkdirSync(join(root, "known/there"), { recursive: true });
    const plugin = await LegacyPlugin.start(lab, "node1", "volume", "finder", `ROOT=${root}`, "SCOPE=global");
    assert.equal(await cli.ok("run", "--rm", "-v", "known:/v", "busybox", "ls", "/v"), "there");
    assert.equal(
      await cli.ok("volume", "inspect", "-f", "{{.Driver}} {{.Scope}} {{.Status.kept}}", "known"),
      "finder global by the plugin",
    );
    await cli.ok(
      "run",
      "--rm",
      "--mount",
      "src=filled,dst=/etc,volume-driver=finder,volume-opt=size=1",
      "busybox",
      "true",
    );
    assert.match(readFileSync(join(root, "filled/passwd"), "utf8"), /^root:/);
    assert.deepEqual(plugin.calls("create"), ["filled map[size:1]"]);
    await cli.ok("volume", "create", "taken");
    for (const args of [
      ["volume", "create", "-d", "finder", "taken"],
      ["create", "--mount", "src=taken,dst=/v,volume-driver=finder", "busybox"],
    ])
      assert.match((await cli.fails(...args)).stderr, /volume taken already exists with the driver local/);
    await cli.ok("volume", "rm", "known", "filled", "taken");
    assert.deepEqual(plugin.calls("remove"), ["known", "filled"]);
    plugin.remove();
  });

  it("--volume-driver is also the driver of an image's volumes", async () => {
    const { cli } = node();
    const plugin = await start("unnamed");
    await cli.ok("create", "--name", "base", "busybox");
    await cli.ok("commit", "--change", "VOLUME /data", "base", "with-volume");
    await cli.ok("create", "--name", "user", "--volume-driver", "unnamed", "with-volume");
    assert.equal(await cli.ok("inspect", "-f", "{{range .Mounts}}{{.Driver}}{{end}}", "user"), "unnamed");
    await cli.ok("rm", "-v", "base", "user");
    assert.equal(plugin.calls("remove").length, 1);
    plugin.remove();
  });

  it("each mount ends once, also if the engine is killed or the plugin is away", async () => {
    const { lab, cli } = node();
    const plugin = await start("counter");
    const mount = ["--mount", "src=counted,dst=/v,volume-driver=counter,volume-nocopy"];
    for (const name of ["first", "second"])
      await cli.ok("run", "-d", "--name", name, ...mount, "busybox", "sleep", "1000");
    await killProgram(lab, "node1", "engine");
    assert.deepEqual([plugin.calls("mount").length, plugin.calls("unmount")], [2, []]);
    await cli.ok("kill", "first");
    assert.deepEqual(plugin.calls("unmount"), plugin.calls("mount").slice(0, 1));

    plugin.signal("KILL");
    await cli.ok("rm", "-f", "second");
    await killProgram(lab, "node1", "engine");
    await plugin.start();
    await until("the second has ended", async () => plugin.calls("unmount").length >= 2);
    await cli.ok("rm", "first");
    await cli.ok("volume", "rm", "counted");
    assert.deepEqual(plugin.calls("unmount"), plugin.calls("mount"));
    plugin.remove();
  });

  it("a plugin that hangs delays only what uses it", async () => {
    const { cli } = node();
    const plugin = await start("hanging");
    await cli.ok("volume", "create", "-d", "hanging", "stuck");
    await cli.ok("create", "--name", "user", "-v", "stuck:/v", "busybox", "true");
    plugin.signal("STOP");
    let started = false;
    const starting = cli.ok("start", "user").then(() => (started = true));
    const [listed] = await Promise.all([
      cli.run(["volume", "ls", "--format", "{{.Driver}} {{.Name}}"]),
      cli.ok("run", "--rm", "-v", "plain:/v", "busybox", "true"),
      cli.ok("info"),
      cli.ok("inspect", "user"),
    ]);
    assert.match(listed.stdout, /hanging stuck/);
    const { Warnings } = await node().lab.rest("node1").get<{ Warnings: string[] }>("/volumes");
    assert.deepEqual(
      [Warnings, started],
      [["plugin hanging: VolumeDriver.List: no response within 2 s"], false],
    );
    plugin.signal("CONT");
    await starting;
    await cli.ok("rm", "-f", "user");
    await cli.ok("volume", "rm", "stuck", "plain");
    plugin.remove();
  });

  it("spec files lead to plugins, and garbage in them or from the plugin is an error with its name", async () => {
    const { lab, cli } = node();
    ownPluginDirectories(lab, "node1");
    const spec = (file: string, text: string) =>
      assert.equal(lab.exec("node1", ["tee", `/etc/docker/plugins/${file}`], text).code, 0);
    const refused = async (driver: string, message: RegExp) =>
      assert.match((await cli.fails("volume", "create", "-d", driver, "volume")).stderr, message);
    const plugin = await start("real");
    spec("by-spec.spec", "\ufeffunix:///run/docker/plugins/real.sock\r\n");
    spec("by-json.json", JSON.stringify({ Name: "by-json", Addr: "unix:///run/docker/plugins/real.sock" }));
    for (const driver of ["by-spec", "by-json"]) {
      await cli.ok("volume", "create", "-d", driver, driver);
      await cli.ok("volume", "rm", driver);
    }
    assert.match(
      (await cli.fails("network", "create", "-d", "real", "net")).stderr,
      /plugin real is not a networkdriver/,
    );
    plugin.remove();

    spec("cut.json", '{"Addr": ');
    await refused("cut", /plugin cut: \/etc\/docker\/plugins\/cut.json is invalid: EOF/);
    spec("empty.spec", "");
    await refused("empty", /plugin empty: .*empty.spec is invalid: it needs an address/);
    await refused("missing", /plugin "missing" not found/);
    let answer = "";
    const path = join(lab.dir, "garbage.sock");
    const server = createServer((socket) =>
      socket.on("error", () => {}).once("data", () => socket.end(answer)),
    );
    await once(server.listen(path), "listening");
    try {
      spec("garbage.spec", `unix://${path}`);
      for (const [text, message] of [
        ["\x00\x01 no HTTP\r\n\r\n", /plugin garbage: Plugin.Activate: no valid answer/],
        [
          "HTTP/1.1 200 OK\r\n\r\n<html>",
          /plugin garbage: Plugin.Activate: the response is not a JSON object: "<html>"/,
        ],
        [
          `HTTP/1.1 200 OK\r\n\r\n${" ".repeat(17 << 20)}`,
          /plugin garbage: Plugin.Activate: no valid answer: length limit/,
        ],
        [
          "HTTP/1.1 500 Oops\r\n\r\nout of order",
          /plugin garbage: Plugin.Activate: status 500.*: out of order/,
        ],
      ] as const) {
        answer = text;
        await refused("garbage", message);
      }
    } finally {
      server.close();
      lab.exec("node1", ["sh", "-c", "rm /etc/docker/plugins/*"]);
    }
  });
}
