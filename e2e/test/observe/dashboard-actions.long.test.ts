import assert from "node:assert/strict";
import type { Page } from "playwright-core";
import { creel } from "../../src/clients/cli.ts";
import { screenshot, useDashboard } from "../../src/clients/dashboard.ts";
import { Project } from "../../src/clients/project.ts";
import { FolderRepository } from "../../src/database/backups.ts";
import { Shop } from "../../src/database/continuous.ts";
import { standbyRefreshed } from "../../src/database/failover-writer.ts";
import { officialImage } from "../../src/database/official-image.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { StorageServer } from "../../src/servers/storage-servers.ts";
import { ask, createSite, prepareSites } from "../../src/sites/sites.ts";
import { until } from "../../src/wait.ts";

const WAIT_MS = 240_000;

/** Loses the response to the page's next action, which the cluster does apply. */
function loseNextResponse(page: Page): Promise<unknown> {
  return page.route("**/api/apply", (route) => route.fetch().then(() => route.abort()), { times: 1 });
}

describe("the dashboard's actions on services and nodes", function () {
  this.timeout(600_000);
  const { fixture, now, open, view, shows, press, confirm, assertAccessible } = useDashboard();
  const cli = () => creel(fixture.lab);
  const inspect = (field: string) => cli().ok("service", "inspect", "-f", `{{.Spec.${field}}}`, "web");
  before(async () => {
    await prepareSites(fixture.lab);
    await createSite(fixture.lab, "web", { hosts: "web.internal" }, "--env", "VERSION=good");
  });

  it("roll a service back past a scale, and once for two people", async () => {
    await cli().ok("service", "update", "-q", "--env-add", "VERSION=broken", "web");
    await cli().ok("service", "scale", "web=2");
    const second = await open(now.served);
    for (const page of [now.page, second]) {
      await page.goto(`${now.served.origin}/#/services/web`);
      await page.getByRole("button", { name: "Roll back web" }).click();
      await shows("Variable VERSION: changed", page);
    }
    await screenshot(now.page, "rollback");
    await confirm("Roll back", "2 replaced");
    await second.getByRole("button", { name: "Roll back", exact: true }).click();
    await shows("web was rolled back already", second);
    await second.getByRole("button", { name: "Roll back web" }).waitFor({ state: "detached" });
    await second.close();
    assert.match(await inspect("TaskTemplate.ContainerSpec.Env"), /VERSION=good/);
    assert.equal(await inspect("Mode.Replicated.Replicas"), "2");

    const { stderr } = await cli().run(["service", "rollback", "web"], { timeout: WAIT_MS });
    assert.match(stderr, /Restoring the previous spec of web\n {2}Variable VERSION: changed\n/);
    assert.match(await inspect("TaskTemplate.ContainerSpec.Env"), /VERSION=broken/);
  });

  it("restart once if the response is lost and the user tries again", async () => {
    await view("services/web");
    await press("Restart web");
    await loseNextResponse(now.page);
    await press("Restart");
    await now.page.getByRole("dialog").getByText("is not responding").waitFor();
    await press("Restart");
    await shows("so nothing was done");
    await press("Close");
    assert.equal(await inspect("TaskTemplate.ForceUpdate"), "1");
  });

  it("cancel a drain that waits for the load balancer", async () => {
    const { address } = fixture.lab.node("node1");
    const readiness = (status: number) =>
      until(
        `the status ${status}`,
        async () => (await ask(address, `http://${address}/.creel/ready`)).status === status,
      );
    await readiness(200);
    await view("nodes/node1");
    await press("Drain node1");
    await shows(/first waits 30 s/);
    await press("Drain anyway");
    await shows("waiting for the load balancer");
    await readiness(503);
    await screenshot(now.page, "drain waits");
    assert.deepEqual(await now.page.locator("dialog button").allTextContents(), [
      "Cancel the drain",
      "Close",
    ]);
    await press("Cancel the drain");
    await shows("it was cancelled");
    await assertAccessible();
    await readiness(200);
    assert.equal(await cli().ok("node", "inspect", "-f", "{{.Spec.Availability}}", "node1"), "active");
  });
});

