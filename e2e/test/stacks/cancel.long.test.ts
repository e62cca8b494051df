import assert from "node:assert/strict";
import { useDashboard } from "../../src/clients/dashboard.ts";
import { Project } from "../../src/clients/project.ts";
import { addUser } from "../../src/clients/users.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { until } from "../../src/wait.ts";

describe("a deployment that hangs", () => {
  const { fixture, view, shows, press } = useDashboard();
  before(async () => {
    takeOffline(fixture.lab);
    await loadEverywhere(fixture.lab, [await busyboxImage()]);
  });
  const containerOf = (project: Project, name: string) => project.ok("ps", "-q", "-f", `name=${name}_`);

  async function hang(name: string): Promise<Project> {
    const project = new Project(fixture.lab, name).write({
      "compose.yaml": `services:
  migrate: {image: busybox, command: sleep 1000, stop_signal: SIGKILL, deploy: {mode: replicated-job}}`,
    });
    await project.ok("up", "-d");
    await until("the migration runs", async () => (await containerOf(project, name)) !== "");
    return project;
  }

  it("is shown and cancelled in the dashboard", async () => {
    const shop = await hang("shop");
    await view("stacks/shop");
    await shows("deploying");
    await press("Cancel deployment shop #1");
    await press("Cancel deployment");
    await shows("it was cancelled by");
    assert.notEqual(await containerOf(shop, "shop"), "");
    await press("Kill jobs of shop #1");
    await press("Kill jobs");
    await until("the migration is gone", async () => (await containerOf(shop, "shop")) === "");
  });

  it("is cancelled only by those who may deploy its stack", async () => {
    const blog = await hang("blog");
    for (const [name, status, ...role] of [
      ["anna", 403, "viewer"],
      ["other", 403, "deployer", "--stack", "other"],
      ["ci", 200, "deployer", "--stack", "blog"],
    ] as const) {
      const user = await addUser(fixture.lab, blog.dir, name, "--role", ...role);
      const answer = await user.call("POST", "/creel/stacks/blog/cancel", { KillJobs: true, Author: "x" });
      assert.equal(answer.status, status, answer.text);
    }
    await until("the migration is gone", async () => (await containerOf(blog, "blog")) === "");
    assert.match(await blog.ok("why", "stack"), /cancelled by ci/);
  });
});
