import assert from "node:assert/strict";
import { root } from "../../tools/src/root.ts";
import { Project } from "../src/clients/project.ts";
import { busyboxImage, loadEverywhere } from "../src/images/images.ts";
import { useLab } from "../src/lab/fixture.ts";
import { takeOffline } from "../src/lab/offline.ts";
import { until } from "../src/wait.ts";
import { install, RELEASES, useRelease } from "./releases.ts";

const COMPOSE = `services:
  db: {image: busybox, pull_policy: never, command: sleep 10000, stop_signal: SIGKILL, volumes: ["data:/data"]}
volumes: {data: {}}`;

describe("a service with data that 0.5.0 has deployed", function () {
  const previous = useRelease(RELEASES["0.5.0"]);
  this.timeout(1_800_000);
  const fixture = useLab({ nodes: 1, installation: previous });

  it("is not restarted by the upgrade, and keeps its container and host name from then on", async () => {
    const { lab } = fixture;
    takeOffline(lab);
    await loadEverywhere(lab, [await busyboxImage()]);
    const shop = new Project(lab, "shop").write({ "compose.yaml": COMPOSE });
    shop.installation = previous;
    await shop.ok("up");
    const hostname = await shop.sh("db", "hostname | busybox tee /file");
    const task = await shop.ok("stack", "ps", "-q", "shop");

    await install(lab, "node1", root, "creeld");
    shop.installation = root;
    assert.match(await shop.ok("up"), /Nothing to change/);
    assert.equal(await shop.ok("stack", "ps", "-q", "shop"), task);

    await lab.restart("node1");
    takeOffline(lab);
    assert.equal(await until("it runs again", () => shop.sh("db", "hostname")), hostname);
    assert.equal(await shop.sh("db", "cat /file"), hostname);
    await shop.ok("up", "--force-recreate");
    assert.equal(await shop.sh("db", "test ! -e /file && hostname"), hostname);
    await shop.ok("down");
    await shop.ok("up");
    assert.equal(await shop.sh("db", "hostname"), hostname);
  });
});
