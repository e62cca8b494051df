import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Locator, Page } from "playwright-core";
import { creel } from "../../src/clients/cli.ts";
import { screenshot, useDashboard } from "../../src/clients/dashboard.ts";
import { Project } from "../../src/clients/project.ts";
import { addUser } from "../../src/clients/users.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { takeOffline } from "../../src/lab/offline.ts";

const PHONE = { width: 360, height: 640 };
const MARKUP = "<img src=x onerror=alert(1)>";
const STACK = "a-shop-with-a-rather-long-name";
const WEB = `${STACK}_web`;
/** The elements that reach beyond the screen, also inside a table that scrolls. */
const OFF_SCREEN = `[...document.querySelectorAll("a, button, input, td, h1, h2, p, dd, li")]
  .filter((each) => each.checkVisibility() && each.getBoundingClientRect().right > ${PHONE.width})
  .map((each) => each.outerHTML.slice(0, 200))`;

describe("the dashboard on a phone", () => {
  const { fixture, now, start, open, view, shows, press, confirm, assertAccessible } = useDashboard();
  let shop: Project;
  let page: Page;
  const cli = () => creel(fixture.lab);
  const git = (...args: string[]) =>
    execFileSync("git", ["-c", "user.name=Anna", "-c", "user.email=anna@example.com", ...args], {
      cwd: shop.dir,
      encoding: "utf8",
    });
  function commit(subject: string, script: string): void {
    const web = {
      image: "busybox",
      command: ["sh", "-c", script],
      stop_signal: "SIGKILL",
      environment: ["KEY=secret"],
    };
    const db = { image: "whoami", volumes: ["data:/data"] };
    const report = {
      image: "busybox",
      command: "true",
      deploy: { mode: "replicated-job", labels: { "creel.schedule": "0 0 29 2 *" } },
    };
    shop.write({ "compose.yaml": JSON.stringify({ services: { web, db, report }, volumes: { data: {} } }) });
    git("add", ".");
    git("commit", "-qm", subject);
  }

  async function assertFits(name: string, of = page): Promise<void> {
    await screenshot(of, name);
    assert.deepEqual(await of.evaluate(OFF_SCREEN), [], name);
  }
  async function assertOnScreen(button: Locator): Promise<void> {
    const box = await button.boundingBox();
    assert.ok(box && box.x >= 0 && box.x + box.width <= PHONE.width && box.height >= 32, JSON.stringify(box));
  }
  /** Opens an action's dialog, and waits for its plan. */
  async function begin(address: string, action: string): Promise<void> {
    await view(address);
    await assertOnScreen(page.getByRole("button", { name: action, exact: true }));
    await assertFits(`${address} before ${action}`);
    await press(action);
    const submit = page.locator("dialog [type=submit]:enabled");
    await assertOnScreen(submit);
    await assertFits(action);
  }
  async function reach(address: string, action: string): Promise<void> {
    await begin(address, action);
    await page.keyboard.press("Escape");
    await page.getByRole("dialog").waitFor({ state: "detached" });
  }

  before(async function () {
    this.timeout(300_000);
    takeOffline(fixture.lab);
    await loadTestImages(fixture.lab);
    shop = new Project(fixture.lab, STACK);
    git("init", "-q");
    commit("Open the shop", "echo first version; sleep 1000");
    await shop.ok("up");
    commit("Add a search", "echo second version; sleep 1000");
    await shop.ok("up");
    commit(`Break it ${MARKUP}`, `echo 'no such table ${MARKUP}'; exit 7`);
    await shop.fails("up");
    page = now.page;
    await page.setViewportSize(PHONE);
  });

  it("leads from a problem to its deployment, with the author, commit, steps, cause and logs", async () => {
    await view("");
    await page.getByRole("link", { name: "Deployment", exact: true }).click();
    await page.getByRole("heading", { name: `${STACK} #3` }).waitFor();
    const { Author } = await fixture.lab
      .rest("node1")
      .get<{ Author: string }>(`/creel/stacks/${STACK}/deployments/3`);
    assert.notEqual(Author, "");
    for (const text of [`by ${Author}`, git("rev-parse", "HEAD").trim(), `Break it ${MARKUP}`])
      await shows(text);
    await page
      .locator("article", { hasText: "Why it failed" })
      .getByText(/exit 7/)
      .waitFor();
    const steps = page.getByLabel("Table of steps").locator("tr");
    await steps.filter({ hasText: WEB }).getByText("rolled back", { exact: true }).waitFor();
    await steps
      .filter({ hasText: `${STACK}_db` })
      .getByText("unchanged")
      .waitFor();
    await assertFits("failed deployment");
    await assertAccessible();
    await page.getByRole("link", { name: `Logs of ${WEB}` }).click();
    await page.getByRole("log").getByText(`no such table ${MARKUP}`).first().waitFor();
    await assertFits("logs");
    await view(`deployments/${STACK}/99`);
    await shows("There is no such deployment");
  });

  it("marks a service's deployments in its charts of up to a week", async () => {
    const marks = () => page.getByLabel("Deployments in the charts").getByRole("listitem").allTextContents();
    await view(`services/${WEB}`);
    const answer = page.waitForResponse(/minutes=10080/);
    await press("7 d");
    assert.equal((await (await answer).json()).Step, 600);
    await shows(/#3/);
    assert.match((await marks()).join(), /^\S+ #3 failed [^,]*\d.*#2 deployed .*#1 deployed [^#]+$/);
    await assertFits("week");
    await assertAccessible();
    await view(`services/${STACK}_db`);
    await page.getByRole("heading", { name: `${STACK}_db` }).waitFor();
    await page.getByRole("link", { name: `${STACK} #1` }).waitFor();
    assert.equal((await marks()).length, 1);
  });

  it("has every view in its menu", async () => {
    const views = {
      Stacks: "running",
      Services: WEB,
      Tasks: `${WEB}.1`,
      Nodes: "node1",
      Routes: "No routes yet",
      Jobs: `${STACK}_report`,
      Volumes: `${STACK}_data`,
      Deployments: "Add a search",
      Events: "was created",
      Overview: "All tasks",
    };
    for (const [title, text] of Object.entries(views)) {
      await page.getByRole("button", { name: /^Menu/ }).click();
      await assertFits("menu");
      await page.getByLabel("Views").getByRole("link", { name: title }).click();
      await page.getByRole("heading", { name: title, level: 1 }).waitFor();
      await page.locator("main").getByText(text).first().waitFor();
      await assertFits(title);
      await assertAccessible();
    }
  });

  it("reaches the actions on services, jobs and nodes, and rolls a stack back", async () => {
    for (const action of ["Scale", "Restart"]) await reach(`services/${WEB}`, `${action} ${WEB}`);
    await reach("jobs", `Run ${STACK}_report`);
    await reach("nodes/node1", "Drain node1");
    await cli().ok("node", "update", "--availability", "pause", "node1");
    await begin("nodes/node1", "Activate node1");
    await confirm("Activate", "All tasks fit");
    const rollback = `Roll back ${STACK} to deployment 1`;
    for (const address of ["deployments", `stacks/${STACK}`]) await reach(address, rollback);
    await begin(`deployments/${STACK}/1`, rollback);
    await confirm("Roll back", /1 replaced/);
    await page.getByRole("heading", { name: `${STACK} #4` }).waitFor();
    await page.locator(".heading").getByText("completed").waitFor();
    await page.getByRole("link", { name: "deployment 1" }).waitFor();
    assert.match(
      await cli().ok("service", "inspect", "-f", "{{.Spec.TaskTemplate.ContainerSpec}}", WEB),
      /first version/,
    );
    assert.equal(await page.locator(".heading button").count(), 0);
    await reach(`services/${WEB}`, `Roll back ${WEB}`);
    commit("Repair it", "echo first version, repaired; sleep 1000");
    await shop.ok("up");
    await reach(`deployments/${STACK}/5`, `Roll back ${STACK} to deployment 4`);
  });

  it("cancels a deployment and kills its job", async () => {
    const migrate =
      "{image: busybox, command: sleep 1000, stop_signal: SIGKILL, deploy: {mode: replicated-job}}";
    await new Project(fixture.lab, "blog")
      .write({ "compose.yaml": `services: {migrate: ${migrate}}` })
      .ok("up", "-d");
    await view("stacks/blog");
    await page.locator(".heading").getByText("deploying").waitFor();
    await reach("stacks/blog", "Kill jobs of blog #1");
    await begin("deployments/blog/1", "Cancel deployment blog #1");
    await confirm("Cancel deployment", "is cancelled");
    await shows("Why it was cancelled");
    await begin("deployments/blog/1", "Kill jobs of blog #1");
    await confirm("Kill jobs", "are stopped");
    await view("deployments?q=cancelled");
    await page.getByRole("link", { name: "blog #1" }).waitFor();
    assert.equal(await page.locator("tbody tr").count(), 1);
    await view("stacks/blgo");
    await shows("There is no such stack");
  });

  it("reaches backups and restores [long]", async () => {
    const [repository, password] = [join(fixture.lab.dir, "repository"), join(fixture.lab.dir, "password")];
    mkdirSync(repository);
    writeFileSync(password, "secret");
    await cli().ok("backup", "init", repository, "--password-file", password);
    await cli().ok("backup", "run", `${STACK}_data`);
    for (const action of ["Back up", "Restore"]) await reach("volumes", `${action} ${STACK}_data`);
  });

  it("says what a role may not read or do [long]", async () => {
    const config = join(fixture.lab.dir, "config");
    mkdirSync(config);
    for (const [role, ...grants] of [["viewer"], ["deployer", "--stack", "blog"]] as const) {
      await addUser(fixture.lab, config, role, "--role", role, ...grants);
      const served = await start(["--context", role], { DOCKER_CONFIG: config });
      const theirs = await open(served);
      await theirs.setViewportSize(PHONE);
      const pages: [string, RegExp, RegExp][] = [
        [`deployments/${STACK}/3`, /exit 7/, /Your role does not allow you to read this/],
        [`services/${WEB}/logs`, /first version/, /deployer.* look into the service/],
        [`services/${WEB}`, /#3/, /deployer.* look into the service/],
        ["nodes/node1", /the managers lose their quorum/, /deployer.* plan the failure of a node/],
      ];
      for (const [address, ofViewer, ofDeployer] of pages) {
        await theirs.goto(`${served.origin}/#/${address}`);
        await shows(role === "viewer" ? ofViewer : ofDeployer, theirs);
        await shows("Read-only for your role", theirs);
        assert.equal(await theirs.locator(".heading button").count(), 0);
        await assertFits(`${role} ${address}`, theirs);
      }
      await theirs.goto(`${served.origin}/#/services/${WEB}`);
      await shows("Values are hidden for your role", theirs);
      await theirs.close();
    }
  });
});
