import assert from "node:assert/strict";
import { docker } from "../../src/clients/cli.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { audit, differences } from "../../src/inspect/audit.ts";
import { useSharedCluster } from "../../src/lab/shared-lab.ts";

describe("the audit", () => {
  const fixture = useSharedCluster();
  before(() => loadTestImages(fixture.lab));

  it("reports differences between the API and the nodes, and nothing else", async () => {
    const cli = docker(fixture.lab);
    const more = ["--publish", "8080:8080", "--mount", "type=tmpfs,target=/scratch"];
    await cli.ok(
      "service",
      "create",
      "-q",
      "--name",
      "web",
      "--replicas",
      "2",
      ...more,
      "busybox",
      "sleep",
      "1000",
    );
    await audit(fixture.lab);

    const [id = ""] = (await cli.ok("ps", "-q", "--no-trunc")).split("\n");
    const pid = await cli.ok("inspect", "-f", "{{.State.Pid}}", id);
    const task = await cli.ok("inspect", "-f", '{{index .Config.Labels "com.docker.swarm.task.id"}}', id);
    const host = (...words: string[]) =>
      assert.equal(fixture.lab.exec("node1", words).code, 0, words.join(" "));
    host("nsenter", "-t", pid, "-m", "/bin/busybox", "umount", "/scratch");
    host("mkdir", `${fixture.lab.dir}/node1/run/streams/stray`);
    const found = await differences(fixture.lab, "node1");
    assert.deepEqual(found.sort(), [
      "node1: file run/streams/stray",
      `node1: task ${task}: nothing is mounted at /scratch`,
    ]);
    host("rmdir", `${fixture.lab.dir}/node1/run/streams/stray`);

    host("nft", "flush", "map", "ip", "creel", "tcp-8080-slots0");
    const rules = (await differences(fixture.lab, "node1")).join("\n");
    assert.match(rules, /published port 8080\/tcp leads to \[\] instead of \[10\.\S+:8080 10\.\S+:8080\]/);
  });
});
