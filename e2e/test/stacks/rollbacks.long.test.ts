import { join } from "node:path";
import { root } from "../../../tools/src/root.ts";
import { useDashboard } from "../../src/clients/dashboard.ts";
import {
  changePasswordAndVolume,
  RollbackStack,
  rollBackPasswordAndVolume,
  rollBackPastCancelled,
  rollBackProtectedSite,
  rollBackSchedule,
  SHOW_VALUES,
} from "../../src/clients/rollbacks.ts";
import { Terminal } from "../../src/clients/terminal.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { everywhere } from "../../src/sites/sites.ts";

describe("a stack's rollback", function () {
  this.timeout(900_000);
  const { fixture, now, view, shows, press, confirm, assertAccessible } = useDashboard();
  before(async () => {
    takeOffline(fixture.lab);
    await loadEverywhere(fixture.lab, [await busyboxImage()]);
  });
  const stack = (name: string): RollbackStack => new RollbackStack(fixture.lab, name);

  it("does not bring back a cancelled release", () => rollBackPastCancelled(stack("queue")));

  it("restores schedules", () => rollBackSchedule(stack("cron")));

  it("opens no site", () =>
    rollBackProtectedSite(stack("admin"), (url, status) => everywhere(fixture.lab, url, status)));

  it("keeps today's password and volume, and asks in a terminal", async () => {
    const shop = stack("shop");
    await rollBackPasswordAndVolume(shop);
    const terminal = new Terminal(300, {
      DOCKER_HOST: `unix://${fixture.lab.socket("node1")}`,
      PATH: process.env.PATH ?? "",
    });
    try {
      terminal.type(`cd ${shop.dir}; ${join(root, "bin/creel")} stack rollback -q --probation=0s 1`);
      await terminal.shows(/deployment 1: LOGIN[\s\S]*\[keep\/restore\]/);
      terminal.type("restore");
      await shop.prints("web", SHOW_VALUES, "1 v1:old-password old-password");
    } finally {
      terminal.close();
    }
  });

  it("asks the same questions in the dashboard", async () => {
    const blog = stack("blog");
    await changePasswordAndVolume(blog);
    await view("deployments/blog/2");
    await press("Roll back blog to deployment 1");
    await shows("These values have changed since deployment 1: LOGIN");
    await shows(/blog_db is not rolled back/);
    await assertAccessible();
    await now.page.getByLabel("Values").selectOption("keep");
    await now.page.getByLabel(/Accept that blog_db would get volume blog_v1/).check();
    await confirm("Roll back", /blog_db: 1 replaced/);
    await blog.prints("web", SHOW_VALUES, "1 v1:new-password new-password");
    await blog.prints("db", "cat /data/version", "1");
  });
});
