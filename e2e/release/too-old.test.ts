// A worker is switched off while its cluster goes through two releases.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { requestWhoami } from "../../tools/src/demo/requests.ts";
import { root } from "../../tools/src/root.ts";
import { creel, docker } from "../src/clients/cli.ts";
import { nodeState, pidOf } from "../src/faults/faults.ts";
import { loadTestImages } from "../src/images/images.ts";
import { useLab } from "../src/lab/fixture.ts";
import { until } from "../src/wait.ts";
import { install, PREVIOUS_RELEASE, UNSUPPORTED_RELEASE, useRelease, VERSION } from "./releases.ts";

const WAIT_MS = 120_000;

describe("a worker of an unsupported release", function () {
  const [unsupported, previous] = [useRelease(UNSUPPORTED_RELEASE), useRelease(PREVIOUS_RELEASE)];
  this.timeout(900_000);
  const fixture = useLab({ nodes: 2, managers: 1, installation: unsupported });
  const run = (line: string, node = "node1") => docker(fixture.lab, node).ok(...line.split(" "));
  const status = async () => (await creel(fixture.lab).run(["status"])).stdout;
  const logged = (pattern: RegExp) =>
    until(
      `${pattern} in the worker's log`,
      async () => pattern.test(readFileSync(join(fixture.lab.dir, "node2/creeld.log"), "utf8")),
      WAIT_MS,
    );

  it("stops cluster upgrade; after a manual one it gets no session, is named in status, and skips a release with a reboot", async () => {
    const { lab } = fixture;
    await loadTestImages(lab);
    await run("service create -q --name web --mode global -p 8080:8080 whoami");
    await run("run --rm -v notes:/data busybox busybox cp /etc/hostname /data/kept", "node2");
    const container = await run("ps -q -f name=web", "node2");
    const { stderr } = await creel(lab).fails("node", "drain", "node2");
    assert.match(stderr, /Creel on node1 is older than .* first run creel cluster upgrade/);

    lab.cut("node2");
    await nodeState(lab, "node1", "node2", "down", WAIT_MS);
    const refusal = async () => (await creel(lab).fails("cluster", "upgrade")).stderr;
    assert.match(await refusal(), /hold it back: node1, node2 \(down\)\./);
    await install(lab, "node1", previous, "creeld");
    await until("only the worker is named", async () =>
      /hold it back: node2 \(down\)\./.test(await refusal()),
    );
    await install(lab, "node1", root, "creeld");
    await until("the cluster's version", async () =>
      (await creel(lab).ok("info")).includes(`Cluster Version: ${VERSION}`),
    );

    lab.heal("node2");
    await logged(/Creel on node2 is too old for this cluster/);
    assert.match(await status(), /node2 runs a release of Creel that is too old/);
    assert.equal(await run("node inspect -f {{.Status.State}} node2"), "down");
    assert.equal(await run("ps -q -f name=web", "node2"), container);
    await run("service create -q --name other --replicas 2 whoami");

    lab.install("node2", root);
    lab.exec("node2", ["kill", String(pidOf(lab, "node2", "creeld"))]);
    await logged(/reboot this machine/);
    await lab.restart("node2");
    await nodeState(lab, "node1", "node2", "ready", WAIT_MS);
    await until("it answers", () => requestWhoami(lab.node("node2").address, 8080), WAIT_MS);
    assert.notEqual(await run("run --rm -v notes:/data busybox cat /data/kept", "node2"), "");
    assert.doesNotMatch(await status(), /too old/);
  });
});
