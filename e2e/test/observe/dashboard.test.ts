import assert from "node:assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { request } from "node:http";
import { join } from "node:path";
import type { Page } from "playwright-core";
import type { Dashboard } from "../../../tools/src/dashboard.ts";
import { root } from "../../../tools/src/root.ts";
import { creel } from "../../src/clients/cli.ts";
import { useDashboard } from "../../src/clients/dashboard.ts";
import { addUser } from "../../src/clients/users.ts";
import { pidOf, runningTasks } from "../../src/faults/faults.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { SshHosts } from "../../src/lab/ssh-hosts.ts";
import { until } from "../../src/wait.ts";

const MARKUP = "<img src=x onerror=alert(1)>";

describe("creel dashboard", () => {
  const { fixture, now, start, open, view, shows, press, confirm, complete, assertAccessible } =
    useDashboard();
  let admin: Dashboard;
  let page: Page;
  const cli = () => creel(fixture.lab);
  const create = (name: string, ...args: string[]) =>
    cli().ok("service", "create", "-d", "--name", name, "--stop-grace-period", "0s", ...args);
  before(async () => {
    takeOffline(fixture.lab);
    await loadTestImages(fixture.lab);
    const labels = ["--label", "com.docker.stack.namespace=shop", "--label", `note=${MARKUP}`];
    const talk = `echo '${MARKUP}'; echo needle >&2; sleep 1000`;
    await create("shop_web", ...labels, "--replicas", "2", "busybox", "sh", "-c", talk);
    await create("stuck", "--limit-memory=64m", "--constraint", "node.labels.disk==ssd", "whoami");
    await until(
      "shop_web runs",
      async () => (await runningTasks(fixture.lab, "node1", "shop_web")).length === 2,
    );
    [admin, page] = [now.served, now.page];
  });

  it("keeps other pages and other users out", async () => {
    const token = admin.address.split("=")[1];
    const status = (path: string, headers: Record<string, string>, method = "GET") =>
      new Promise((resolve, reject) =>
        request(`${admin.origin}${path}`, { method, headers }, (response) =>
          resolve(response.resume().statusCode),
        )
          .on("error", reject)
          .end(),
      );
    const [why, authorization] = ["/api/creel/why?node=self", `Bearer ${token}`];
    assert.equal(await status(why, { authorization }), 200);
    assert.equal(await status(why, {}), 401);
    assert.equal(await status("/api/session", { authorization: "Bearer wrong" }, "POST"), 401);
    assert.equal(await status(why, { authorization, host: "other.example" }), 403);
    assert.equal(await status(why, { authorization, origin: "http://127.0.0.1:1" }), 403);
    assert.equal(await status("/api/swarm", { authorization }), 404);
    const stranger = await open({ ...admin, address: `${admin.origin}/` });
    await shows("This page needs an access token", stranger);
    await stranger.close();
    assert.doesNotMatch(page.url(), /token/);
    const port = new URL(admin.origin).port;
    assert.match(
      (await cli().fails("dashboard", "--no-open", "--port", port)).stderr,
      /it is already in use/,
    );
  });

  it("starts the browser with an address that works once", async () => {
    const opener = join(fixture.lab.dir, "browser");
    writeFileSync(opener, `#!/bin/sh\necho "$1" >${opener}.address\n`, { mode: 0o755 });
    const started = await start(undefined, { BROWSER: opener });
    const given = await until(
      "the browser",
      async () => /#token=(\S+)\n/.exec(readFileSync(`${opener}.address`, "utf8"))?.[1],
    );
    const signIn = () =>
      fetch(`${started.origin}/api/session`, {
        method: "POST",
        headers: { authorization: `Bearer ${given}` },
      });
    assert.deepEqual([(await signIn()).status, (await signIn()).status], [200, 401]);
  });

  it("is smaller than 200 KB", async () => {
    const files = await Promise.all(
      ["/", "/main.js", "/main.css", "/icon.svg"].map((path) => fetch(admin.origin + path)),
    );
    const size = Buffer.byteLength((await Promise.all(files.map((file) => file.text()))).join(""));
    assert.ok(files.every(({ ok }) => ok) && size > 50_000 && size < 200_000, `${size} bytes`);
  });

  it("shows first what is wrong and why, and each view without a finding of axe", async () => {
    await view("");
    await shows("stuck: 0 of 1 task running");
    await shows(/stuck\.1: 1 of 1 node: .*node\.labels\.disk==ssd/);
    await page
      .locator("figure", { hasText: "Memory" })
      .getByText(/\d [KM]iB/)
      .waitFor();
    await assertAccessible();
    const views: [string, string | RegExp][] = [
      ["stacks", "shop"],
      ["stacks/shop", "shop_web"],
      ["services", "busybox:latest"],
      ["services/shop_web", `note=${MARKUP}`],
      ["services/shop_web/logs", MARKUP],
      ["services/stuck", /^64(\.0)?\s?MiB$/],
      ["tasks?q=web.2", "shop_web.2"],
      ["nodes", "leader"],
      ["nodes/node1", /node1 is ready; /],
      ["nodes/node1", /the managers lose their quorum/],
      ["events", "shop_web was created"],
    ];
    for (const [i, [address, text]] of views.entries()) {
      await page.emulateMedia({ colorScheme: i % 2 === 0 ? "dark" : "light" });
      await page.setViewportSize({ width: i % 3 === 0 ? 360 : 1280, height: 800 });
      await view(address);
      await page.locator("main").getByText(text).first().waitFor({ state: "attached" });
      await assertAccessible();
      assert.ok(
        await page.evaluate("document.documentElement.scrollWidth <= innerWidth"),
        `${address} is too wide`,
      );
    }
    await page.setViewportSize({ width: 1280, height: 800 });
  });

  it("shows the cluster's name and its risks [long]", async () => {
    await cli().ok("swarm", "update", "--name", "Küche");
    assert.match((await cli().fails("swarm", "update", "--name", "a\nb")).stderr, /single-line name/);
    await create("keeps", "--mount", "source=kept,target=/data", "whoami");
    await view("");
    await shows("Küche");
    await shows(/no backups of 1 volume: kept.*creel backup init/);
    await assertAccessible();
    await cli().ok("service", "rm", "keeps");
  });

  it("links to a service's site", async () => {
    await create(
      "site",
      "--replicas=0",
      "--label=creel.http.hosts=site.internal",
      "--label=creel.http.port=8080",
      "whoami",
    );
    try {
      await view("services/site");
      await page.locator('main a[href="https://site.internal"]').waitFor();
    } finally {
      await cli().ok("service", "rm", "site");
    }
  });

  it("is used by keyboard, and searches logs [long]", async () => {
    await view("");
    await shows("All tasks");
    await page.keyboard.type("gt");
    await page.getByRole("heading", { name: "Tasks", level: 1 }).waitFor();
    await page.keyboard.type("/web.2");
    await page.getByRole("link", { name: "shop_web.1" }).waitFor({ state: "detached" });
    assert.match(page.url(), /#\/tasks\?q=web\.2$/);
    await page.getByRole("link", { name: "shop_web.2" }).press("Enter");
    await shows(MARKUP);
    await page.keyboard.type("/NEEDLE");
    await page.getByText(MARKUP).waitFor({ state: "detached" });
    await page.locator(".log mark", { hasText: "needle" }).waitFor();
  });

  it("searches the logs of removed tasks, by pattern and time [long]", async () => {
    const script = "seq 1 300; echo last night; sleep 1000";
    await create("again", "busybox", "sh", "-c", script);
    await until("its lines", async () => /last night/.test(await cli().ok("service", "logs", "again")));
    await cli().ok("service", "rm", "again");
    await create("again", "busybox", "sh", "-c", "echo this morning; sleep 1000");
    const line = (text: string) => page.getByRole("log").getByText(text, { exact: true });
    await view("services/again/logs");
    await line("this morning").waitFor();
    await line("last night").waitFor();
    await page.getByRole("button", { name: "Earlier lines" }).click();
    await line("1").waitFor();
    await line("this morning").waitFor({ state: "detached" });
    await page.getByLabel("To", { exact: true }).fill("");
    await page.getByLabel("Search the log").fill("^7$|morning");
    await page.getByLabel("Regex").check();
    await line("this morning").waitFor();
    await line("7").waitFor();
    await line("17").waitFor({ state: "detached" });
    await page.getByLabel("From").fill("2100-01-01T00:00");
    await shows("No matching lines yet");
    await page.getByLabel("Search the log").fill("(");
    await shows(/invalid pattern '.*\(': unclosed group/);
    await cli().ok("service", "rm", "again");
  });

  it("opens a quiet log with its newest lines in view on a phone, and searches for text with slashes", async () => {
    const script = "seq 1 250; echo api; echo GET /api/users; sleep 1000";
    await create("quiet", "--replicas=4", "busybox", "sh", "-c", script);
    await until(
      "its lines",
      async () => (await cli().ok("service", "logs", "quiet")).split("GET").length === 5,
    );
    const phone = await open(admin);
    await phone.setViewportSize({ width: 360, height: 640 });
    await phone.goto(`${admin.origin}/#/services/quiet/logs`);
    const lines = phone.locator(".log p");
    await until("the tail", async () => (await lines.count()) === 200);
    assert.doesNotMatch(String(await phone.getByRole("log").textContent()), /skipped/);
    await until("the newest line is in view", async () => {
      const { y, height } = (await lines.last().boundingBox())!;
      return y >= 0 && y + height <= 640;
    });
    await phone.getByLabel("Search the log").fill("/api/");
    await until("only the paths", async () => (await lines.count()) === 4);
    assert.deepEqual(await phone.locator(".log mark").allTextContents(), Array(4).fill("/api/"));
    await phone.close();
    await cli().ok("service", "rm", "quiet");
  });

  it("needs one of the browser's six connections for each window", async () => {
    const windows = await now.browser.newContext();
    for (let i = 0; i < 4; i++) {
      const each = await windows.newPage();
      each.setDefaultTimeout(90_000);
      await each.goto(i === 0 ? admin.address : admin.origin);
      await shows("All tasks", each);
      await each.goto(`${admin.origin}/#/services/shop_web/logs`);
      await shows("needle", each);
    }
    await windows.close();
  });

  it("says how many lines of a flood it leaves out [long]", async () => {
    await create("flood", "busybox", "sh", "-c", "while :; do seq 1 10000; sleep 1; done");
    await view("services/flood/logs");
    await until("a remark", async () =>
      /[\d,]+ lines skipped/.test(String(await page.getByRole("log").textContent())),
    );
    assert.ok((await page.locator(".log p").count()) <= 1000);
    await cli().ok("service", "rm", "flood");
    await shows("There is no such service");
  });

  it("shows the plan of each action before it acts", async () => {
    const tasks = () => runningTasks(fixture.lab, "node1", "shop_web");
    await view("services/shop_web");
    await press("Scale shop_web");
    await page.getByLabel("Replicas").fill("3");
    await shows(": 1 created, 2 kept");
    await assertAccessible();
    assert.equal((await tasks()).length, 2);
    await cli().ok("service", "update", "-d", "--label-add", "other=change", "shop_web");
    await press("Scale");
    await shows("The plan was out of date, so nothing was done");
    await confirm("Scale", ": 1 created, 2 kept");
    await shows("3 of 3 running");
    await press("Roll back shop_web");
    await confirm("Roll back", "Label other: removed");
    await until("the end of the rollback", async () => {
      const state = await cli().ok("service", "inspect", "-f", "{{.UpdateStatus.State}}", "shop_web");
      return state.trim() === "rollback_completed";
    });
    await press("Scale shop_web");
    await page.getByLabel("Replicas").fill("2");
    await confirm("Scale", /1 stopped/);
    await shows("2 of 2 running");
    const before = (await tasks()).map(({ ID }) => ID);
    await press("Restart shop_web");
    await confirm("Restart", /2 replaced/);
    await until(
      "new tasks",
      async () => (await tasks()).filter(({ ID }) => !before.includes(ID)).length === 2,
    );
    await view("nodes/node1");
    await press("Drain node1");
    await complete("Drain anyway", /2 unschedulable/);
    await press("Activate node1");
    await confirm("Activate", /shop_web/);
    await until("the tasks run again", async () => (await tasks()).length === 2);
  });

  it("has the user's role [long]", async () => {
    const config = join(fixture.lab.dir, "config");
    mkdirSync(config);
    const buttons: Record<string, number[]> = {};
    for (const role of ["viewer", "deployer"]) {
      await addUser(
        fixture.lab,
        config,
        role,
        "--role",
        role,
        ...(role === "deployer" ? ["--stack", "shop"] : []),
      );
      const own = await start(["--context", role], {
        DOCKER_CONFIG: config,
      });
      const theirs = await open(own);
      await shows("stuck: 0 of 1 task running", theirs);
      assert.equal(await theirs.getByText(/disk==ssd/).count(), role === "viewer" ? 1 : 0);
      buttons[role] = [];
      for (const [kind, name] of [
        ["services", "shop_web"],
        ["services", "stuck"],
        ["nodes", "node1"],
      ]) {
        await theirs.goto(`${own.origin}/#/${kind}/${name}`);
        await theirs.getByRole("heading", { name, exact: true }).waitFor();
        buttons[role].push(await theirs.getByRole("button", { name: /^(Scale|Restart|Drain) / }).count());
      }
      const body = JSON.stringify({ Kind: "scale", ID: "stuck", Replicas: 5, Version: 1 });
      const headers = { authorization: `Bearer ${own.address.split("=")[1]}` };
      assert.equal((await fetch(`${own.origin}/api/apply`, { method: "POST", headers, body })).status, 403);
      await theirs.close();
    }
    assert.deepEqual(buttons, { viewer: [0, 0, 0], deployer: [2, 0, 0] });
  });

  it("says when its stream is lost [long]", async () => {
    const own = await start();
    const theirs = await open(own);
    await shows("All tasks", theirs);
    await own.stop();
    await shows(/Connection lost\..*Showing the cluster as of/, theirs);
    await theirs.close();
  });

  it("works over SSH, also after that has lost its connection [long]", async () => {
    const hosts = new SshHosts(fixture.lab);
    const socket = `mkdir /run/creel; ln -s ${fixture.lab.socket("node1")} /run/creel/creel.sock`;
    hosts.sh("node1", `${socket}; ln -s ${root}/bin/creel /usr/bin/creel`);
    const remote = await open(await start(["-H", "ssh://root@node1"], hosts.env));
    await shows("stuck: 0 of 1 task running", remote);
    assert.equal(hosts.calls().length, 1);
    hosts.dropSessions("node1");
    await create("later", "whoami");
    await shows("later was created", remote);
    assert.notEqual(hosts.calls().length, 0);
    await cli().ok("service", "rm", "later");
    await remote.close();
  });

  it("notices a manager that hangs, and comes back by itself [long]", async () => {
    const { lab } = fixture;
    await view("");
    await shows("Live");
    const pid = String(pidOf(lab, "node1", "creeld"));
    lab.exec("node1", ["kill", "-STOP", pid]);
    try {
      await shows(/Connection lost\..*the manager is not responding/);
      await assertAccessible();
    } finally {
      lab.exec("node1", ["kill", "-CONT", pid]);
    }
    await page.getByText("Connection lost").waitFor({ state: "detached" });
  });
});
