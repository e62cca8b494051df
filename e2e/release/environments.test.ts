import assert from "node:assert/strict";
import { root } from "../../tools/src/root.ts";
import { Project } from "../src/clients/project.ts";
import { busyboxImage, loadEverywhere } from "../src/images/images.ts";
import { useLab } from "../src/lab/fixture.ts";
import { takeOffline } from "../src/lab/offline.ts";
import { until } from "../src/wait.ts";
import { install, RELEASES, useRelease } from "./releases.ts";

describe("environments, removals and drains during an upgrade from 0.4.0", function () {
  const previous = useRelease(RELEASES["0.4.0"]);
  this.timeout(1_800_000);
  const fixture = useLab({ nodes: 2, managers: 2, installation: previous });

  it("work with old, mixed and new managers, and remove no volume on a guess", async () => {
    const { lab } = fixture;
    takeOffline(lab);
    await loadEverywhere(lab, [await busyboxImage()]);
    const shop = new Project(lab, "shop").write({
      "creel.yaml": `environments:
  production: {stack: shop, files: compose.yaml, variables: {DATA: uploads}}
  staging: {stack: test, files: compose.yaml, variables: {DATA: test-uploads}}`,
      "compose.yaml": `services:
  web:
    image: busybox
    command: sleep 10000
    stop_signal: SIGKILL
    volumes: ["uploads:/uploads", /anonymous]
    deploy: {placement: {constraints: [node.hostname==node1]}}
volumes: {uploads: {name: $DATA}}`,
    });
    const up = (name: string) => shop.ok("up", "-q", "-e", name, "--probation", "0s");
    const files = (name: string) => shop.ok("-e", name, "exec", "web", "ls", "/uploads");
    const handMade = ["shop_dump-261231", "test_dump-261231"];
    for (const name of handMade) await shop.ok("volume", "create", name);
    await up("production");
    const volumes = await shop.ok("volume", "ls", "-q");

    for (const isMixed of [false, true]) {
      if (isMixed) await install(lab, "node1", root, "creeld");
      await up("staging");
      await shop.ok("volume", "cp", "-e", "staging", "creel.yaml", "uploads:/");
      assert.deepEqual([await files("staging"), await files("production")], ["creel.yaml", ""]);
      assert.match(await shop.fails("service", "rm", "-e", "staging", "shop_web"), /but to stack shop/);
      await shop.ok("down", "-e", "staging", "-v", "--yes");
      assert.equal(await shop.ok("volume", "ls", "-q"), volumes);
    }
    await shop.ok("node", "drain", "--wait", "node2");
    await shop.ok("node", "retire", "--yes", "node2");
    assert.equal(await shop.ok("operation", "ls", "-q"), "", "the client has done all that");

    await until("the leader runs removals", () =>
      lab.rest("node1").post("/creel/stacks/shop/remove/plan", {}),
    );
    await shop.ok("down", "--project", "shop", "-v", "--yes");
    assert.equal(await shop.ok("operation", "ls", "-q"), "removal-1");
    assert.equal(await shop.ok("volume", "ls", "-q"), handMade.join("\n"));
  });
});
