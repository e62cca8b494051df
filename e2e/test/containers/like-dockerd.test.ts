import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Cli, creel, docker } from "../../src/cli.ts";
import { useLab } from "../../src/fixture.ts";
import { busyboxImage, loadEverywhere } from "../../src/images.ts";
import { takeOffline } from "../../src/offline.ts";

describe("less usual requests of Docker's client", function () {
  this.timeout(120_000);
  const fixture = useLab({ nodes: 1, managers: 1, join: false });
  let cli: Cli;
  const run = (line: string) => cli.ok(...line.split(" "));
  const lines = async (line: string) => (await run(line)).split("\n").filter(Boolean).sort();
  const file = (name: string) => join(fixture.lab.dir, name);
  const now = () => (Date.now() / 1000).toFixed(3);

  before(async () => {
    takeOffline(fixture.lab);
    cli = docker(fixture.lab);
    await loadEverywhere(fixture.lab, [await busyboxImage()]);
    await run("run --name ended --hostname here -v /data busybox busybox touch /data/kept /made");
    await cli.ok("commit", "-c", "LABEL team=shop", "ended", "app:1");
    await run("tag app:1 app:2");
    await run("create --name derived app:1");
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
});
