import assert from "node:assert/strict";
import { join } from "node:path";
import type { Browser, Page } from "playwright-core";
import { type Dashboard, startDashboard } from "../../../tools/src/dashboard.ts";
import { cliWithConfig, creel } from "../../src/clients/cli.ts";
import { browserFor, Device, HOST, ORIGIN, PHONE } from "../../src/clients/shared-dashboard.ts";
import { addUser } from "../../src/clients/users.ts";
import { dropPackets } from "../../src/faults/partial-faults.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { ask, siteAuthority } from "../../src/sites/sites.ts";
import { eventually, until } from "../../src/wait.ts";

const WAIT_MS = 150_000;

/** The browser reaches the shared address through node3. */
describe("the dashboard while managers fail", function () {
  this.timeout(600_000);
  let browser: Browser;
  let remote: Dashboard | undefined;
  // runs before the lab's own hook, which checks for leaked processes
  after(async () => {
    await browser?.close();
    await remote?.stop();
  });
  const fixture = useLab();
  const cli = (node = "node1") => creel(fixture.lab, node);
  const addressOf = (node: string) => fixture.lab.node(node).address;
  let ada: Device;
  let ca: string;

  const shows = (page: Page, text: string | RegExp) =>
    page.getByText(text).first().waitFor({ timeout: WAIT_MS });
  const isLive = (page: Page) =>
    page.locator(".session .good").waitFor({ state: "attached", timeout: WAIT_MS });
  const jobsStatus = async (device: Device) =>
    (
      await ask(addressOf("node3"), `${ORIGIN}/api/creel/jobs`, {
        ca,
        headers: { cookie: await device.cookie() },
      })
    ).status;
  const isWell = () =>
    until("all is well", async () => (await cli("node3").run(["status"])).code === 0, WAIT_MS);
  const hasNoLeader = (node: string) =>
    until(
      `${node} has no leader`,
      async () => /has no leader/.test((await cli(node).run(["status"])).stdout),
      WAIT_MS,
    );

  async function assertGreyed(page: Page): Promise<void> {
    assert.match(
      String(await page.getByRole("alert").textContent()),
      /Showing the cluster as of .*\d\d:\d\d/,
    );
    assert.equal(await page.locator(".view.stale").count(), 1);
    assert.equal(await page.locator(".session .good").count(), 0);
    assert.equal(await page.locator(".heading button:enabled").count(), 0);
  }

  async function openTab(url: string): Promise<Page> {
    const page = await ada.page.context().newPage();
    await page.goto(url);
    return page;
  }

  before(async () => {
    const { lab } = fixture;
    takeOffline(lab);
    await loadTestImages(lab);
    await addUser(lab, lab.dir, "ada", "--role", "admin");
    await cli().ok("dashboard", "publish", HOST);
    const create = (name: string, node: string, ...args: string[]) =>
      cli().ok(
        "service",
        "create",
        "-q",
        "--name",
        name,
        `--constraint=node.hostname==${node}`,
        "--stop-grace-period=0s",
        ...args,
      );
    const crashesOnRequest = "until [ -e /tmp/crash ]; do sleep 0.2; done; sleep 1; exit 1";
    await create(
      "web",
      "node1",
      "--replicas=2",
      "--restart-condition=none",
      "busybox",
      "sh",
      "-c",
      crashesOnRequest,
    );
    await create("ticks", "node3", "busybox", "sh", "-c", "while :; do echo tick $((i=i+1)); sleep 1; done");
    ca = await siteAuthority(lab);
    await until(
      "the login page",
      async () => (await ask(addressOf("node3"), `${ORIGIN}/login`, { ca })).status === 200,
    );
    browser = await browserFor(addressOf("node3"), ca, [HOST]);
    ada = await Device.create(browser);
    await ada.register(lab, "ada");
  });
  afterEach(() => assert.deepEqual(ada.complaints.splice(0), []));

  it("is not live when a tab returns from the background on a bad network", async () => {
    const page = await openTab(`${ORIGIN}/#/services/web`);
    await shows(page, "2 of 2 running");
    // resolves to the badge's text as soon as the page has drawn
    const setHidden = (value: boolean) =>
      page.evaluate(`
        Object.defineProperty(document, "hidden", { value: ${value}, configurable: true });
        document.dispatchEvent(new Event("visibilitychange", { bubbles: true }));
        new Promise(requestAnimationFrame).then(() => document.querySelector(".session .state").textContent)`);
    const closed = page.waitForEvent("requestfailed", {
      predicate: (sent) => sent.url().includes("/api/watch"),
      timeout: WAIT_MS,
    });
    await setHidden(true);
    await closed;
    // never answered
    await page.route("**/api/watch*", () => {});
    assert.notEqual(await setHidden(false), "Live");
    await assertGreyed(page);
    await page.unrouteAll();
    await isLive(page);
    await page.close();
  });

  it("passes requests from a manager without a leader to the others", async () => {
    const repair = dropPackets(fixture.lab, "node3", "tcp dport 2377", "tcp sport 2377");
    try {
      await hasNoLeader("node3");
      // in turn, every third request would go to node3, which cannot list the jobs
      await eventually(
        "only the others answer",
        async () => {
          for (let i = 0; i < 6; i++) assert.equal(await jobsStatus(ada), 200);
        },
        WAIT_MS,
      );
      await isLive(ada.page);
    } finally {
      await repair();
    }
    await isWell();
  });

  it("greys the state of a manager that is cut off, and ends the pages of a login that was revoked meanwhile", async () => {
    const { lab } = fixture;
    for (const name of ["tem", "old"]) await addUser(lab, lab.dir, name, "--role", "viewer");
    const tem = await Device.create(browser, PHONE);
    await tem.register(lab, "tem");
    const logins = await lab.rest("node1").get<{ ID: string; User: string }[]>("/creel/dashboard/logins");
    await tem.page.goto(`${ORIGIN}/#/services/ticks/logs`);
    await tem.shows(/tick \d/);
    const { page } = ada;
    await page.goto(`${ORIGIN}/#/services/web`);
    await shows(page, "2 of 2 running");

    const repair = dropPackets(lab, "node3", `ip saddr { ${addressOf("node1")}, ${addressOf("node2")} }`);
    try {
      await until(
        "a crash",
        () =>
          cli()
            .ok("exec", "web.1", "touch", "/tmp/crash")
            .then(() => true),
        WAIT_MS,
      );
      await shows(page, /node3 cannot reach a leader.*Not responding: node1, node2/);
      await assertGreyed(page);
      await page.reload();
      await shows(page, "node3 cannot reach a leader");
      assert.equal(await page.locator(".view.stale").count(), 1);

      const login = logins.find(({ User }) => User === "tem")!.ID;
      for (const words of [
        ["dashboard", "revoke", login],
        ["user", "rm", "old"],
      ]) {
        const { code, stderr } = await cli().run(words);
        assert.match(stderr, /WARNING: could not reach (node2, )?node3\./);
        assert.equal(code, 0);
      }
      await shows(tem.page, "Logins cannot be checked");
      await assertGreyed(tem.page);
      await eventually("it is refused", async () => assert.equal(await jobsStatus(tem), 503), WAIT_MS);
      await tem.page.reload();
      await shows(tem.page, /Not responding: node1, node2.*Logins cannot be checked/);
      assert.doesNotMatch(String(await tem.page.locator("main").textContent()), /tick/);
    } finally {
      await repair();
    }
    await shows(tem.page, "Log in to Creel");
    await tem.page.close();
    await shows(page, "1 of 2 running");
    await isLive(page);
    await cli().ok("service", "rm", "web");
    await isWell();
    await eventually("all managers are reached", async () =>
      assert.deepEqual(await lab.rest("node1").get("/creel/managers/unreachable"), []),
    );
  });

  it("resumes open logs after the loss of a manager, also that of a remote context", async () => {
    const { lab } = fixture;
    // its first manager is node1
    const hosts = lab.nodes.map(({ address }) => `--address=${address}`);
    await addUser(lab, lab.dir, "far", "--role", "viewer", ...hosts);
    const env = { DOCKER_CONFIG: join(lab.dir, "far") };
    await cliWithConfig("creel", env.DOCKER_CONFIG).ok(
      "context",
      "import",
      "far",
      join(lab.dir, "far.context"),
    );
    remote = await startDashboard(["--context", "far", "dashboard", "--no-open"], env);
    const pages = [await openTab(remote.address)];
    await isLive(pages[0]!);
    await pages[0]!.goto(`${remote.origin}/#/services/ticks/logs`);
    for (let i = 0; i < 4; i++) pages.push(await openTab(`${ORIGIN}/#/services/ticks/logs`));
    for (const page of pages) await shows(page, /tick \d/);

    await lab.kill("node1");
    const last = await until(
      "the log",
      async () =>
        /tick (\d+)\s*$/.exec((await cli("node3").run(["service", "logs", "--tail=1", "ticks"])).stdout)?.[1],
      WAIT_MS,
    );
    for (const page of pages) {
      await page.getByText(`tick ${Number(last) + 2}`, { exact: true }).waitFor({ timeout: WAIT_MS });
      await isLive(page);
      const ticks = (await page.locator(".log p > span:last-child").allTextContents())
        .join()
        .match(/(?<=tick )\d+/g)!
        .map(Number);
      assert.deepEqual(
        ticks,
        ticks.map((_, i) => ticks[0]! + i),
        "no line is missing or repeated",
      );
      await page.close();
    }
  });

  it("counts nothing as healthy after the loss of two of three managers", async () => {
    const { lab } = fixture;
    const { page } = ada;
    await page.goto(`${ORIGIN}/#/`);
    await isLive(page);
    for (const node of ["node1", "node2"]) await lab.kill(node);
    await shows(page, /node3 cannot reach a leader.*Not responding: node1, node2/);
    await assertGreyed(page);
    assert.deepEqual(await page.locator(".tile").allTextContents(), [
      "Services? / 1 unknown",
      "Tasks? / 1 unknown",
      "Nodes? / 3 unknown",
      "Managers1 / 3 reachable",
    ]);
  });
});