describe("the dashboard's restores", function () {
  this.timeout(1_200_000);
  let server: StorageServer;
  after(() => server?.kill());
  // a separate disk, since a standby copy requires a share of the disk to be free
  const dashboard = useDashboard({ nodes: 2, managers: 1, disk: { kind: "ext4", megabytes: 3_000 } });
  const { fixture, now, view, shows, press, complete, assertAccessible } = dashboard;
  let shop: Shop;
  before(async () => {
    const { lab } = fixture;
    takeOffline(lab);
    await loadEverywhere(lab, [await busyboxImage(), await officialImage()]);
    [shop, server] = [new Shop(lab), await StorageServer.s3(lab)];
    const options = [
      "--password-file",
      new FolderRepository(lab).passwordFile,
      "--schedule=off",
      "--verify-schedule=off",
    ];
    await shop.creel("backup", "init", ...server.initArguments, ...options);
  });

  async function deploy(name: string, deploy: object = {}): Promise<Project> {
    const app = { image: "busybox", command: "sleep 9999", init: true, volumes: ["data:/data"], deploy };
    const file = JSON.stringify({ services: { app }, volumes: { data: {} } });
    const project = new Project(fixture.lab, name).write({ "compose.yaml": file });
    await project.ok("up");
    return project;
  }
  async function begin(volume: string): Promise<void> {
    await view("volumes");
    await press(`Restore ${volume}`);
  }
  async function choose(label: RegExp): Promise<void> {
    const value = await now.page.locator("option", { hasText: label }).getAttribute("value");
    await now.page.getByLabel("Source").selectOption(value);
  }

  it("replay PostgreSQL's WAL from S3 to the end, also what came after the plan", async () => {
    await shop.up({ deploy: { placement: { constraints: ["node.hostname == node1"] } } });
    await shop.streams();
    await until("a recovery window", async () => (await shop.spans()).length > 0, WAIT_MS);
    await shop.commit();
    await begin("shop_data");
    await shows("Its WAL is replayed to the end");
    await screenshot(now.page, "restore with WAL");
    await shop.commit();
    await complete("Restore", "Its WAL is replayed to the end");
    await shows(/with its WAL up to [\d-]+ [\d:]+;/);
    assert.deepEqual(await shop.rows(), [1, 2]);
    await shop.creel("service", "rm", "shop_db");
  });

  it("offer the backups of a wiped volume with their sizes, and restore one of them once", async () => {
    const blog = await deploy("blog");
    await blog.sh("app", "busybox head -c 5242880 /dev/urandom > /data/photo");
    await shop.creel("backup", "run", "blog_data");
    await blog.sh("app", "rm /data/photo");
    await shop.creel("backup", "run", "blog_data");
    await now.page.setViewportSize({ width: 360, height: 740 });
    await begin("blog_data");
    await shows("is nearly empty, so choose one");
    await now.page.locator("option", { hasText: " 0 B " }).waitFor({ state: "attached" });
    await screenshot(now.page, "wiped volume");
    await choose(/ 5 MiB /);
    await shows("blog_data gets backup");
    await assertAccessible();
    const sent = now.page.waitForRequest("**/api/apply");
    await complete("Restore", "blog_data gets backup");
    assert.equal(await blog.sh("app", "busybox stat -c %s /data/photo"), "5242880");
    assert.equal((await now.page.request.fetch(await sent, { timeout: WAIT_MS })).status(), 412);
    await now.page.setViewportSize({ width: 1280, height: 800 });
  });

  it("use the backup that the dialog names while the volume's node is down, not its newer standby copy", async () => {
    const { lab } = fixture;
    await shop.creel("node", "update", "--label-add=spare=true", "node1");
    const placement = { constraints: ["node.labels.spare != true"] };
    const site = await deploy("site", { labels: { "creel.standby": "10s" }, placement });
    await site.sh("app", "echo backup > /data/row");
    await shop.creel("backup", "run", "site_data");
    await site.sh("app", "echo standby > /data/row");
    await standbyRefreshed(lab, "node1");
    await shop.creel("node", "update", "--label-rm=spare", "node1");
    await lab.kill("node2");
    await until(
      "node2 is down",
      async () => /node2 +Down/.test(await shop.creel("node", "ls")),
      WAIT_MS,
      1_000,
    );
    await begin("site_data");
    await shows("site_data gets the standby copy");
    await choose(/ 7 B /);
    await shows("creel volume adopt site_data node2");
    await complete("Restore", "site_data gets backup");
    assert.equal(await site.sh("app", "cat /data/row"), "backup");

    await lab.restart("node2");
    await until(
      "node2 is up",
      async () => /node2 +Ready/.test(await shop.creel("node", "ls")),
      WAIT_MS,
      1_000,
    );
    await shop.creel("service", "scale", "site_app=0");
    await shop.creel("volume", "adopt", "site_data", "node2");
    await shop.creel("service", "scale", "site_app=1");
    assert.equal(await site.sh("app", "cat /data/row"), "standby");

    await view("nodes/node2");
    await press("Drain node2");
    await press("Drain anyway");
    await shows(/site_app cannot run, because volume site_data is on node2.*creel volume move site_data/);
  });
});
