import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { copyFileSync, mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { native } from "../../../tools/src/root.ts";
import { creel, docker } from "../../src/clients/cli.ts";
import { killNow, killProgram, leader, note, pidOf } from "../../src/faults/faults.ts";
import { hostProcesses } from "../../src/inspect/processes.ts";
import { activateNodes, removeServices } from "../../src/lab/cleanup.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { type Pebble, startPebble } from "../../src/sites/pebble.ts";
import {
  ask,
  createSite,
  everywhere,
  openWebSocket,
  prepareSites,
  proxiesOf,
  seen,
  settled,
  siteAuthority,
} from "../../src/sites/sites.ts";
import { Visitors } from "../../src/sites/visitors.ts";
import { eventually, until } from "../../src/wait.ts";

const LONG = process.env.CREEL_TEST_LONG !== undefined;
const LOAD = LONG ? { rate: 1_000, webSockets: 100 } : { rate: 60, webSockets: 12 };
/** Long enough that no request reaches it, even on a slow machine. */
const GRACE = ["--stop-grace-period", "60s"];

describe("routes while the cluster changes", () => {
  // creeld finds the proxy beside the engine, where a test can replace it
  const programs = mkdtempSync(join(tmpdir(), "ce-programs-"));
  const installProxy = () => {
    rmSync(join(programs, "creel-proxy"), { force: true });
    copyFileSync(native("creel-proxy"), join(programs, "creel-proxy"));
  };
  before(() => symlinkSync(native("creel-engine"), join(programs, "creel-engine")));
  before(installProxy);
  const fixture = useLab({ nodes: 3, flags: ["--engine-binary", join(programs, "creel-engine")] });
  after(() => rmSync(programs, { recursive: true }));
  const cli = () => docker(fixture.lab);
  const own = () => creel(fixture.lab);
  const addresses = () => fixture.lab.nodes.map(({ address }) => address);
  const currentLeader = () => until("there is a leader", () => leader(fixture.lab, "node1"));
  const allAnswer = async () => {
    for (const { name } of fixture.lab.nodes)
      await until(`${name} has a leader`, () => leader(fixture.lab, name));
  };
  before(() => prepareSites(fixture.lab));
  // so that a slow restart of creeld does not count as the loss of its node
  before(() => cli().ok("swarm", "update", "--dispatcher-heartbeat", "30s"));
  afterEach(async () => {
    await allAnswer();
    await removeServices(fixture.lab);
    await activateNodes(fixture.lab);
  });

  /** Runs the steps under requests to the host, none of which may fail. */
  async function withVisitors(
    host: string,
    ca: string,
    steps: Record<string, () => Promise<unknown>>,
  ): Promise<void> {
    await everywhere(fixture.lab, `https://${host}/`, 200, { ca });
    const visitors = new Visitors(addresses(), host, ca, LOAD.rate);
    const startedAt = Date.now();
    try {
      for (const [name, step] of Object.entries(steps)) {
        visitors.during = name;
        const before = visitors.total;
        await step();
        await until("requests go on", async () => visitors.total > before + LOAD.rate);
      }
    } finally {
      await visitors.stop();
    }
    note(
      `${visitors.total} requests in ${Math.round((Date.now() - startedAt) / 1000)} s, ${visitors.failures.length} failed`,
    );
    assert.deepEqual(visitors.failures.slice(0, 10), []);
  }

  async function restartProxy(node: string): Promise<void> {
    const old = proxiesOf(fixture.lab, node).map(({ pid }) => pid);
    process.kill(newestProxy(node).pid, "SIGTERM");
    await until(`${node} has another proxy`, async () => !old.includes(newestProxy(node).pid));
  }
  const newestProxy = (node: string) =>
    proxiesOf(fixture.lab, node)
      .sort((a, b) => a.inside - b.inside)
      .at(-1)!;

  it("fail no request and close no other site's WebSocket in updates, drains and restarts", async () => {
    const { lab } = fixture;
    await Promise.all([
      createSite(lab, "shop", { hosts: "shop.internal" }, "--replicas", "2", ...GRACE),
      createSite(lab, "chat", { hosts: "chat.internal" }, "--constraint", "node.hostname==node1"),
    ]);
    const ca = await siteAuthority(lab);
    await everywhere(lab, "https://chat.internal/", 200, { ca });
    const open = (_: unknown, i: number) => openWebSocket(addresses()[i % 3]!, "chat.internal", ca);
    const sockets = await Promise.all(Array.from({ length: LOAD.webSockets }, open));
    const change = async (...command: string[]) => {
      await cli().ok(...command);
      await settled(lab, "shop");
    };
    await withVisitors("shop.internal", ca, {
      "a rolling update": () => change("service", "update", "-d", "--force", "shop"),
      "scaling up": () => change("service", "scale", "-d", "shop=3"),
      "restarts of the proxies": () => Promise.all(lab.nodes.map(({ name }) => restartProxy(name))),
      "a drain": () => change("node", "update", "--availability", "drain", "node2"),
      "a new site": () => createSite(lab, "blog", { hosts: "blog.internal" }, "--replicas", "0"),
      "an upgrade of the leader, and the loss of an engine": async () => {
        const node = await currentLeader();
        const old = newestProxy(node).pid;
        installProxy();
        await Promise.all([killProgram(lab, node, "creeld"), killProgram(lab, "node3", "engine")]);
        await until("the new program has taken over", async () => newestProxy(node).pid !== old);
        await allAnswer();
      },
      "scaling down": () => change("service", "scale", "-d", "shop=1"),
      "the replacement of the only task": () => change("service", "update", "-d", "--force", "shop"),
    });
    await Promise.all(sockets.map((socket) => socket.echo()));
    assert.ok(proxiesOf(lab, "node1").length > 1, "the old proxy serves its WebSockets");
    for (const socket of sockets) socket.close();
    if (LONG) await until("the old proxy ends", async () => proxiesOf(lab, "node2").length === 1, 180_000);
  });

  it("stop a task at its grace period, and serve on without managers, also after a proxy is killed", async () => {
    const { lab } = fixture;
    await createSite(
      lab,
      "chat",
      { hosts: "chat.internal" },
      "--stop-grace-period",
      "3s",
      "--update-order",
      "start-first",
    );
    const ca = await siteAuthority(lab);
    const url = "https://chat.internal/";
    await everywhere(lab, url, 200, { ca });
    const socket = await openWebSocket(addresses()[0]!, "chat.internal", ca);
    const startedAt = Date.now();
    await cli().ok("service", "update", "-d", "--force", "chat");
    await until("the WebSocket ends", () =>
      socket.echo().then(
        () => false,
        () => true,
      ),
    );
    assert.ok(Date.now() - startedAt >= 3_000);
    await settled(lab, "chat");
    const others = ["node2", "node3"].map(
      (node) => hostProcesses(lab, node).find(({ inside }) => inside === pidOf(lab, node, "creeld"))!.pid,
    );
    for (const pid of others) process.kill(pid, "SIGSTOP");
    try {
      await killProgram(lab, "node1", "creeld");
      for (const address of addresses()) await seen(address, url, { ca });
      // once the new creeld has restarted the proxy, it has the routes from it
      await restartProxy("node1");
      await delay(500);
      killNow(lab, "node1", newestProxy("node1").inside);
      await until("node1 serves again", () => seen(addresses()[0]!, url, { ca }));
    } finally {
      for (const pid of others) process.kill(pid, "SIGCONT");
    }
  });

  if (LONG) {
    it("answer every GET while a node is cut off", async () => {
      const { lab } = fixture;
      await createSite(lab, "shop", { hosts: "shop.internal" }, "--replicas", "3");
      const ca = await siteAuthority(lab);
      const get = () => seen(addresses()[0]!, "https://shop.internal/", { ca });
      const tasks = new Set<string>();
      await until("all tasks answer", async () => tasks.add((await get()).task).size === 3);
      lab.cut("node2");
      try {
        for (let i = 0; i < 12; i++) await get();
      } finally {
        lab.heal("node2");
      }
    });
  }

  it("order a certificate once, through the loss of the leader, renew it when asked to, and tell what fails", async () => {
    const { lab } = fixture;
    const pebble: Pebble = await startPebble(lab);
    const url = "https://shop.example.org/";
    await createSite(lab, "shop", { hosts: "shop.example.org,shop.localhost,shop.example.net" }, ...GRACE);
    await everywhere(lab, url, 200, { ca: await siteAuthority(lab) });
    const old = await currentLeader();
    await own().ok("swarm", "update", "--acme-email", "admin@example.org", ...pebble.options);
    await until("the order is under way", async () => pebble.count("POST /authZ/") > 0, 60_000, 10);
    pebble.signal("SIGSTOP");
    await killProgram(lab, old, "creeld");
    pebble.signal("SIGCONT");
    const ca = pebble.root;
    await everywhere(lab, url, 200, { ca });
    await allAnswer();
    const served = async (address: string) => (await ask(address, url, { ca })).certificate!;
    const certificates = await Promise.all(addresses().map(served));
    assert.equal(new Set(certificates.map(({ serialNumber }) => serialNumber)).size, 1);
    assert.deepEqual([pebble.count("Added order"), pebble.count("accounts in memory")], [1, 1]);
    assert.match(await own().ok("route", "ls"), /^shop.example.org\/ +shop +1\/1 +ACME, until/m);
    assert.match(await own().ok("why", "route", "shop.example.net"), /does not resolve/);

    await withVisitors("shop.example.org", ca, {
      "a renewal": async () => {
        pebble.askForRenewal(new X509Certificate(certificates[0]!.raw).toString());
        // this makes the leader check now, instead of in some hours
        await own().ok("swarm", "update", "--acme-email", "other@example.org");
        for (const address of addresses())
          await until(
            "the certificate is renewed",
            async () => (await served(address)).serialNumber !== certificates[0]!.serialNumber,
          );
      },
    });
    assert.equal(pebble.count("is a replacement of"), 1);

    await cli().ok("service", "update", "-d", "--label-add", "creel.http.hosts=blocked.example.org", "shop");
    const refusal = /the certificate authority responded: .*\(rejectedIdentifier\) \(1\d minutes more\)/;
    await eventually("why tells the refusal", async () =>
      assert.match(await own().ok("why", "route", "blocked.example.org"), refusal),
    );
    const requests = pebble.count("POST /order-plz");
    await killProgram(lab, await currentLeader(), "creeld");
    await allAnswer();
    const asked = pebble.count("GET /draft-ietf-acme-ari");
    await cli().ok(
      "service",
      "update",
      "-d",
      "--label-add",
      "creel.http.hosts=blocked.example.org,shop.example.org",
      "shop",
    );
    await everywhere(lab, url, 200, { ca });
    await until(
      "the new leader asks about renewals",
      async () => pebble.count("GET /draft-ietf-acme-ari") > asked,
    );
    assert.equal(
      pebble.count("POST /order-plz"),
      requests,
      "neither the refused name nor the returned one is ordered again",
    );
    await own().ok("swarm", "update", "--acme-email", "");
  });
});
