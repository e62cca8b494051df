import assert from "node:assert/strict";
import { screenshot, useDashboard } from "../../src/clients/dashboard.ts";
import { Project } from "../../src/clients/project.ts";
import { prepareSites } from "../../src/sites/sites.ts";
import { BINDS, program } from "../stacks/release-table.ts";

describe("the dashboard's page of a deployment", function () {
  this.timeout(600_000);
  const { fixture, now, view, shows, assertAccessible } = useDashboard();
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
});
