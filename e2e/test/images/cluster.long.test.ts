import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { buildImage, whoamiImage } from "../../../tools/src/image.ts";
import { native } from "../../../tools/src/root.ts";
import { creel, docker } from "../../src/clients/cli.ts";
import { note, runningTasks } from "../../src/faults/faults.ts";
import { busyboxImage } from "../../src/images/images.ts";
import { audit } from "../../src/inspect/audit.ts";
import { removeServices } from "../../src/lab/cleanup.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { TestRegistry } from "../../src/servers/registry.ts";
import { until } from "../../src/wait.ts";

const MB = 1 << 20;
const SIZE = 48 * MB;
const PASSWORD = "s3cret-of-the-registry";

/** whoami with unique, incompressible data. */
function uniqueImage(tag: string, size: number): Promise<Buffer> {
  return buildImage({
    tag,
    files: [
      { path: "whoami", content: readFileSync(native("whoami")), mode: 0o755 },
      { path: "data", content: randomBytes(size) },
    ],
    entrypoint: ["/whoami"],
  });
}

describe("images in a cluster", () => {
  const fixture = useLab({ nodes: 6, managers: 3, flags: ["--insecure-registry", "10.213.0.0/16"] });
  before(() => takeOffline(fixture.lab));
  afterEach(() => audit(fixture.lab));
  afterEach(() => removeServices(fixture.lab));
  const cli = (node = "node1") => docker(fixture.lab, node);
  const names = () => fixture.lab.nodes.map(({ name }) => name);
  /** Bytes that a host has sent on its network. */
  const sent = (node: string) => {
    const { stdout } = fixture.lab.exec(node, ["cat", "/proc/net/dev"]);
    return Number(/^\s*eth0:\s*(.*)$/m.exec(stdout)![1]!.split(/\s+/)[8]);
  };
  const tasks = async (service: string) => await runningTasks(fixture.lab, "node1", service);
  const errors = async (service: string) =>
    await cli().ok("service", "ps", "--no-trunc", "--format", "{{.Image}} {{.Error}}", service);

  it("a service's image is copied from one node to all others, of which that node sends about two copies", async () => {
    await fixture.lab.rest("node1").post("/images/load", await uniqueImage("large:1", SIZE));
    const before = names().map(sent);
    await cli().ok("service", "create", "-d", "--name", "large", "--mode", "global", "large:1");
    await until("a task on each node", async () => (await tasks("large")).length === 6, 120_000);
    const copies = names().map((name, i) => (sent(name) - before[i]!) / SIZE);
    note(`copies sent by each node: ${copies.map((each) => each.toFixed(2)).join(", ")}`);
    assert.ok(copies[0]! <= 2.5, `node1 sent ${copies[0]} copies`);
    assert.ok(copies.reduce((sum, each) => sum + each) > 4.9);
    const images = await Promise.all(
      names().map((name) => cli(name).ok("ps", "--no-trunc", "--format", "{{.Image}}")),
    );
    assert.equal(new Set(images).size, 1, "all run the same bytes");
    await cli().ok("service", "rm", "large");
  });

  it("a service keeps the image's digest when the tag changes", async () => {
    await fixture.lab.rest("node2").post("/images/load", await whoamiImage("web:1"));
    // the request goes to a manager that does not have the image
    await creel(fixture.lab).ok("service", "create", "-d", "--name", "web", "--replicas", "2", "web:1");
    await until("both tasks", async () => (await tasks("web")).length === 2);
    const image = () =>
      cli().ok("service", "inspect", "-f", "{{.Spec.TaskTemplate.ContainerSpec.Image}}", "web");
    const pinned = await image();
    assert.match(pinned, /^web:1@sha256:[0-9a-f]{64}$/);
    assert.equal(await cli().ok("service", "ls", "--filter", "name=web", "--format", "{{.Image}}"), "web:1");
    const before = (await tasks("web")).map(({ ID }) => ID).sort();
    await creel(fixture.lab).ok("service", "update", "--image", "web:1", "web");
    assert.deepEqual((await tasks("web")).map(({ ID }) => ID).sort(), before, "the same image is no change");
    await fixture.lab.rest("node2").post("/images/load", await busyboxImage("web:1"));
    await cli().ok("service", "scale", "web=6");
    assert.equal(await image(), pinned);
    assert.equal((await tasks("web")).length, 6);
  });

  it("an update to an unavailable image keeps the old tasks, and reports where the image was looked for", async () => {
    await fixture.lab.rest("node1").post("/images/load", await uniqueImage("web:old", 16));
    await cli().ok("service", "create", "-d", "--name", "web", "--replicas", "6", "web:old");
    await until("six tasks", async () => (await tasks("web")).length === 6);
    const before = (await tasks("web")).map(({ ID }) => ID).sort();
    const missing = `web@sha256:${"0".repeat(64)}`;
    const update = ["service", "update", "-d", "--no-resolve-image", "--image", missing, "web"];
    await cli().ok(...update);
    await until("the pause", async () => {
      const state = await cli().ok("service", "inspect", "-f", "{{.UpdateStatus.State}}", "web");
      return state === "paused";
    });
    assert.deepEqual((await tasks("web")).map(({ ID }) => ID).sort(), before);
    assert.match(await errors("web"), /nodes asked for it: node\d(, node\d){4}/);
    assert.match(await creel(fixture.lab).ok("why", "service", "web"), /nodes asked for it: node\d/);
    await cli().ok("service", "rm", "web");
  });

  it("registry credentials are sent to the service's nodes, and never shown", async () => {
    const registry = await TestRegistry.start(fixture.lab, { node: "node1", users: { me: PASSWORD } });
    const file = join(fixture.lab.dir, "private.tar");
    writeFileSync(file, await whoamiImage("private:1"));
    registry.put(`docker-archive:${file}`, "private:1");
    const image = `${registry.address}/private:1`;
    const create = (name: string, ...more: string[]) =>
      cli().ok("service", "create", "-d", "--name", name, "--replicas", "3", ...more, image);

    await create("refused", "--restart-condition", "none");
    await until("the refusal", async () => /no basic auth credentials/.test(await errors("refused")));
    await cli().ok("service", "rm", "refused");

    await cli().ok("login", "-u", "me", "-p", PASSWORD, registry.address);
    await create("private", "--with-registry-auth");
    await until("three tasks", async () => (await tasks("private")).length === 3, 60_000);
    const shown = await Promise.all([
      cli().ok("service", "inspect", "private"),
      cli().ok("inspect", ...(await tasks("private")).map(({ ID }) => ID)),
      creel(fixture.lab).ok("why", "service", "private"),
      ...names().map(
        (name) => fixture.lab.exec(name, ["cat", join(fixture.lab.dir, name, "creeld.log")]).stdout,
      ),
    ]);
    for (const text of shown) assert.ok(!text.includes(PASSWORD));
    await cli().ok("service", "update", "-q", "--env-add", "A=1", "private");
    assert.equal((await tasks("private")).length, 3);
    await cli().ok("service", "rm", "private");
    await registry.stop();
  });

  it("creel push --cluster copies an image to all nodes or to those with a label", async () => {
    await fixture.lab.rest("node1").post("/images/load", await uniqueImage("ahead:1", MB));
    await cli().ok("node", "update", "--label-add", "zone=a", "node4");
    const some = await creel(fixture.lab).ok(
      "image",
      "push",
      "--cluster",
      "--node-label",
      "zone=a",
      "ahead:1",
    );
    assert.match(some, /^node4: fetched, .*$/);
    const all = (await creel(fixture.lab).ok("image", "push", "--cluster", "ahead:1")).split("\n").sort();
    assert.equal(all.length, 6);
    assert.deepEqual([all[0], all[3]], ["node1: already present", "node4: already present"]);
    for (const name of names()) await cli(name).ok("image", "inspect", "ahead:1");
    const { stderr } = await creel(fixture.lab).fails("image", "push", "--cluster", "nowhere:1");
    assert.match(stderr, /No such image: nowhere:1/);
  });
});
