import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { type AddressInfo, connect, createServer } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { cliFor, cliWith, creel } from "../../src/clients/cli.ts";
import { Project } from "../../src/clients/project.ts";
import { dockerPlugins } from "../../src/servers/docker-plugins.ts";
import { patient, type TreeFixture } from "../../src/trees/fixture.ts";
import { assertSameTree, createTextTree, type Property, readTree, run } from "../../src/trees/trees.ts";

/** Node has no calls for these. */
const ATTRIBUTES: Property[] = ["xattrs", "acls", "capabilities"];

/** Tests of file transfers between a client's disk and a node. */
export function clientCases(trees: TreeFixture): void {
  it("is the same after creel cp into a container", async () => {
    const { id, dir } = await trees.start("busybox");
    await patient(creel(trees.lab)).ok("cp", "-a", trees.source, `${id}:/t`);
    assertSameTree(readTree(dir), trees.expected, ATTRIBUTES);
  });

  it("is the same after creel cp out of a container", async () => {
    const copy = join(trees.scratch(), "t");
    await patient(creel(trees.lab)).ok("cp", "-a", `${(await trees.filled()).id}:/t`, copy);
    assertSameTree(readTree(copy), trees.expected, ATTRIBUTES);
  });

  it("is the same as a context of creel build", async () => {
    await patient(creel(trees.lab)).ok("build", "-t", "built", trees.context);
    assertSameTree(await trees.treeOf("built"), trees.expected, ["owner", ...ATTRIBUTES]);
  });

  it("is the same as a context that creel syncs to a remote daemon", async () => {
    const context = trees.scratch();
    // with special files, the client would send an archive
    run("rsync", "-aH", "--no-D", `${trees.context}/`, context);
    writeFileSync(join(context, "large"), Buffer.alloc(2 << 20));
    const relay = createServer({ allowHalfOpen: true }, (client) =>
      pipeline(client, connect(trees.lab.socket("node1")), client, () => {}),
    ).unref();
    await once(relay.listen(0, "127.0.0.1"), "listening");
    const host = `tcp://127.0.0.1:${(relay.address() as AddressInfo).port}`;
    await patient(cliWith("creel", {})).ok("-H", host, "build", "-t", "built", context);
    relay.close();
    assert.match(JSON.stringify(await trees.lab.rest("node1").get("/system/df")), /source\.local/);
    assertSameTree(await trees.treeOf("built"), readTree(join(context, "t")), ["owner", ...ATTRIBUTES]);
  });

  it("is the same as a context of docker buildx [long]", async () => {
    const docker = cliFor("docker", trees.lab.socket("node1"), { DOCKER_CONFIG: dockerPlugins() });
    await patient(docker).ok("buildx", "build", "-t", "built", trees.context);
    assertSameTree(await trees.treeOf("built"), trees.expected, ["owner", "acls", "sparse"]);
  });

  it("has the same names and contents when creel up sends it", async () => {
    const deploy = { placement: { constraints: ["node.hostname==node2"] } };
    const app = { image: "busybox", command: "sleep 9999", init: true, volumes: ["./t:/t:ro"], deploy };
    const project = new Project(trees.lab, "sent").write({
      "compose.yaml": JSON.stringify({ services: { app } }),
    });
    const source = join(project.dir, "t");
    createTextTree(source);
    await project.ok("up");
    const normalized: Property[] = ["mode", "owner", "time", ...ATTRIBUTES];
    assertSameTree(readTree(await trees.taskDir("node2")), readTree(source), normalized);

    writeFileSync(Buffer.from(`${source}/caf\xe9`, "latin1"), "");
    assert.match(await project.fails("up"), /the name of caf. is not UTF-8/);
  });
}
