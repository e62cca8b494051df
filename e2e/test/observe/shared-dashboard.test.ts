import assert from "node:assert/strict";
import { once } from "node:events";
import { globSync, readFileSync, writeFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { Agent, request } from "node:https";
import { join } from "node:path";
import type { Browser } from "playwright-core";
import { root } from "../../../tools/src/root.ts";
import { creel } from "../../src/clients/cli.ts";
import { screenshot } from "../../src/clients/dashboard.ts";
import { browserFor, Device, HOST, ORIGIN, PHONE } from "../../src/clients/shared-dashboard.ts";
import { addUser, type TestUser } from "../../src/clients/users.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { hostProcesses, memoryHolds } from "../../src/inspect/processes.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { Webhooks } from "../../src/servers/webhooks.ts";
import { ask, proxiesOf, type Question, siteAuthority } from "../../src/sites/sites.ts";
import { eventually, until } from "../../src/wait.ts";

const PASSWORD = "hunter2-of-the-shop";
const MARKUP = "<img src=x onerror=alert(1)>";
const SIBLING = "shop.team.internal";
/** Text that only the WebAuthn library has. */
const LIBRARY_TEXT = "Custom challenge verifier returned false";
const ROLES = { ada: "admin", dev: "deployer", vic: "viewer" };
type Name = keyof typeof ROLES;

/** The REST routes that the address serves, under /api. */
const READS =
  `/creel/why /creel/stats/history /creel/deployments /creel/projects /services /creel/routes /creel/jobs
  /creel/plan/failures /creel/volumes /creel/backups /creel/backups/snapshots /creel/operations /creel/procedures`.split(
    /\s+/,
  );

/** The method and path of each REST route, from the contract and the handlers. */
function routeTable(): string[][] {
  const sources = globSync(["shared/src/api/*.ts", "api/src/**/*.ts"], { cwd: root });
  const keys = sources.flatMap(
    (file) =>
      readFileSync(join(root, file), "utf8").match(/(?<=")(GET|HEAD|POST|PUT|DELETE) \/[\w/:*-]+(?=")/g) ??
      [],
  );
  return [...new Set(keys)].map((key) => key.replace(/[:*]\w+/g, "shop_web").split(" "));
}

describe("the dashboard's shared address", function () {
  this.timeout(300_000);
  let browser: Browser;
  // runs before the lab's own hook, which checks for leaked processes
  after(() => browser?.close());
  const fixture = useLab();
  const cli = () => creel(fixture.lab);
  const entry = () => fixture.lab.node("node3").address;
  const creeld = (node: string) =>
    hostProcesses(fixture.lab, node).find(({ command }) => /creeld\/main|daemon\/src\/main/.test(command))!;
  const devices = {} as Record<Name, Device>;
  const opened: Device[] = [];
  const links: string[] = [];
  let deployer: TestUser;
  let ca: string;
  let whileOff: { hasLibrary: boolean; proxies: number };
  let warning: string;
  let clients = 0;

  async function newDevice(viewport?: typeof PHONE): Promise<Device> {
    opened.push(await Device.create(browser, viewport));
    return opened.at(-1)!;
  }

  /** This machine is a trusted proxy, so each request is from another client, and no rate limit applies. */
  function send(path: string, { headers, ...question }: Question = {}) {
    const client = `10.99.${++clients >> 8}.${clients % 256}`;
    return ask(entry(), ORIGIN + path, {
      ca,
      ...question,
      headers: { origin: ORIGIN, "x-forwarded-for": client, ...headers },
    });
  }

  async function sendAs(name: Name, path: string, body?: object) {
    const headers = { cookie: await devices[name].cookie() };
    return await send(path, { headers, ...(body && { method: "POST", body: JSON.stringify(body) }) });
  }

  /** Opens the stream of changes; `ended` resolves when the server ends it. */
  async function watch(cookie: string): Promise<{ ended: Promise<unknown> }> {
    const sent = request({
      host: entry(),
      servername: HOST,
      ca,
      path: "/api/watch",
      headers: { host: HOST, cookie },
    });
    const [response] = (await once(sent.end(), "response")) as [IncomingMessage];
    assert.equal(response.statusCode, 200);
    return { ended: new Promise((resolve) => response.resume().on("error", resolve).on("close", resolve)) };
  }

  /** Version 2 becomes unhealthy once /tmp/broken exists, and stays so. */
  function deploy(version: number): Promise<string> {
    const serve = `echo '${MARKUP}'; echo ${version} >/tmp/index.html; exec busybox httpd -f -p 80 -h /tmp -r ${PASSWORD}`;
    const web = {
      image: "busybox",
      command: ["sh", "-c", `echo version ${version} starts; ${serve}`],
      stop_signal: "SIGKILL",
      environment: { DB_PASSWORD: PASSWORD },
      secrets: ["key"],
      labels: {
        "creel.http.hosts": SIBLING,
        "creel.http.port": "80",
        "creel.health.restart": "false",
        note: PASSWORD,
      },
      healthcheck: { test: ["CMD-SHELL", version === 1 ? "true" : "! [ -e /tmp/broken ]"], interval: "1s" },
      deploy: {
        update_config: { monitor: "1s" },
        placement: { constraints: ["node.hostname==node3"] },
      },
    };
    const file = join(fixture.lab.dir, "compose.yaml");
    writeFileSync(join(fixture.lab.dir, "key"), PASSWORD);
    writeFileSync(file, JSON.stringify({ services: { web }, secrets: { key: { file: "./key" } } }));
    return cli().ok("up", "-f", file, "-p", "shop");
  }

  const add = (name: string, ...options: string[]) => addUser(fixture.lab, fixture.lab.dir, name, ...options);
  const loginsOf = async (user: string) =>
    (await fixture.lab.rest("node1").get<{ ID: string; User: string }[]>("/creel/dashboard/logins")).filter(
      ({ User }) => User === user,
    );

  before(async () => {
    const { lab } = fixture;
    takeOffline(lab);
    await loadTestImages(lab);
    await add("ada", "--role", "admin");
    await add("vic", "--role", "viewer");
    deployer = await add("dev", "--role", "deployer", "--stack", "shop", "--hostname", "*.team.internal");
    whileOff = {
      hasLibrary: await memoryHolds(creeld("node1").pid, LIBRARY_TEXT),
      proxies: proxiesOf(lab, "node1").length,
    };
    await cli().ok("swarm", "update", "--trusted-proxies", entry().replace(/\d+$/, "1"));
    warning = (await cli().run(["dashboard", "publish", HOST])).stderr;
    ca = await siteAuthority(lab);
    await until("the login page", async () => (await send("/login")).status === 200);
    await deploy(1);
    await cli().ok("service", "create", "-d", "--name", "other", "--replicas", "0", "whoami");
    browser = await browserFor(entry(), ca, [HOST, SIBLING]);
    for (const name of Object.keys(ROLES) as Name[]) {
      devices[name] = await newDevice(name === "dev" ? PHONE : undefined);
      links.push(await devices[name].register(lab, name));
    }
  });
  afterEach(() =>
    assert.deepEqual(
      opened.flatMap(({ complaints }) => complaints.splice(0)),
      [],
    ),
  );

  it("loads no code and starts no process until it is published", async () => {
    assert.deepEqual(whileOff, { hasLibrary: false, proxies: 0 });
    assert.ok(await memoryHolds(creeld("node1").pid, LIBRARY_TEXT));
  });

  it("says when the host name or a trusted certificate is missing", async () => {
    assert.match(warning, /WARNING: passkeys need a certificate that the browser trusts, .*creel route ca/);
    for (const name of ["10.0.0.1", "*.team.internal"])
      assert.match((await cli().fails("dashboard", "publish", name)).stderr, /passkeys need a host name/);
    assert.match(await cli().ok("route", "ls"), /creel\.team\.internal\/ +\(dashboard\) +3\/3/);
    assert.match(await cli().ok("why", "route", HOST), /routes to 3 of 3 tasks of \(dashboard\)/);
  });

  it("logs in an admin, a deployer and a viewer with their passkeys", async () => {
    for (const [name, device] of Object.entries(devices)) {
      const [earlier, [cookie]] = [await device.cookie(), await device.page.context().cookies()];
      assert.deepEqual(
        [cookie!.domain, cookie!.httpOnly, cookie!.secure, cookie!.sameSite],
        [HOST, true, true, "Strict"],
      );
      if (name === "dev") await device.press("Menu");
      await device.press("Log out");
      await device.shows("Log in to Creel");
      await eventually("the session has ended", async () =>
        assert.equal((await send("/api/creel/jobs", { headers: { cookie: earlier } })).status, 401),
      );
      await device.page.goto(`${ORIGIN}/#/services/shop_web/logs`);
      await device.logIn();
      await device.shows(MARKUP);
      assert.equal(await device.page.locator(".who").textContent(), `${name} · ${ROLES[name as Name]}`);
    }
    const late = await newDevice();
    await late.page.goto(links[0]!);
    await late.shows("This link has expired or was used already");
    assert.match(
      await cli().ok("dashboard", "logins"),
      /ada +registered +1 .*\n.* dev +registered +1 .*\n.* vic +reg/,
    );
  });

  it("offers the login for a used link, keeps a working passkey, and audits refusals", async () => {
    await add("twice", "--role", "viewer");
    const device = await newDevice(PHONE);
    const { page } = device;
    await page.goto(await device.register(fixture.lab, "twice"));
    await device.shows("This link has expired or was used already");
    await screenshot(page, "used link");
    await device.logIn();
    assert.match(
      await cli().ok("audit", "--user", "twice"),
      /dashboard register \w+ +refused: this link has expired/,
    );

    await page.goto((await cli().ok("dashboard", "invite", "twice")).trim());
    await device.shows("It will log you in as twice.");
    await page.context().setOffline(true);
    await device.press("Create a passkey");
    await device.shows("The dashboard's address cannot be reached");
    await page.context().setOffline(false);
    await device.press("Create a passkey");
    await device.shows("This device has a working passkey already");
    await device.logIn();
    await page.close();
    await cli().ok("user", "rm", "twice");
  });

  it("serves of the whole route table only what the pages read, without a login and with each role", async () => {
    const table = routeTable();
    assert.ok(table.length > 220);
    const agent = new Agent({ keepAlive: true });
    const upgrade = { connection: "Upgrade", upgrade: "tcp" };
    const before = await cli().ok("service", "inspect", "shop_web");
    for (const name of [undefined, "vic", "dev", "ada"] as const) {
      const cookie = name ? await devices[name].cookie() : "";
      const served: string[] = [];
      for (const [method, path] of table) {
        const spellings = [`/api${path}`, `/v1.51${path}`, `/api/creel/jobs/..%2f..${path}`];
        for (const [i, url] of spellings.entries()) {
          const { status, body } = await send(url, {
            agent,
            method,
            headers: { cookie, ...(i === 1 && upgrade) },
            body: method === "POST" ? "{}" : "",
          });
          assert.doesNotMatch(body, new RegExp(PASSWORD), `${name}: ${method} ${url}`);
          const isRefused = name
            ? status === 404 && (method === "HEAD" || body.includes("no such dashboard endpoint"))
            : status === 401;
          if (!isRefused) served.push(`${method} ${url}`);
        }
      }
      assert.deepEqual(
        served.sort(),
        name ? READS.map((path) => `GET /api${path}`).sort() : [],
        name ?? "no login",
      );
    }
    agent.destroy();
    assert.equal(await cli().ok("service", "inspect", "shop_web"), before);
    assert.match((await sendAs("ada", "/api/services")).body, /DB_PASSWORD=<hidden>/);
  });

  it("leaves each action to the role, and records it in the audit log", async () => {
    const restart = async (name: Name, ID: string) => {
      const { Version } = await fixture.lab
        .rest("node1")
        .get<{ Version: { Index: number } }>(`/services/${ID}`);
      return (await sendAs(name, "/api/apply", { Kind: "restart", ID, Version: Version.Index })).status;
    };
    assert.deepEqual(
      [await restart("vic", "other"), await restart("dev", "other"), await restart("ada", "other")],
      [403, 403, 200],
    );
    await devices.dev.page.goto(`${ORIGIN}/#/services/other/logs`);
    await devices.dev.page
      .getByRole("log")
      .getByText(/the deployer dev may not look into/)
      .waitFor();
    assert.equal((await sendAs("dev", "/api/plan", { Kind: "drain", ID: "node2" })).status, 403);
    assert.equal((await sendAs("ada", "/api/plan", { Kind: "drain", ID: "node2" })).status, 200);
    assert.match((await deployer.creel.fails("dashboard", "invite", "ada")).stderr, /a deployer may not/);
    const audit = await cli().ok("audit", "--format", "{{.User}} {{.Via}} {{.From}} {{.What}} {{.Result}}");
    assert.match(audit, /^vic dashboard 10\.99\.\S+ service restart \w+ refused$/m);
    assert.match(audit, /^ada dashboard 10\.99\.\S+ service restart other ok$/m);
    assert.match(audit, /^dev dashboard \S+ dashboard register \w+ ok$/m);
    assert.match(audit, /dashboard invite dev ok$/m);
  });

  it("keeps tokens out of logs and listings", async () => {
    const texts = [
      await cli().ok("audit", "--last", "1000", "--format", "json"),
      await cli().ok("dashboard", "logins", "--format", "json"),
      await cli().ok("route", "logs", HOST),
      ...fixture.lab.nodes.map(({ name }) => readFileSync(join(fixture.lab.dir, name, "creeld.log"), "utf8")),
    ].join();
    const cookies = await Promise.all(Object.values(devices).map((device) => device.cookie()));
    for (const token of [...links, ...cookies]) assert.ok(!texts.includes(token.slice(-43)));
  });

  it("lets no service claim its host or a path below it, and wins over wildcards", async () => {
    const create = (hosts: string, paths: string) => [
      ...[
        "service",
        "create",
        "-d",
        "--name",
        "shop_claim",
        "--label",
        "com.docker.stack.namespace=shop",
        "--replicas=0",
      ],
      ...["--label", `creel.http.hosts=${hosts}`, "--label", `creel.http.paths=${paths}`, "whoami"],
    ];
    for (const [hosts, paths] of [
      [HOST, "/"],
      [`${HOST.toUpperCase()}.`, "/api/login"],
    ])
      assert.match(
        (await deployer.creel.fails(...create(hosts!, paths!))).stderr,
        /belongs to the dashboard/,
      );
    assert.match(
      (await deployer.creel.fails("route", "maintenance", "on", HOST)).stderr,
      /no maintenance mode/,
    );
    await deployer.creel.ok(...create("*.team.internal", "/login"));
    await until(
      "the wildcard is routed",
      async () => (await ask(entry(), "https://a.team.internal/login", { ca })).status === 503,
    );
    assert.match((await send("/login")).body, /Log in to Creel/);
    await cli().ok("service", "rm", "shop_claim");
  });

  it("refuses requests from a sibling subdomain, whose browser sends the cookie", async () => {
    const page = await devices.ada.page.context().newPage();
    await page.goto(`https://${SIBLING}/`);
    await page.evaluate(`Promise.allSettled([
      fetch("${ORIGIN}/api/logout", { method: "POST", credentials: "include", mode: "no-cors" }),
      fetch("${ORIGIN}/api/creel/jobs", { credentials: "include", mode: "no-cors" }),
    ])`);
    await page.close();
    await eventually("both are refused", async () => {
      const log = await cli().ok("route", "logs", HOST);
      assert.match(log, /POST .*\/api\/logout .*403/);
      assert.match(log, /GET .*\/api\/creel\/jobs .*403/);
    });
    assert.equal((await sendAs("ada", "/api/creel/jobs")).status, 200);
  });

  it("applies the allow list, also to programs on a manager", async () => {
    const from = async (client: string) =>
      (await send("/login", { headers: { "x-forwarded-for": client } })).status;
    await cli().ok("dashboard", "publish", HOST, "--allow", "10.98.0.0/16");
    await until("others are refused", async () => (await from("10.97.0.1")) === 403);
    assert.equal(await from("10.98.0.1"), 200);
    assert.match((await cli().run(["dashboard", "publish", HOST])).stderr, /Open to 10\.98\.0\.0\/16\./);
    const port = /127\.0\.0\.1:(\d+) /.exec(fixture.lab.sh("node1", "busybox netstat -ltn"))![1];
    const direct = fixture.lab.exec("node1", [
      "busybox",
      "wget",
      "-O-",
      "--header",
      "X-Real-IP: 10.98.0.1",
      `http://127.0.0.1:${port}/login`,
    ]);
    assert.match(direct.stderr, /403 Forbidden/);
    await cli().ok("dashboard", "publish", HOST, "--allow", "");
    await until("all have access", async () => (await from("10.97.0.1")) === 200);
  });

  it("lets a deployer on a phone follow an alert, read the logs and roll back", async () => {
    const hooks = await Webhooks.start(fixture.lab);
    try {
      await cli().ok("alert", "add", hooks.url("/ops"));
      await deploy(2);
      await cli().ok("exec", "shop_web.1", "touch", "/tmp/broken");
      const { body } = await hooks.receives("/ops", /shop_web/);
      const phone = devices.dev;
      await phone.page.context().clearCookies();
      await phone.page.goto("about:blank");
      await phone.page.goto(JSON.parse(body).Alerts[0].URL);
      await phone.logIn();
      await phone.page.getByRole("heading", { name: "shop_web", level: 1 }).waitFor();
      await phone.page.getByRole("link", { name: "Logs", exact: true }).first().click();
      await phone.shows("version 2 starts");
      const button = phone.page.getByRole("button", { name: "Roll back shop_web" });
      const { x, width } = (await button.boundingBox())!;
      assert.ok(x >= 0 && x + width <= PHONE.width);
      await button.click();
      await phone.page
        .getByRole("dialog")
        .getByText(/1 (replaced|created)/)
        .waitFor();
      await phone.press("Roll back");
      await until(
        "version 1 serves",
        async () => (await ask(entry(), `https://${SIBLING}/`, { ca })).body === "1\n",
      );
      assert.match(
        await cli().ok("audit", "--user", "dev"),
        /dashboard +\S+ +service update shop_web +ok: rollback/,
      );
    } finally {
      hooks.stop();
    }
  });

  it("ends open streams when a login is revoked, a role changes or a user is removed", async () => {
    const ways = [
      async () => await cli().ok("dashboard", "revoke", (await loginsOf("tem"))[0]!.ID),
      () => add("tem", "--role", "viewer", "--replace"),
      () => cli().ok("user", "rm", "tem"),
    ];
    await add("tem", "--role", "admin");
    const device = await newDevice();
    const bystander = await watch(await devices.vic.cookie());
    for (const end of ways) {
      await device.register(fixture.lab, "tem");
      const cookie = await device.cookie();
      // one for each manager
      const streams = [await watch(cookie), await watch(cookie), await watch(cookie)];
      await end();
      await Promise.all(streams.map(({ ended }) => ended));
      await device.press("Log in with a passkey");
      await device.shows("This passkey is unknown or was revoked");
      assert.deepEqual(await loginsOf("tem"), []);
    }
    assert.equal(await Promise.race([bystander.ended, "open"]), "open");
  });

  it("survives the loss of one of three managers", async () => {
    const { lab } = fixture;
    const listed = await cli().ok("node", "ls", "--format", "{{.Hostname}} {{.ManagerStatus}}");
    // the leader, unless the browser connects to it
    const [lost, other] = listed.includes("node2 Leader") ? ["node2", "node1"] : ["node1", "node2"];
    await lab.kill(lost);
    try {
      for (let i = 0; i < 6; i++) assert.equal((await sendAs("vic", "/api/creel/stats/history")).status, 200);
      await until("a new leader", () => creel(lab, other).ok("dashboard", "logins"));
      await devices.vic.press("Log out");
      await devices.vic.logIn();
    } finally {
      await lab.restart(lost);
    }
    await until(
      `${lost} serves again`,
      async () => (await ask(lab.node(lost).address, `${ORIGIN}/login`, { ca })).status === 200,
    );
  });

  it("is removed with all logins by unpublish", async () => {
    const { ended } = await watch(await devices.ada.cookie());
    await cli().ok("dashboard", "unpublish");
    await ended;
    assert.doesNotMatch(await cli().ok("route", "ls"), /dashboard/);
    assert.match((await cli().fails("dashboard", "invite", "ada")).stderr, /the dashboard is not published/);
    await cli().ok("dashboard", "publish", HOST);
    await until(
      "the old session is refused",
      async () => (await sendAs("ada", "/api/creel/jobs")).status === 401,
    );
    assert.deepEqual(await loginsOf("ada"), []);
  });
});
