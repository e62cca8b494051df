import assert from "node:assert/strict";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { screenshot, useDashboard } from "../../src/clients/dashboard.ts";
import { Project } from "../../src/clients/project.ts";
import { addUser } from "../../src/clients/users.ts";
import { ask, prepareSites } from "../../src/sites/sites.ts";
import { until } from "../../src/wait.ts";
import { BINDS, program } from "../stacks/release-table.ts";

describe("the dashboard's page of a deployment", function () {
  this.timeout(600_000);
  const { fixture, now, start, open, view, shows, press, confirm, assertAccessible } = useDashboard();
  before(() => prepareSites(fixture.lab));

  const card = (title: string, page = now.page) =>
    page.locator(".card", { has: page.getByRole("heading", { name: title }) });

  it("lists the losses that were accepted, and has no such card without any", async () => {
    const blog = new Project(fixture.lab, "blog");
    const withVolume = (name: string): Project => {
      const db = program({}, { volumes: [...BINDS, `${name}:/data`] });
      return blog.write({ "compose.yaml": JSON.stringify({ services: { db }, volumes: { [name]: {} } }) });
    };
    await withVolume("old").ok("up", "--probation=0s");
    await withVolume("new").ok("up", "--probation=0s", "--accept-loss", "data:old:new");

    await view("deployments/blog/2");
    await card("Losses").waitFor();
    const [name, accepted, details, ...more] = await card("Losses").getByRole("cell").allTextContents();
    assert.deepEqual([name, accepted, more], ["data:old:new", "yes", []]);
    assert.match(String(details), /blog_db would get volume blog_new in place of its data/);
    await screenshot(now.page, "losses");
    await assertAccessible();

    await view("deployments/blog/1");
    await shows("blog #1");
    await card("Steps").waitFor();
    assert.equal(await card("Losses").count(), 0);
  });

  describe("that is a canary", () => {
    let shop: Project;
    const labels = {
      "creel.http.hosts": "shop.internal",
      "creel.http.https": "off",
      "creel.http.port": "8000",
    };
    function release(VERSION: string, ...options: string[]): Promise<string> {
      const services = { web: program({ VERSION }, { deploy: { labels } }), worker: program({ VERSION }) };
      shop.write({ "compose.yaml": JSON.stringify({ services }) });
      return shop.ok("up", "--probation=0s", ...options);
    }
    const get = async () => (await ask(fixture.lab.node("node1").address, "http://shop.internal/")).body;
    const serves = (version: string) =>
      until(`visitors get ${version}`, async () => (await get()) === version);
    /** Sends requests until the card counts some for this version. */
    const counts = (version: string) =>
      until(
        `the ${version} version has figures`,
        async () => {
          await get();
          const row = card("Canary of shop").getByRole("row", { name: `shop_web ${version}` });
          return /^[1-9]\d*\|0 \(0%\)\|[\d.]+m?s\|[\d.]+m?s$/.test(
            (await row.locator(".number").allTextContents()).join("|"),
          );
        },
        240_000,
        500,
      );
    before(async () => {
      shop = new Project(fixture.lab, "shop");
      await release("v1");
      await serves("v1");
    });

    it("compares the versions, changes the share and promotes", async () => {
      await release("v2", "--canary=0%");
      await view("deployments/shop/2");
      await shows("gets 0% of the visitors");
      await shows("shop_worker waits for the promotion");
      await counts("old");
      await press("Change share of the canary of shop");
      await now.page.getByLabel("Percent of the visitors").fill("100");
      await shows("Its share becomes 100%");
      await screenshot(now.page, "canary share");
      await confirm("Change share", "Its share becomes 100%");
      await shows("gets 100% of the visitors");
      await counts("new");
      await screenshot(now.page, "canary");
      await assertAccessible();
      await now.page.setViewportSize({ width: 360, height: 740 });
      await screenshot(now.page, "canary on a phone");
      await now.page.setViewportSize({ width: 1280, height: 800 });

      await view("");
      await now.page.getByRole("heading", { name: "Overview" }).waitFor();
      await screenshot(now.page, "canary in the overview");
      await press("Promote the canary of shop");
      await confirm("Promote", "The changes to shop_worker are deployed too");
      await now.page.locator(".title .state", { hasText: "completed" }).waitFor();
      await shows(/was promoted .*at 100% of the visitors/);
      await screenshot(now.page, "canary promoted");
      assert.equal(await get(), "v2");
    });

    it("shows a viewer neither the buttons nor the link", async () => {
      await release("v3", "--canary=100%");
      await view("deployments/shop/3");
      await shows("Link to the new version");
      const config = join(fixture.lab.dir, "config");
      mkdirSync(config);
      await addUser(fixture.lab, config, "viewer", "--role", "viewer");
      const served = await start(["--context", "viewer"], { DOCKER_CONFIG: config });
      const theirs = await open(served);
      await theirs.goto(`${served.origin}/#/deployments/shop/3`);
      await theirs.getByRole("heading", { name: "shop #3" }).waitFor();
      await card("Canary of shop", theirs).getByText("Read-only for your role").waitFor();
      assert.equal(await card("Canary of shop", theirs).getByRole("button").count(), 0);
      assert.equal(await theirs.getByText("Link to the new version").count(), 0);
      await theirs.close();
    });

    it("does not promote a canary that has replaced the one in the dialog, and rolls that one back", async () => {
      await view("stacks/shop");
      await now.page.getByRole("heading", { name: "shop", exact: true }).waitFor();
      await press("Promote the canary of shop");
      await shows("Deployment 3 gets 100% of the visitors. All visitors");
      assert.match(await release("v4", "--canary=100%"), /Replacing the canary of deployment 3/);
      await press("Promote");
      await shows("the canary of deployment 3 ended");
      await press("Close");

      await serves("v4");
      await card("Canary of shop").getByRole("link", { name: "Deployment 4" }).waitFor();
      await screenshot(now.page, "canary of a stack");
      await press("Roll back the canary of shop");
      await confirm("Roll back", "They return to the old version");
      await shows("ended at 100% of the visitors");
      await serves("v2");
    });
  });
});
