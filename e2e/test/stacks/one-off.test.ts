import assert from "node:assert/strict";
import { Project } from "../../src/clients/project.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { useSharedCluster } from "../../src/lab/shared-lab.ts";
import { until } from "../../src/wait.ts";

const IDLE =
  "image: busybox, command: sleep 1000, stop_signal: SIGKILL, deploy: {update_config: {monitor: 100ms}}";

describe("daily work with a stack", () => {
  const fixture = useSharedCluster();
  before(async () => {
    takeOffline(fixture.lab);
    await loadEverywhere(fixture.lab, [await busyboxImage()]);
  });

  it("gives a one-off task further mounts and ports, changes labels in place, and tells of a failed pre_stop", async () => {
    const shop = new Project(fixture.lab, "shop").write({
      "dump.sql": "rows\n",
      "src/code": "deployed\n",
      "compose.yaml": `services:
  app: {${IDLE}, volumes: [./src:/src, kept:/kept], stop_grace_period: 2m, pre_stop: [{command: "sh -c 'exit \${HOOK:-0}'"}]}
  tool: {${IDLE}, profiles: [tools], ports: ["8082:80"]}
networks: {default: {labels: {team: "\${TEAM:-a}"}}}
volumes: {kept: {labels: {team: "\${TEAM:-a}"}}}`,
    });
    assert.match(await shop.ok("stack", "config", "--variables"), /^TEAM +false +a/m);
    await shop.ok("up", "-q");
    await shop.sh("app", "echo old >/kept/file");

    shop.write({ "src/code": "edited\n" });
    const mounts = ["./dump.sql:/dump.sql", "./src:/s", "kept:/k"].flatMap((each) => ["-v", each]);
    const script = "cat /dump.sql /s/code /k/file; echo new >/k/file; echo x >/dump.sql || echo refused";
    const { stdout, stderr } = await shop.run(["stack", "run", ...mounts, "tool", "sh", "-c", script]);
    assert.equal(stdout, "rows\ndeployed\nold\nrefused\n", stderr);
    assert.match(
      await shop.fails("stack", "run", "-v", "./typo:/t", "app"),
      /typo does not exist locally or on a node/,
    );

    const serve = ["tool", "busybox", "httpd", "-f", "-h", "/etc"];
    await shop.ok("stack", "run", "-d", "-P", "--publish", "8081:80", ...serve);
    for (const port of [8081, 8082])
      await until(
        `port ${port} answers`,
        async () =>
          (
            await fetch(`http://${fixture.lab.nodes[0]?.address}:${port}/hostname`, {
              signal: AbortSignal.timeout(5_000),
            })
          ).ok,
        120_000,
      );

    await shop.write({ ".env": "TEAM=b\nHOOK=3" }).ok("up", "-q");
    assert.equal(await shop.ok("network", "inspect", "--format", "{{.Labels.team}}", "shop_default"), "b");
    assert.equal(await shop.ok("volume", "inspect", "--format", "{{.Labels.team}}", "shop_kept"), "b");
    assert.equal(await shop.sh("app", "cat /kept/file"), "new");

    assert.match(await shop.fails("down", "-v", "--force"), /pre_stop exited with code 3/);
    assert.equal(await shop.ok("volume", "inspect", "--format", "{{.Name}}", "shop_kept"), "shop_kept");
  });
});
