import assert from "node:assert/strict";
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Cli, creel, docker } from "../../src/clients/cli.ts";
import { raw } from "../../src/clients/raw.ts";
import { killProgram } from "../../src/faults/faults.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { findLeaks } from "../../src/inspect/host-leaks.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { callsIn, packTestPlugin } from "../../src/servers/plugins.ts";
import { TestRegistry } from "../../src/servers/registry.ts";
import { eventually, until } from "../../src/wait.ts";

describe("managed plugins", () => {
  const fixture = useLab({ nodes: 1, join: false, flags: ["--insecure-registry", "10.213.0.0/16"] });
  let cli: Cli;
  let own: Cli;
  const volumePlugin = (more = {}) =>
    packTestPlugin(fixture.lab, "volume", "volumedriver", {
      env: [
        { name: "ROOT", value: "/data" },
        { name: "SCOPE", value: "local", settable: ["value"] },
      ],
      propagatedMount: "/data",
      ...more,
    });
  const inspect = async (name: string) => JSON.parse(await cli.ok("plugin", "inspect", name))[0];
  const refused = async (message: RegExp, ...args: string[]) =>
    assert.match((await cli.fails(...args)).stderr, message);
  const calls = async (word: string) => callsIn(await own.ok("plugin", "logs", "disks"), word);
  const onHost = (script: string) => fixture.lab.exec("node1", ["sh", "-c", script]).stdout.trim();
  const pid = () => onHost("grep -las '^/plugin.volume' /proc/[0-9]*/cmdline | cut -d/ -f3");
  const enabled = async (...options: string[]) => {
    await cli.ok("plugin", "create", "disks", volumePlugin());
    await cli.ok("plugin", "enable", ...options, "disks");
  };

  before(async () => {
    [cli, own] = [docker(fixture.lab), creel(fixture.lab)];
    await loadTestImages(fixture.lab);
  });

  afterEach(async () => {
    for (const [list, remove] of [
      ["ps -aq", "rm -f"],
      ["plugin ls -q", "plugin rm -f"],
      ["volume ls -q", "volume rm -f"],
    ]) {
      const names = await cli.ok(...list!.split(" "));
      if (names !== "") await cli.ok(...remove!.split(" "), ...names.split("\n"));
    }
    await eventually("nothing is left", async () => {
      const files = onHost(
        `cd ${fixture.lab.dir}/node1; find data/plugins data/plugin-leases data/plugin-volumes run/plugins -mindepth 1`,
      );
      assert.deepEqual([files, pid(), await findLeaks(fixture.lab, "node1")], ["", "", []]);
    });
  });

  it("go through a registry, with the privileges that the user grants", async () => {
    const { lab } = fixture;
    const remote = `${(await TestRegistry.start(lab)).address}/team/disks`;
    const shared = join(lab.dir, "granted");
    mkdirSync(shared);
    const asking = {
      linux: { capabilities: ["CAP_SYS_ADMIN"] },
      mounts: [
        {
          name: "more",
          source: shared,
          destination: "/more",
          type: "bind",
          options: ["rbind", "ro"],
          settable: ["source"],
        },
      ],
    };
    const publish = async (by: Cli, more: object) => {
      await by.ok("plugin", "create", "--compress", remote, volumePlugin(more));
      await by.ok("plugin", "push", remote);
      await by.ok("plugin", "rm", remote);
    };
    const since = String(Math.floor(Date.now() / 1000));
    await publish(cli, asking);
    await refused(/not a container image/, "pull", remote);

    const denied = await cli.run(["plugin", "install", remote], { input: "n\n" });
    assert.match(denied.stdout, new RegExp(`mount: \\[${shared}\\]\n - capabilities: \\[CAP_SYS_ADMIN\\]`));
    assert.match(
      (await own.fails("plugin", "install", remote)).stderr,
      /CAP_SYS_ADMIN.*--grant-all-permissions/s,
    );
    await assert.rejects(
      lab.rest("node1").post(`/plugins/pull?remote=${remote}`, []),
      /incorrect privileges/,
    );
    assert.equal(await cli.ok("plugin", "ls", "-q"), "");

    await cli.ok("plugin", "install", "--grant-all-permissions", "--alias", "disks", remote, "SCOPE=global");
    const { Enabled, Settings, PluginReference } = await inspect("disks");
    assert.deepEqual(
      [Enabled, Settings.Env, PluginReference],
      [true, ["ROOT=/data", "SCOPE=global"], `${remote}:latest`],
    );
    assert.equal(await cli.ok("info", "-f", "{{.Plugins.Volume}}"), "[local disks:latest]");
    const format = [
      "--filter",
      "capability=volumedriver",
      "--format",
      "{{.Name}} {{.Enabled}} {{.Description}}",
    ];
    assert.equal(await own.ok("plugin", "ls", ...format), await cli.ok("plugin", "ls", ...format));
    assert.equal(await cli.ok("plugin", "ls", "-q", "--filter", "enabled=false"), "");
    assert.equal(await cli.ok("ps", "-aq"), "");
    // Docker's default capabilities and CAP_SYS_ADMIN, its own network, and the mount
    assert.equal(onHost(`grep CapEff /proc/${pid()}/status`), "CapEff:\t00000000a82425fb");
    assert.equal(onHost(`grep -c : /proc/${pid()}/net/dev`), "1");
    assert.match(onHost(`grep ' /more ' /proc/${pid()}/mountinfo`), / \/more ro/);

    await cli.ok(
      "run",
      "--rm",
      "--volume-driver",
      "disks",
      "-v",
      "kept:/v",
      "busybox",
      "sh",
      "-c",
      "echo before > /v/file",
    );
    await refused(/must be disabled/, "plugin", "set", "disks", "SCOPE=local");
    await refused(/plugin disks:latest is in use by the volume kept/, "plugin", "disable", "disks");
    await cli.ok("plugin", "disable", "-f", "disks");
    await refused(/"ROOT" is not settable/, "plugin", "set", "disks", "ROOT=/");
    await refused(/setting "NONE" not found/, "plugin", "set", "disks", "NONE=1");
    // with 404, the docker client would pull the image
    const body = JSON.stringify({ Image: "busybox", HostConfig: { Binds: ["kept:/v"] } });
    const answer = await raw(lab.socket("node1"), "POST", "/containers/create", body, {
      "content-type": "application/json",
    });
    assert.equal(answer.status, 400);
    assert.match(answer.message, /plugin disks:latest found but disabled/);

    await publish(own, { ...asking, description: "the second" });
    await cli.ok("plugin", "upgrade", "--grant-all-permissions", "disks");
    await own.ok("plugin", "upgrade", "--grant-all-permissions", "disks");
    await own.ok("plugin", "enable", "disks");
    assert.equal((await inspect("disks")).Config.Description, "the second");
    assert.equal(
      await cli.ok("volume", "inspect", "-f", "{{.Driver}} {{.Scope}}", "kept"),
      "disks:latest global",
    );
    assert.equal(await cli.ok("run", "--rm", "-v", "kept:/v", "busybox", "cat", "/v/file"), "before");
    await own.ok(
      "plugin",
      "install",
      "--grant-all-permissions",
      "--disable",
      remote,
      `more.source=${lab.dir}`,
    );
    assert.equal((await inspect(remote)).Settings.Mounts[0].Source, lab.dir);

    const until = String(Math.ceil(Date.now() / 1000));
    const events = await cli.ok(
      "events",
      "--since",
      since,
      "--until",
      until,
      "--filter",
      "plugin=disks:latest",
      "--format",
      "{{.Action}}",
    );
    assert.equal(events.replaceAll("\n", " "), "pull set enable disable pull pull enable");
  });

  it("outlive creeld and the engine, are restarted, and start before the containers that need them [long]", async () => {
    const { lab } = fixture;
    await enabled();
    const script = "echo run >> /v/runs; exec sleep 1000";
    await cli.ok(
      "run",
      "-d",
      "--name",
      "user",
      "--restart",
      "always",
      "--mount",
      "src=data,dst=/v,volume-driver=disks,volume-nocopy",
      "busybox",
      "sh",
      "-c",
      script,
    );
    const first = pid();
    await killProgram(lab, "node1", "engine");
    await killProgram(lab, "node1", "creeld");
    assert.equal(pid(), first);
    onHost(`kill -KILL ${first}`);
    await cli.ok("volume", "create", "-d", "disks", "other");
    assert.notEqual(pid(), first);

    await lab.kill("node1");
    await lab.restart("node1");
    await until("it runs again", async () => (await cli.ok("exec", "user", "cat", "/v/runs")) === "run\nrun");
    await cli.ok("rm", "-f", "user");
    await eventually("each mount has ended", async () => {
      assert.deepEqual((await calls("unmount")).sort(), (await calls("mount")).sort());
    });
    assert.equal((await calls("mount")).length, 2);
  });

  it("cannot give a path outside of their propagated mount, or hold up a start [long]", async () => {
    await enabled("--timeout", "6");
    const run = (name: string) => [
      "run",
      "--rm",
      "--mount",
      `src=${name},dst=/v,volume-driver=disks,volume-nocopy`,
      "busybox",
      "true",
    ];
    for (const name of ["outside", "dots", "link"])
      await refused(
        /plugin disks:latest: VolumeDriver.Mount: invalid mount point .* outside of the plugin's propagated mount/,
        ...run(name),
      );
    await refused(/plugin disks:latest: VolumeDriver.Mount: no response within 6 s/, ...run("slow"));
    await until("each mount has ended, also the late one", async () => (await calls("unmount")).length === 4);
    assert.deepEqual((await calls("unmount")).sort(), (await calls("mount")).sort());
  });

  it("are removed while in use only by force, which containers survive [long]", async () => {
    await enabled();
    await cli.ok(
      "run",
      "-d",
      "--name",
      "user",
      "--volume-driver",
      "disks",
      "-v",
      "data:/v",
      "busybox",
      "sleep",
      "1000",
    );
    await refused(/plugin disks:latest is in use/, "plugin", "rm", "disks");
    await cli.ok("plugin", "rm", "-f", "disks");
    await cli.ok("exec", "user", "true");
    await cli.ok("kill", "user");
    await refused(/plugin "disks:latest" not found/, "start", "user");
    assert.equal(await cli.ok("volume", "ls", "--format", "{{.Driver}} {{.Name}}"), "disks:latest data");
  });

  it("are refused with the reason if they are damaged, unsupported, or do not start [long]", async () => {
    const create = (message: RegExp, dir: string) => refused(message, "plugin", "create", "disks", dir);
    await create(/CSI/, volumePlugin({ interface: { socket: "csi.sock", types: ["docker.csinode/1.0"] } }));
    await create(
      /interface.socket must be a file name/,
      volumePlugin({ interface: { socket: "../x.sock", types: ["docker.volumedriver/1.0"] } }),
    );
    const damaged = volumePlugin();
    const config = readFileSync(join(damaged, "config.json"), "utf8");
    writeFileSync(join(damaged, "config.json"), config.slice(0, -1));
    assert.match(
      (await own.fails("plugin", "create", "disks", damaged)).stderr,
      /config.json is invalid: EOF/,
    );
    writeFileSync(join(damaged, "config.json"), config);
    rmSync(join(damaged, "rootfs"), { recursive: true });
    await create(/no directory rootfs/, damaged);
    await until(
      "no files are left",
      async () => readdirSync(join(fixture.lab.dir, "node1/data/plugins")).length === 0,
    );

    await cli.ok("plugin", "create", "disks", volumePlugin({ entrypoint: ["/plugin"] }));
    await create(/plugin disks:latest already exists/, volumePlugin());
    await refused(
      /cannot enable plugin disks:latest: it exited with code 1: usage: plugin KIND NAME/,
      "plugin",
      "enable",
      "disks",
    );
    assert.equal((await inspect("disks")).Enabled, false);
    await refused(/plugin "none" not found/, "plugin", "enable", "none");
  });

  it("of a kind that Creel never calls run too [long]", async () => {
    await cli.ok(
      "plugin",
      "create",
      "other",
      volumePlugin({ interface: { socket: "test.sock", types: ["docker.other/1.0"] } }),
    );
    await cli.ok("plugin", "enable", "other");
    await cli.fails("volume", "create", "-d", "other", "none");
    await cli.ok("plugin", "rm", "-f", "other");
  });
});
