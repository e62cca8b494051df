import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { type ImageFile, tar } from "../../../tools/src/image.ts";
import { type Cli, creel, docker } from "../../src/clients/cli.ts";
import { openConnection, type RawAnswer, raw } from "../../src/clients/raw.ts";
import { killProgram } from "../../src/faults/faults.ts";
import { busyboxFiles, busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { until } from "../../src/wait.ts";

describe("less usual requests of Docker's client", () => {
  const fixture = useLab({ nodes: 1, managers: 1, join: false });
  let cli: Cli;
  const run = (line: string) => cli.ok(...line.split(" "));
  const lines = async (line: string) => (await run(line)).split("\n").filter(Boolean).sort();
  const file = (name: string) => join(fixture.lab.dir, name);
  const call = (
    method: string,
    path: string,
    body?: object,
    headers?: Record<string, string>,
  ): Promise<RawAnswer> =>
    raw(fixture.lab.socket("node1"), method, path, body && JSON.stringify(body), headers);
  const now = () => (Date.now() / 1000).toFixed(3);

  before(async () => {
    takeOffline(fixture.lab);
    cli = docker(fixture.lab);
    await loadEverywhere(fixture.lab, [await busyboxImage()]);
    await run("run --name ended --hostname here -v /data busybox busybox touch /data/kept /made");
    await cli.ok("commit", "-c", "LABEL team=shop", "ended", "app:1");
    await run("tag app:1 app:2");
    await run("create --name derived app:1");
    await run("run -d -i --name cat --stop-signal KILL --cpus 1 busybox cat");
  });

  it("copy the content of a container's root", async () => {
    for (const [i, path] of ["/.", ".", "./"].entries())
      for (const [name, client] of Object.entries({ cli, creel: creel(fixture.lab) })) {
        await client.ok("cp", `ended:${path}`, file(name + i));
        assert.equal(readFileSync(file(`${name + i}/made`), "utf8"), "");
      }
  });

  it("copy /etc/hosts out of a stopped container, and a file into the working directory of a new one", async () => {
    await run(`cp ended:/etc/hosts ${file("hosts")}`);
    assert.match(readFileSync(file("hosts"), "utf8"), /\shere$/m);
    writeFileSync(file("note"), "hello");
    await run("create --name new -w /a/b busybox cat note");
    await run(`cp ${file("note")} new:/a/b`);
    assert.equal(await run("start -a new"), "hello");
  });

  it("copy into a working directory that is in a volume, and out of a mounted file, before the start", async () => {
    writeFileSync(file("input"), "hello");
    await run(`create --name inner -v work:/v -w /v/a/b -v ${file("input")}:/new/in busybox cat input`);
    await run(`cp ${file("input")} inner:/v/a/b`);
    await run(`cp inner:/new/in ${file("output")}`);
    assert.equal(readFileSync(file("output"), "utf8"), "hello");
    assert.equal(await run("start -a inner"), "hello");
  });

  it("refuse to copy over a file that is mounted into a container, running or not", async () => {
    writeFileSync(file("bound"), "bound");
    writeFileSync(file("other"), "other");
    await run(`create --name mounts --stop-signal KILL -v ${file("bound")}:/bound:ro busybox sleep 1000`);
    const refused = async (...paths: string[]): Promise<void> => {
      for (const path of paths) {
        const { stderr } = await cli.fails("cp", file("other"), `mounts:${path}`);
        assert.ok(stderr.includes(`cannot replace ${path}, which is mounted`), stderr);
      }
    };
    await refused("/bound");
    for (const change of ["start", "stop"]) {
      await run(`${change} mounts`);
      await refused("/bound", "/etc/hosts", "/etc/hostname", "/etc/resolv.conf");
      await run(`cp ${file("other")} mounts:/etc/${change}`);
    }
  });

  it("report a copy out of a container before the client has all of it", async () => {
    const since = now();
    // more data than the socket buffers hold, which is never read
    await run("run --name large busybox dd if=/dev/zero of=/large bs=1M count=40");
    const socket = connect(fixture.lab.socket("node1")).pause();
    socket.write("GET /containers/large/archive?path=/large HTTP/1.1\r\nHost: creel\r\n\r\n");
    const events = () =>
      run(`events --since ${since} --until ${now()} -f event=archive-path -f container=large`);
    await until("the event", async () => (await events()) !== "").finally(() => socket.destroy());
  });

  it("report the tags that import and commit give, and the labels of a loaded image", async () => {
    const since = now();
    const change = ["-c", "LABEL made=here"];
    await cli.run(["import", ...change, "-", "flat"], { input: await tar([]) });
    await cli.ok("commit", ...change, "ended", "committed:1");
    await run(`save -o ${file("flat.tar")} flat`);
    await run(`load -i ${file("flat.tar")}`);
    const format = "{{.Action}}:{{.Actor.Attributes.name}}";
    const events = await run(
      `events --since ${since} --until ${now()} -f label=made=here --format ${format}`,
    );
    assert.match(events, /^tag:flat:latest\nimport:sha256:\w+\ntag:committed:1\nsave:.*\nload:/);
  });

  it("replay all events, and filter them by an image's name and labels", async () => {
    const created = `--until ${now()} -f event=create -f type=container --format {{.Actor.Attributes.name}}`;
    assert.deepEqual(await lines(`events ${created} -f image=app`), ["derived"]);
    assert.deepEqual(await lines(`events --since 0 ${created} -f image=app:1`), ["derived"]);
    assert.deepEqual(await lines(`events ${created} -f image=app:2`), []);
    const tagged = await lines(
      `events --until ${now()} -f label=team=shop -f event=tag --format {{.Actor.Attributes.name}}`,
    );
    assert.ok(tagged.includes("app:2"), tagged.join());
  });

  it("list the containers of images that are derived from one", async () => {
    const of = (image: string) =>
      lines(`ps -a -f name=^(ended|derived)$ -f ancestor=${image} --format {{.Names}}`);
    assert.deepEqual(await of("busybox"), ["derived", "ended"]);
    assert.deepEqual(await of("app:2"), ["derived"]);
    assert.deepEqual(await of("nothing"), []);
  });

  it("save all tags of a name without one", async () => {
    await run(`save -o ${file("app.tar")} app`);
    assert.deepEqual(await lines(`load -q -i ${file("app.tar")}`), [
      "Loaded image: app:1",
      "Loaded image: app:2",
    ]);
  });

  it("take a volume from another container rather than make a new one", async () => {
    assert.equal(await run("run --rm --volumes-from ended -v /data busybox ls /data"), "kept");
  });

  it("remove the limit of processes with 0", async () => {
    await run("run -d --name limited --pids-limit 1 --stop-signal KILL busybox sleep 1000");
    // the client does not send 0
    await fixture.lab.rest("node1").post("/containers/limited/update", { PidsLimit: 0 });
    assert.equal(await cli.ok("exec", "limited", "sh", "-c", "sleep 0 & sleep 0 & wait; echo done"), "done");
    await run("rm -f limited");
  });

  it("use a network with a blank in its name, and leave it when it is gone", async () => {
    assert.match((await cli.fails("network", "create", "default")).stderr, /default network/);
    await cli.ok("network", "create", "my net");
    await cli.ok("run", "--name", "member", "--network", "my net", "busybox", "true");
    await run("network connect bridge member");
    await cli.ok("network", "rm", "my net");
    await cli.fails("network", "disconnect", "-f", "other", "member");
    await cli.ok("network", "disconnect", "-f", "my net", "member");
    await run("start -a member");
  });

  it("fill an empty subpath of a volume from the image, and no other", async () => {
    await cli.ok("run", "-v", "parts:/v", "busybox", "sh", "-c", "mkdir /v/empty /v/used; touch /v/used/own");
    const listed = (subpath: string) =>
      lines(`run --mount src=parts,dst=/etc,volume-subpath=${subpath} busybox ls /etc`);
    assert.ok((await listed("empty")).includes("passwd"));
    assert.ok(!(await listed("used")).includes("passwd"));
    // as with dockerd: the client treats any missing file as a missing command
    const missing = await cli.fails("run", "--mount", "src=parts,dst=/p,volume-subpath=missing", "busybox");
    assert.equal(missing.code, 127);
  });

  it("publish a port only once the container has a network that is not internal", async () => {
    await run("network create --internal closed");
    await run("run -d --init --name hidden --network closed -p 8099:80 busybox sleep 1000");
    assert.deepEqual(await lines("port hidden"), []);
    await run("network connect bridge hidden");
    assert.match(await run("port hidden"), /8099/);
  });

  it("keep the node off an isolated network, and name interfaces by its prefix", async () => {
    const options = ["bridge.gateway_mode_ipv4=isolated", "container_iface_prefix=lan", "bridge.name=island"];
    await run(
      `network create --internal ${options.map((it) => `-o com.docker.network.${it}`).join(" ")} island`,
    );
    assert.match(await run("run --network island busybox ip -4 -o address"), /\slan0\s/);
    assert.deepEqual(fixture.lab.exec("node1", "ip -4 -o address show island".split(" ")).stdout, "");
  });

  it("warn each container of a gateway mode that its network does not have", async () => {
    const warnings = async (mode: string): Promise<string> => {
      await run(`network create -o com.docker.network.bridge.gateway_mode_ipv4=${mode} ${mode}`);
      return (await cli.run(["create", "--network", mode, "busybox"])).stderr;
    };
    assert.match(await warnings("routed"), /network routed: the option .*_ipv4=routed has no effect/);
    assert.equal(await warnings("nat"), "");
  });

  /** Commands, separated by semicolons, and what the last one prints, or a pattern of its error. */
  const COMMANDS: [what: string, commands: string, result: string | RegExp][] = [
    [
      "clean the working directory",
      "create --name wd -w /tmp/ busybox; inspect -f {{.Config.WorkingDir}} wd",
      "/tmp",
    ],
    [
      "replace an empty HOME",
      "run --rm -e HOME= busybox busybox grep -ao HOME=/root /proc/1/environ",
      "HOME=/root",
    ],
    [
      "show a mount's options as given",
      "create --name zz -v /tmp:/t:ro,z busybox; inspect -f {{(index~.Mounts~0).Mode}} zz",
      "ro,z",
    ],
    [
      "take the last of ro and rw for a tmpfs",
      "run --rm --tmpfs /t:ro,shared,rw busybox busybox touch /t/x",
      "",
    ],
    [
      "show the image's stop signal and health check, without defaults",
      "commit -c STOPSIGNAL~SIGINT -c HEALTHCHECK~--interval=1s~CMD~true ended checked; create --name hc --health-timeout 2s checked; inspect -f {{.Config.StopSignal}}{{json~.Config.Healthcheck}} hc",
      'SIGINT{"Test":["CMD-SHELL","true"],"Interval":1000000000,"Timeout":2000000000}',
    ],
    [
      "not fill another container's volume from the image",
      "run --name filling busybox busybox touch /tmp/file; commit filling filled; create --name tmp -v /tmp busybox; run --rm --volumes-from tmp filled ls /tmp",
      "",
    ],
    [
      "keep an image's parent in an archive",
      "create --name child app:1; commit child child; save -o FILE child app:1; rm child; rmi child; load -i FILE; inspect -f {{len~.Parent}} child",
      "71",
    ],
    [
      "join the network of a container that is created later",
      "create --name early --network container:later busybox true; run -d --init --name later busybox sleep 1000; start -a early",
      "",
    ],
    [
      "take a link's alias with a slash",
      "create --name linking --link cat:/db busybox; inspect -f {{.Name}} linking/db",
      "/cat",
    ],
    [
      "commit an unknown trigger",
      "commit -c ONBUILD~NEW~x ended new; inspect -f {{.Config.OnBuild}} new:latest",
      "[NEW x]",
    ],
    ["take any printable name for a network", "network create a#b%c?; network rm a#b%c?", "a#b%c?"],
    [
      "refuse a container's own network",
      "run --name me --network container:me busybox true",
      /cannot join own network/,
    ],
    [
      "refuse a second network beside another container's",
      "create --name beside --network container:cat busybox; network connect bridge beside",
      /sharing network namespace/,
    ],
    [
      "take an alias on the default network",
      "network create other; create --name aliased --network other busybox; network connect --alias db bridge aliased",
      "",
    ],
    ["take sha256 as an image's name", "tag busybox sha256:name; rmi sha256:name", "Untagged: sha256:name"],
    [
      "name an empty item in a list of CPUs",
      "create --cpuset-cpus 999,, busybox",
      /Invalid value 999,, for cpuset/,
    ],
    ["skip it if the CPUs exist", "run --rm --cpuset-cpus 0,, busybox true", ""],
    [
      "refuse an IPv4 address as --ip6",
      "network create --ipv6 six; run --network six --ip6 ::ffff:10.0.0.1 busybox true",
      /invalid IPv6 address/,
    ],
    [
      "refuse a quota beside --cpus",
      "update --cpu-quota 8000 cat",
      /CPU Quota cannot be updated as NanoCPUs/,
    ],
    [
      "refuse a copy into a read-only volume",
      "create --name ro -v kept:/ro:ro busybox; cp /etc/passwd ro:/ro",
      /marked read-only/,
    ],
  ];
  for (const [what, commands, result] of COMMANDS)
    it(what, async () => {
      // a tilde stands for a space within an argument
      const words = (command: string): string[] =>
        command.split(" ").map((word) => word.replaceAll("~", " ").replace(/^FILE$/, file("archive")));
      const all = commands.split("; ").map(words);
      const last = all.pop() ?? [];
      for (const command of all) await cli.ok(...command);
      if (typeof result === "string") assert.equal(await cli.ok(...last), result);
      else assert.match((await cli.fails(...last)).stderr, result);
    });

  it("get dockerd's statuses", async () => {
    const rows: [status: number, message: RegExp, method: string, path: string, body?: object][] = [
      [200, /^$/, "OPTIONS", "/"],
      [400, /config cannot be empty/, "POST", "/containers/create", {}],
      [
        400,
        /Target must not be empty/,
        "POST",
        "/containers/create",
        { Image: "busybox", HostConfig: { Mounts: [{ Type: "bind" }] } },
      ],
      [403, /predefined host network/, "POST", "/networks/create", { Name: "host" }],
      [404, /No such container: nobody/, "GET", "/containers/nobody/attach/ws"],
      [404, /^No such container: nobody\r\n$/, "POST", "/containers/nobody/attach"],
      [400, /no upgrade/, "POST", "/session"],
      [400, /image name cannot be blank/, "DELETE", "/images/%20"],
    ];
    for (const [status, message, method, path, body] of rows) {
      const answer = await call(method, path, body);
      assert.equal(answer.status, status, `${path}: ${answer.message}`);
      assert.match(answer.message, message);
    }
  });

  it("attach without the header Connection, with input at once", async () => {
    const socket = await openConnection(fixture.lab.socket("node1"));
    let received = "";
    socket.on("data", (part) => {
      if (received === "") socket.write("echoed");
      received += part;
    });
    socket.write(
      "POST /containers/cat/attach?stream=1&stdin=1&stdout=1 HTTP/1.1\r\nHost: d\r\nUpgrade: tcp\r\n\r\n",
    );
    await until("the echo", async () => received.endsWith("echoed")).finally(() => socket.destroy());
    assert.match(received, /^HTTP\/1.1 101 /);
  });

  it("keep the limit of processes through an update of an old client", async () => {
    await run("create --name old --pids-limit 9 busybox");
    await call("POST", "/v1.39/containers/old/update", { PidsLimit: 0, CpuShares: 512 });
    assert.equal(await run("inspect -f {{.HostConfig.PidsLimit}},{{.HostConfig.CpuShares}} old"), "9,512");
    await call("POST", "/v1.39/containers/old/update", { PidsLimit: 7 });
    assert.equal(await run("inspect -f {{.HostConfig.PidsLimit}} old"), "7");
  });

  it("make submounts read-only for an old client too", async () => {
    const config = {
      Image: "busybox",
      Cmd: ["grep", " /host/shm ", "/proc/mounts"],
      HostConfig: { Binds: ["/dev:/host:ro"] },
    };
    await call("POST", "/v1.41/containers/create?name=reader", config);
    assert.match(await run("start -a reader"), / \/host\/shm tmpfs ro,/);
  });

  it("warn of addresses for a container without an interface of its own", async () => {
    for (const mode of ["host", "none"]) {
      const { code, stderr } = await cli.run(
        `run --rm --network ${mode} --ip 10.1.1.1 busybox true`.split(" "),
      );
      assert.deepEqual([code, /an IP address has no effect/.test(stderr)], [0, true], stderr);
    }
    const line = "run --rm --network host --mac-address 02:00:00:00:00:01 busybox true";
    const { code, stderr } = await cli.run(line.split(" "));
    assert.equal(code, 0, stderr);
    assert.match(stderr, /MAC address has no effect/);
  });

  it("import for an architecture that Creel does not know", async () => {
    await cli.run(["import", "--platform", "sparc64", "-", "foreign"], { input: await tar([]) });
    assert.equal(await run("inspect -f {{.Architecture}} foreign"), "sparc64");
  });

  it("load an archive of Docker before 1.10, unless its layers form a circle", async () => {
    const json = (path: string, value: object): ImageFile => ({
      path,
      content: Buffer.from(JSON.stringify(value)),
    });
    const load = async (base: object): Promise<string> => {
      const input = await tar([
        json("repositories", { ancient: { one: "top" } }),
        json("top/json", { parent: "empty", os: "linux", config: { Cmd: ["/bin/cat", "/etc/passwd"] } }),
        { path: "top/layer.tar", content: await tar([{ path: "etc/passwd", content: Buffer.from("top") }]) },
        json("empty/json", { parent: "base" }),
        { path: "empty/layer.tar", content: Buffer.alloc(0) },
        json("base/json", base),
        { path: "base/layer.tar", content: await tar(busyboxFiles()) },
      ]);
      const { stdout, stderr } = await cli.run(["load", "-q"], { input });
      return stdout + stderr;
    };
    assert.match(await load({ parent: "top" }), /has more than 200 layers/);
    assert.match(await load({}), /^Loaded image: ancient:one$/m);
    assert.equal(await run("run --rm ancient:one"), "top");
  });

  it("show what a registry's token service has refused", async () => {
    const server = `require("http").createServer(({ url }, response) => {
      const json = { "content-type": "application/json", "retry-after": "86400" };
      if (url.includes("limited") && url.startsWith("/token"))
        response.writeHead(429, json).end('{"errors":[{"code":"TOOMANYREQUESTS","message":"come back tomorrow"}]}');
      else if (url.startsWith("/token")) response.writeHead(403, json).end("blocked");
      else response.writeHead(401, { "www-authenticate": 'Bearer realm="http://127.0.0.1:5099/token"' }).end();
    }).listen(5099, "127.0.0.1", () => console.log("ready"))`;
    const [program = "", ...args] = fixture.lab.command("node1", [process.execPath, "-e", server]);
    const registry = spawn(program, args, { stdio: ["ignore", "pipe", "inherit"] });
    const refusal = async (name: string): Promise<string> => {
      await run(`tag busybox 127.0.0.1:5099/${name}`);
      return (await cli.fails("push", `127.0.0.1:5099/${name}`)).stderr;
    };
    try {
      await once(registry.stdout, "data");
      assert.match(await refusal("limited"), /^toomanyrequests: come back tomorrow \(try again/m);
      assert.match(await refusal("app"), /error parsing HTTP 403 response body: blocked \(GET /);
    } finally {
      registry.kill();
    }
  });

  it("resolve a container's name only to its new address after a restart", async () => {
    await run("network create names");
    for (const name of ["asker", "named"])
      await run(`run -d --name ${name} --network names --stop-signal KILL busybox sleep 1000`);
    await run("restart named");
    const found = (await run("exec asker nslookup -type=a named.")).match(/(?<=^Address: )[\d.]+$/gm);
    assert.deepEqual(found, [await run("inspect -f {{.NetworkSettings.Networks.names.IPAddress}} named")]);
  });

  it("start no exec of a container's earlier run", async () => {
    await run("run -d --name again --stop-signal KILL --init busybox sleep 1000");
    const { Id } = await fixture.lab
      .rest("node1")
      .post<{ Id: string }>("/containers/again/exec", { Cmd: ["true"] });
    await run("restart again");
    assert.equal((await call("POST", `/exec/${Id}/start`, { Detach: true })).status, 404);
  });

  it("report a lack of memory while the container goes on", async () => {
    await run("run -d --name hungry --init --memory 8m --memory-swap 8m busybox sleep 1000");
    await cli.fails("exec", "hungry", "sh", "-c", "x=a; while :; do x=$x$x; done");
    const events = () => run(`events --until ${now()} -f container=hungry -f event=oom`);
    await until("the event", async () => (await events()) !== "");
    assert.equal(await run("inspect -f {{.State.Running}},{{.State.OOMKilled}} hungry"), "true,true");
  });

  it("give the fields that clients read without a check", async () => {
    const rest = fixture.lab.rest("node1");
    const { HostConfig } = await rest.get<{ HostConfig: object }>("/containers/ended/json");
    assert.ok("BlkioWeightDevice" in HostConfig);
    const stats = await rest.get<{ blkio_stats: Record<string, unknown> }>(
      "/containers/ended/stats?stream=0",
    );
    assert.deepEqual(stats.blkio_stats.io_service_bytes_recursive, []);
    const { Images } = await rest.get<{ Images: object[] }>("/v1.43/system/df?type=image");
    assert.ok(Images.length > 0 && Images.every((image) => "VirtualSize" in image));
  });

  it("leave in tmp what is not of a build, when the engine starts", async () => {
    const tmp = file("node1/data/tmp");
    for (const name of ["creel-build-left", "own"]) mkdirSync(join(tmp, name));
    await killProgram(fixture.lab, "node1", "engine");
    assert.deepEqual(readdirSync(tmp), ["own"]);
  });
});
