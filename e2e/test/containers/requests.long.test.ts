import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Cli, creel, docker, program } from "../../src/clients/cli.ts";
import { PROGRAMS } from "../../src/clients/clients.ts";
import { raw } from "../../src/clients/raw.ts";
import { killProgram } from "../../src/faults/faults.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { findLeaks } from "../../src/inspect/host-leaks.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { until } from "../../src/wait.ts";
import type { Json } from "../services/flags/row.ts";

/** Requests as clients other than the docker CLI send them. */
describe("requests for containers", () => {
  const fixture = useLab({ nodes: 1, managers: 1, join: false });
  let cli: Cli;
  const inspect = async (name: string): Promise<Json> => JSON.parse(await cli.ok("inspect", name))[0];
  const post = (path: string, body: unknown, headers = {}) =>
    raw(fixture.lab.socket("node1"), "POST", path, JSON.stringify(body), headers);
  /** Runs a container to its end, and returns its output. */
  const run = async (body: Json): Promise<string> => {
    const rest = fixture.lab.rest("node1");
    const { Id } = await rest.post<Json>("/containers/create", { Image: "busybox", ...body });
    await rest.post(`/containers/${Id}/start`, {});
    await cli.ok("wait", Id);
    const output = await cli.ok("logs", Id);
    await cli.ok("rm", Id);
    return output;
  };

  before(async () => {
    cli = docker(fixture.lab);
    await loadTestImages(fixture.lab);
    await cli.ok("run", "-d", "--name", "live", "busybox", "sleep", "1000");
  });

  it("names of fields have any case, as in Go", async () => {
    const output = await run({
      user: "5",
      CMD: ["sh", "-c", "id -u; cat /sys/fs/cgroup/memory.max /sys/fs/cgroup/memory/memory.limit_in_bytes"],
      hostConfig: { memory: 64 << 20 },
    });
    assert.match(output, /^5\n/);
    assert.match(output, /^67108864$/m);
  });

  it("an empty entrypoint keeps the image's command", async () => {
    await cli.ok(
      "commit",
      "--change",
      'ENTRYPOINT ["false"]',
      "--change",
      'CMD ["echo","hi"]',
      "live",
      "both",
    );
    assert.equal(await run({ Image: "both", Entrypoint: [] }), "hi");
    const { message } = await post("/containers/create", { Image: "both", Entrypoint: [""] });
    assert.equal(message, "no command specified");
    await cli.ok("rmi", "both");
  });

  it("unknown fields are ignored, and not returned", async () => {
    assert.equal(
      (await post("/containers/create?name=odd", { Image: "busybox", Odd: { a: 1 } })).status,
      201,
    );
    assert.doesNotMatch(JSON.stringify(await inspect("odd")), /"Odd"/);
    await cli.ok("rm", "odd");
  });

  it("options that Creel does not have are refused by name", async () => {
    const create = (HostConfig: object) => post("/containers/create", { Image: "busybox", HostConfig });
    for (const [answer, status, message] of [
      [create({ CapAdd: ["FLY"] }), 400, /^invalid capability: "CAP_FLY"$/],
      [post("/volumes/create", { Name: "v", ClusterVolumeSpec: { Group: "g" } }), 501, /ClusterVolumeSpec/],
    ] as const) {
      const found = await answer;
      assert.match(found.message, message);
      assert.equal(found.status, status, found.message);
    }
    assert.match(
      (await cli.fails("rm", "--force", "--link", "live")).stderr,
      /cannot remove the default link/,
    );
    assert.equal((await inspect("live")).State.Running, true);
    const platform = await cli.fails("rmi", "--platform", "linux/s390x", "busybox");
    assert.match(platform.stderr, /does not match the specified platform/);
    await cli.ok("image", "inspect", "busybox");
  });

  it("options without an effect are taken and given back, with a warning", async () => {
    const rest = fixture.lab.rest("node1");
    const NetworkingConfig = { EndpointsConfig: { bridge: { DriverOpts: { a: "b" } } } };
    const body = { Image: "busybox", HostConfig: { Cgroup: "c" }, NetworkingConfig };
    const { Id, Warnings } = await rest.post<Json>("/containers/create", body);
    assert.match(Warnings.join(), /^Cgroup has no effect.*option a has no effect$/);
    const { HostConfig, NetworkSettings } = await inspect(Id);
    assert.deepEqual([HostConfig.Cgroup, NetworkSettings.Networks.bridge.DriverOpts], ["c", { a: "b" }]);
    const update = {
      Devices: [{ PathOnHost: "/dev/null" }],
      Ulimits: [],
      MemorySwappiness: -1,
      PidsLimit: 9,
    };
    const updated = await rest.post<Json>(`/containers/${Id}/update`, update);
    assert.match(updated.Warnings.join(), /^Devices is not changed[^,]*$/);
    assert.equal((await inspect(Id)).HostConfig.PidsLimit, 9);
    const network = await rest.post<Json>("/networks/create", { Name: "odd", IPAM: { Options: { a: "b" } } });
    assert.match(network.Warning, /IPAM option a has no effect/);
    assert.equal(await cli.ok("network", "inspect", "-f", "{{.IPAM.Options.a}}", "odd"), "b");
    await cli.ok("network", "rm", "odd");
    await cli.ok("rm", Id);
  });

  it("an endpoint's interface has the name and the sysctls that it asks for", async () => {
    const option = (text: string) => `com.docker.network.endpoint.${text}`;
    const martians = (value: string) => option(`sysctls=net.ipv4.conf.IFNAME.log_martians=${value}`);
    for (const name of ["one", "two", "three"]) await cli.ok("network", "create", name);
    const networks = ["--network", "one", "--network", `name=two,driver-opt=${option("ifname=eth0")}`];
    await cli.ok("run", "-d", "--name", "named", ...networks, "busybox", "sleep", "1000");
    const connect = (...options: string[]) => [
      ...["network", "connect", ...options.flatMap((each) => ["--driver-opt", each]), "three", "named"],
    ];
    for (const [wrong, message] of [
      [option("ifname=a/b"), /invalid interface name/],
      [option("ifname=eth0"), /already has an interface eth0/],
      [option("sysctls=kernel.hostname=x"), /invalid sysctl/],
      [martians("word"), /cannot set the sysctl/],
    ] as const)
      assert.match((await cli.fails(...connect(wrong))).stderr, message);
    await cli.ok(...connect(option("ifname=db0"), martians("1")));
    await cli.ok("restart", "-t0", "named");
    const { Networks } = (await inspect("named")).NetworkSettings;
    for (const [network, name] of Object.entries({ one: "eth1", two: "eth0", three: "db0" })) {
      const shown = await cli.ok("exec", "named", "ip", "-4", "address", "show", name);
      assert.ok(shown.includes(` ${Networks[network].IPAddress}/`), shown);
    }
    assert.equal(await cli.ok("exec", "named", "cat", "/proc/sys/net/ipv4/conf/db0/log_martians"), "1");
    await cli.ok("rm", "-f", "named");
    await cli.ok("network", "rm", "one", "two", "three");
  });

  it("inspect keeps names without values, and the networks of stopped containers and of the host", async () => {
    await cli.ok(
      "run",
      "-d",
      "--name",
      "hosted",
      "--network",
      "host",
      "-e",
      "NOT_SET",
      "busybox",
      "sleep",
      "1000",
    );
    const host = async () => JSON.parse(await cli.ok("network", "inspect", "host"))[0];
    const { Id, Config } = await inspect("hosted");
    assert.ok(Config.Env.includes("NOT_SET"), Config.Env);
    assert.equal((await host()).Containers[Id].Name, "hosted");
    await cli.ok("stop", "-t0", "hosted");
    assert.deepEqual((await host()).Containers, {});
    await cli.ok("run", "--name", "ended", "busybox", "true");
    const { NetworkID } = (await inspect("ended")).NetworkSettings.Networks.bridge;
    assert.equal(NetworkID, await cli.ok("network", "inspect", "-f", "{{.Id}}", "bridge"));
    await cli.ok("rm", "hosted", "ended");
  });

  it("text that is no address or port is not given back as one", async () => {
    await cli.ok("network", "create", "strict");
    const rest = fixture.lab.rest("node1");
    const strict = { MacAddress: "bad", IPAMConfig: { IPv6Address: "bad", LinkLocalIPs: ["bad"] } };
    const { Id } = await rest.post<Json>("/containers/create", {
      Image: "busybox",
      HostConfig: { NetworkMode: "strict", Dns: ["bad"], PortBindings: { "80/tcp": [{ HostIp: "bad" }] } },
      NetworkingConfig: { EndpointsConfig: { strict } },
    });
    const body = { Image: "busybox", Cmd: ["sleep", "1000"], ExposedPorts: { bad: {}, "80-82/tcp": {} } };
    const exposing = await rest.post<Json>("/containers/create", body);
    await cli.ok("start", exposing.Id);
    for (const path of [`${Id}/json`, `${exposing.Id}/json`, "json?all=1"])
      assert.doesNotMatch(JSON.stringify(await rest.get(`/containers/${path}`)), /"bad["/]|"80-82/);
    await cli.ok("rm", "-f", Id, exposing.Id);
    await cli.ok("network", "rm", "strict");
  });

  /** An archive of a private directory with one file. */
  const privateArchive = () => {
    const dir = mkdtempSync(join(fixture.lab.dir, "private-"));
    writeFileSync(join(dir, "file"), "text");
    return execFileSync("tar", ["-c", "-C", dir, "./", "-C", "/", "--dereference", "bin/busybox"], {
      maxBuffer: 16 << 20,
    });
  };

  it("import tells the id as status, and the archive's own directory locks out nobody", async () => {
    const path = "/images/create?fromSrc=-&repo=private";
    const { message } = await raw(fixture.lab.socket("node1"), "POST", path, privateArchive());
    assert.deepEqual(JSON.parse(message), { status: (await inspect("private")).Id });
    assert.equal(await cli.ok("run", "--rm", "-u", "5", "private", "/bin/busybox", "cat", "/file"), "text");
    await cli.ok("rmi", "private");
  });

  it("a container mounts images, and keeps them", async () => {
    await cli.run(["import", "-", "data"], { input: privateArchive() });
    const mounts = ["dst=/all", "dst=/one,image-subpath=file"].flatMap((more) => [
      "--mount",
      `type=image,src=data,${more}`,
    ]);
    const script = "ls /all; cat /one; touch /all/new 2>&1";
    await creel(fixture.lab).ok("create", "--name", "mounting", ...mounts, "busybox", "sh", "-c", script);
    const [{ Type, Name, RW }] = (await inspect("mounting")).Mounts;
    assert.deepEqual([Type, Name, RW], ["image", "data", false]);
    assert.match(await cli.ok("cp", "mounting:/all/file", "-"), /text/);
    assert.match((await cli.fails("rmi", "data")).stderr, /is using its referenced image/);
    await cli.ok("rmi", "-f", "data");
    await killProgram(fixture.lab, "node1", "engine");
    await until("the engine is back", async () => (await cli.run(["ps"])).code === 0);
    assert.match((await cli.fails("start", "-a", "mounting")).stdout, /^bin\nfile\ntexttouch: .*Read-only/);
    await cli.ok("rm", "mounting");
    for (const [mount, message] of [
      ["src=data", /No such image: data/],
      ["src=busybox,image-subpath=../x", /relative path within the image/],
      ["src=busybox,image-subpath=missing", /cannot access the subpath/],
    ] as const) {
      const args = ["--rm", "--pull=never", "--mount", `type=image,dst=/x,${mount}`, "busybox", "true"];
      assert.match((await cli.fails("run", ...args)).stderr, message);
    }
    await until("nothing is left", async () => (await findLeaks(fixture.lab, "node1")).length === 0);
  });

  it("output waits until the client has read the response's header", async () => {
    const { code, stdout, stderr } = program("python3", [
      join(PROGRAMS, "late-reader.py"),
      fixture.lab.socket("node1"),
    ]);
    assert.equal(code, 0, stderr);
    assert.deepEqual(JSON.parse(stdout), ["early", "early", "early"]);
  });

  it("until= keeps what is younger", async () => {
    await cli.ok("network", "create", "young");
    await cli.ok("network", "prune", "--force", "--filter", "until=1h");
    await cli.ok("network", "inspect", "young");
    await cli.ok("network", "prune", "--force", "--filter", "until=1ms");
    await cli.fails("network", "inspect", "young");
  });

  it("a terminal has its size when the process starts", async () => {
    const Cmd = ["busybox", "stty", "size"];
    assert.equal(await run({ Cmd, Tty: true, HostConfig: { ConsoleSize: [20, 70] } }), "20 70");
    const rest = fixture.lab.rest("node1");
    for (const [ofCreate, ofStart, size] of [
      [undefined, [21, 71], "21 71"],
      [[22, 72], undefined, "22 72"],
    ]) {
      const { Id } = await rest.post<Json>("/containers/live/exec", {
        ...{ Cmd, Tty: true, AttachStdout: true, ConsoleSize: ofCreate },
      });
      const { message } = await post(`/exec/${Id}/start`, { Tty: true, ConsoleSize: ofStart });
      assert.equal(message, `${size}\r\n`);
    }
  });

  it("the working directory is created on a mount, too", async () => {
    const mounted = ["--rm", "-v", "fresh:/data", "--tmpfs", "/t"];
    assert.equal(
      await cli.ok("run", ...mounted, "-w", "/data/a/b", "busybox", "sh", "-c", "pwd"),
      "/data/a/b",
    );
    assert.equal(await cli.ok("run", ...mounted, "-w", "/t/x", "busybox", "sh", "-c", "pwd"), "/t/x");
    await cli.ok("volume", "rm", "fresh");
  });

  it("ps, inspect and filters have the ports that the image exposes", async () => {
    await cli.ok("commit", "--change", "EXPOSE 8080/tcp", "live", "exposing");
    await cli.ok("run", "-d", "--name", "exposing", "exposing", "sleep", "1000");
    assert.deepEqual((await inspect("exposing")).Config.ExposedPorts, { "8080/tcp": {} });
    assert.deepEqual((await inspect("exposing")).NetworkSettings.Ports, { "8080/tcp": null });
    const filter = ["--filter", "expose=8080", "--format", "{{.Names}} {{.Ports}}"];
    assert.equal(await cli.ok("ps", ...filter), "exposing 8080/tcp");
    await cli.ok("rm", "-f", "exposing");
    // and a filter for labels that an image must not have
    await cli.ok("tag", "exposing", "kept");
    await cli.ok("image", "prune", "--all", "--force", "--filter", "label!=x");
    await cli.fails("image", "inspect", "kept");
    await loadTestImages(fixture.lab);
  });

  it("inspect names a network that a stopped container was connected to", async () => {
    await cli.ok("network", "create", "later");
    await cli.ok("create", "--name", "idle", "busybox", "true");
    await cli.ok("network", "connect", "--alias", "me", "later", "idle");
    assert.deepEqual(Object.keys((await inspect("idle")).NetworkSettings.Networks).sort(), [
      "bridge",
      "later",
    ]);
    await cli.ok("rm", "idle");
    assert.equal(await cli.ok("network", "ls", "--filter", "name=^lat.r$", "--format", "{{.Name}}"), "later");
    await cli.ok("network", "rm", "later");
    await cli.ok("volume", "create", "vol-1");
    assert.equal(await cli.ok("volume", "ls", "-q", "--filter", "name=^vol-[0-9]$"), "vol-1");
    assert.equal(await cli.ok("volume", "ls", "-q", "--filter", "name=^ol"), "");
    await cli.ok("volume", "rm", "vol-1");
  });

  it("health checks run in the shell of the configuration", async () => {
    const check = { Test: ["CMD-SHELL", "hello"], Interval: 1e8, Retries: 1 };
    const body = {
      Image: "busybox",
      Cmd: ["sleep", "1000"],
      Shell: ["echo", "by-shell"],
      Healthcheck: check,
    };
    assert.equal((await post("/containers/create?name=checked", body)).status, 201);
    await cli.ok("start", "checked");
    await until("it is checked", async () => (await inspect("checked")).State.Health.Log.length > 0);
    assert.equal((await inspect("checked")).State.Health.Log[0].Output, "by-shell hello\n");
    // clients send the configuration that they have inspected
    const { Config } = await inspect("checked");
    assert.equal(
      (await post("/commit?container=checked&repo=shelled&changes=CMD+x", { ...Config, Shell: body.Shell }))
        .status,
      201,
    );
    const [image] = JSON.parse(await cli.ok("image", "inspect", "shelled"));
    assert.deepEqual([image.Config.Shell, image.Config.Cmd], [body.Shell, [...body.Shell, "x"]]);
    await cli.ok("rmi", "shelled");
    await cli.ok("rm", "-f", "checked");
  });

  it("an archive leaves the target directory as it is", async () => {
    await cli.ok("exec", "live", "mkdir", "-m", "755", "/target");
    const archive = execFileSync("tar", ["-c", "--mode=0700", "--owner=5", "-C", import.meta.dirname, "./"]);
    const headers = { "content-type": "application/x-tar" };
    const socket = fixture.lab.socket("node1");
    const answer = await raw(socket, "PUT", "/containers/live/archive?path=/target", archive, headers);
    assert.equal(answer.status, 200, answer.message);
    assert.equal(await cli.ok("exec", "live", "stat", "-c", "%a %u", "/target"), "755 0");
    assert.equal(await cli.ok("exec", "live", "stat", "-c", "%a %u", "/target/flags"), "700 5");
  });

  it("a content type need not be a media type", async () => {
    const headers = { "content-type": "APPLICATION_X_TAR" };
    const empty = Buffer.alloc(1024);
    const socket = fixture.lab.socket("node1");
    const { status, message } = await raw(socket, "PUT", "/containers/live/archive?path=/", empty, headers);
    assert.equal(status, 200, message);
  });
});
