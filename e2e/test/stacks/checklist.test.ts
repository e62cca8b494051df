import assert from "node:assert/strict";
import { Project } from "../../src/clients/project.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { eventually } from "../../src/wait.ts";

const compose = (more = "") => ({
  "compose.yaml": `services:
  db: {image: busybox, command: busybox httpd -f -p 5432, stop_signal: SIGKILL, restart: always, ports: ["5432:5432"], ${more}}`,
});
const UP = ["up", "--probation=0s", "--accept-loss=open:db:5432"];

describe("advice on a cluster and its commands", function () {
  this.timeout(300_000);
  const fixture = useLab({ nodes: 1, managers: 1 });
  let shop: Project;
  before(async () => {
    takeOffline(fixture.lab);
    await loadEverywhere(fixture.lab, [await busyboxImage()]);
    shop = new Project(fixture.lab, "shop");
  });
  beforeEach(() => shop.write(compose()).ok(...UP));

  it("lists the checklist's risks until they are remedied or accepted", async () => {
    assert.match(
      await shop.ok("status"),
      /^All is well.*\[no-alerts\].*shop_db\n.*\[public-database\].*\[no-memory-limit\]/s,
    );
    await shop
      .write(compose("mem_limit: 64m, deploy: {labels: {creel.accept-risks: public-database}}"))
      .ok(...UP);
    assert.match(
      (await shop.run(["swarm", "update", "--accept-risk", "no-alert"])).stderr,
      /did you mean no-alerts/,
    );
    await shop.ok("swarm", "update", "--accept-risk", "no-alerts");
    assert.match(await shop.ok("status"), /^All is well[^\n]*$/);
    await shop.ok("swarm", "update", "--accept-risk-rm", "no-alerts");
    assert.match(await shop.ok("status"), /\[no-alerts\]/);
  });

  it("explains a stack with the problems and risks of its services", async () => {
    await shop.ok("service", "scale", "shop_db=0");
    await shop.ok(
      "service",
      "update",
      "-d",
      "--replicas=1",
      "--constraint-add=node.labels.missing==1",
      "shop_db",
    );
    await eventually("the problem shows", async () =>
      assert.match(
        await shop.ok("why", "shop"),
        /is complete.*Problems:.*shop_db: 0 of 1 task.*Risks:.*public-database/s,
      ),
    );
    await shop.ok("down");
  });

  it("reports no problem for a stopped service", async () => {
    await shop.ok("compose", "stop");
    assert.match(await shop.ok("service", "ls"), /shop_db .* 0\/0 \(stopped\)/);
    assert.match(await shop.ok("status"), /^All is well/);
    assert.match(await shop.ok(...UP), /is complete/);
    assert.equal(await shop.sh("db", "echo running"), "running");
  });

  it("stops and starts a service whose last update was rolled back", async () => {
    await shop.fails(
      "service",
      "update",
      "--update-failure-action=rollback",
      "--entrypoint=false",
      "shop_db",
    );
    await shop.ok("compose", "stop");
    await shop.ok("compose", "start");
    assert.equal(await shop.sh("db", "echo running"), "running");
  });

  it("warns of input that matches nothing", async () => {
    const update = await shop.ok("service", "update", "-d", "--env-rm=LEVL", "--publish-rm=81", "shop_db");
    assert.match(update, /--env-rm LEVL matches nothing.*--publish-rm 81\/tcp matches nothing/s);
    assert.doesNotMatch(
      await shop.ok("service", "update", "--publish-rm=5432", "shop_db"),
      /matches nothing/,
    );
    assert.match(
      await shop.ok("network", "create", "--gateway=10.9.0.1", "a"),
      /--gateway 10.9.0.1 has no effect/,
    );
    assert.doesNotMatch(
      await shop.ok("network", "create", "--gateway=10.9.0.1", "--subnet=10.9.0.0/24", "b"),
      /WARNING/,
    );
    assert.match(await shop.ok(...UP, "--profile=tols"), /no service has the profile tols/);
    shop.write(compose("volumes: [./data:/data], labels: {creel.backup.exclude: /dta}"));
    assert.match(await shop.fails(...UP, "--strict"), /creel.backup.exclude has no effect on \/dta/);
  });
});
