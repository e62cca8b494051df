import assert from "node:assert/strict";
import { once } from "node:events";
import { Agent } from "node:http";
import { setTimeout as delay } from "node:timers/promises";
import { status } from "@grpc/grpc-js";
import type { Cookie } from "playwright-core";
import { WebSocket } from "ws";
import { startBrowser } from "../../../tools/src/dashboard.ts";
import { creel } from "../../src/clients/cli.ts";
import { Project } from "../../src/clients/project.ts";
import { runningTasks } from "../../src/faults/faults.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { randomFrom } from "../../src/random.ts";
import { GrpcVisitor } from "../../src/sites/grpc.ts";
import {
  type Answer,
  ask,
  everywhere,
  MOUNTS,
  prepareSites,
  type Question,
  type Seen,
  siteAuthority,
} from "../../src/sites/sites.ts";
import { eventually, until } from "../../src/wait.ts";

const [WEB, API] = ["http://www.shop.internal/", "http://api.shop.internal/"];
const VISITORS = Array.from({ length: 2_000 }, (_, i) => i);
const LONG_MS = 300_000;

type Figures = { Errors: number; MedianMs?: number };
interface Deployment {
  Number: number;
  EndedAt?: string;
  Canary?: {
    State: string;
    Links?: string[];
    Services: { Name: string; Old?: Figures; New?: Figures }[];
  };
}

/** The test is a trusted proxy, so that each visitor can have an address. */
const from = (visitor: number) => ({ "x-forwarded-for": `198.18.${visitor >> 8}.${visitor & 255}` });
const cookieOf = ({ headers }: Answer): string => headers["set-cookie"]![0]!.split(";")[0]!;
/** The version that has responded; undefined if the proxy has. */
const versionOf = ({ headers, body }: Answer): string | undefined =>
  headers.version?.toString() ?? /"site":"(\w+)"/.exec(body)?.[1];

describe("a canary release on three nodes", function () {
  this.timeout(900_000);
  const fixture = useLab({ nodes: 3, managers: 1 });
  const agent = new Agent({ keepAlive: true });
  let project: Project;
  /** The version that all visitors get between the tests. */
  let stable = "v1";
  let turn = 0;
  const address = (count: number): string => fixture.lab.nodes[count % 3]!.address;

  /** Through each node in turn. */
  const visit = (visitor: number, url: string, { headers, ...more }: Question = {}): Promise<Answer> =>
    ask(address(turn++), url, { agent, headers: { ...from(visitor), ...headers }, ...more });

  function release(version: string, environment: Record<string, string> = {}): Project {
    const service = (program: string, routes: Record<string, string>) => ({
      image: "site",
      entrypoint: ["/node", `/creel/e2e/src/sites/${program}`],
      hostname: version,
      environment: { SITE: version, GRPC: "1", ...environment },
      volumes: MOUNTS.map(([from, to]) => `${from}:${to}:ro`),
      deploy: { replicas: 2 },
      labels: Object.fromEntries(Object.entries(routes).map(([key, value]) => [`creel.http.${key}`, value])),
    });
    const plain = (hosts: string, prefix = "") => ({
      [`${prefix}hosts`]: hosts,
      [`${prefix}port`]: "8000",
      [`${prefix}https`]: "off",
    });
    const web = service("versioned.ts", plain("www.shop.internal"));
    const api = service("app.ts", {
      ...plain("api.shop.internal"),
      ...plain("office.shop.internal", "office."),
      "office.allow": "198.18.0.0/24",
      "rpc.hosts": "rpc.shop.internal",
      "rpc.port": "9000",
    });
    return project.write({ "compose.yaml": JSON.stringify({ services: { web, api } }) });
  }

  async function latest(): Promise<Deployment> {
    const all = await fixture.lab.rest("node1").get<Deployment[]>("/creel/deployments?stack=shop");
    return all.reduce((a, b) => (a.Number > b.Number ? a : b));
  }

  /** The visitors without cookies who get `version`. */
  async function visitorsOf(version: string, url: string): Promise<number[]> {
    const found: number[] = [];
    const waiting = VISITORS.values();
    const work = async (): Promise<void> => {
      for (const visitor of waiting) {
        const answer = await visit(visitor, url);
        assert.equal(answer.status, 200, answer.body);
        if (versionOf(answer) === version) found.push(visitor);
      }
    };
    await Promise.all(Array.from({ length: 8 }, work));
    return found.sort((a, b) => a - b);
  }

  /** The canary's visitors, once all nodes and both services agree on them. */
  async function share(version: string, percent: number): Promise<number[]> {
    let found: number[] = [];
    const check = async (): Promise<void> => {
      found = await visitorsOf(version, WEB);
      assert.ok(
        Math.abs(found.length / 20 - percent) <= Math.min(2, percent / 2),
        `${found.length} of 2,000`,
      );
      assert.deepEqual(await visitorsOf(version, API), found);
    };
    await eventually(`${percent}% get ${version}`, check, LONG_MS);
    return found;
  }

  async function promoteTo(version: string, percent: number): Promise<number[]> {
    await project.ok("stack", "promote", "--to", `${percent}%`);
    return await share(version, percent);
  }

  /** Sends the requests of random visitors, without retries, until the result is disposed of. */
  function traffic(request: (visitor: number, chance: number) => Promise<void>): AsyncDisposable {
    const [random, failures] = [randomFrom(1), [] as string[]];
    let isOver = false;
    const work = async (): Promise<void> => {
      while (!isOver) {
        const sent = request(random(VISITORS.length), random(1_000) / 1_000);
        await Promise.all([sent.catch((error) => failures.push(error.message)), delay(40)]);
      }
    };
    const working = Promise.all(Array.from({ length: 6 }, work));
    return {
      async [Symbol.asyncDispose]() {
        isOver = true;
        await working;
        assert.deepEqual(failures.slice(0, 10), []);
      },
    };
  }

  before(async () => {
    await prepareSites(fixture.lab);
    // with the default heartbeat, a slow machine could take a short outage for a loss
    const settings = ["--dispatcher-heartbeat", "20s", "--trusted-proxies", address(0).replace(/\d+$/, "1")];
    await creel(fixture.lab).ok("swarm", "update", ...settings);
    project = new Project(fixture.lab, "shop");
    await release(stable).ok("up", "-q");
    for (const url of [WEB, API]) await everywhere(fixture.lab, url, 200);
  });
  after(() => agent.destroy());

  describe("that is good", () => {
    let secret: string;
    before(async () => {
      await release("v2", { GRPC_STATUS: String(status.NOT_FOUND) }).ok("up", "--canary", "0%");
      secret = new URL((await latest()).Canary!.Links![0]!).search;
      for (const url of [WEB, API])
        for (const i of [0, 1, 2])
          await until("the link works", async () => versionOf(await ask(address(i), url + secret)) === "v2");
    });

    it("is reached at 0% only by the link, whose secret no task or log gets", async () => {
      await share("v2", 0);
      assert.equal(versionOf(await visit(1, `${API}?creel-canary=guess`)), "v1");
      const invited = await visit(1, `${API}${secret}&page=2`);
      assert.equal((JSON.parse(invited.body) as Seen).url, "/?page=2");
      const next = await visit(2, API, { headers: { cookie: `cart=1; ${cookieOf(invited)}` } });
      const { site, fields }: Seen = JSON.parse(next.body);
      assert.deepEqual([site, fields.filter((it) => it.startsWith("cookie"))], ["v2", ["cookie: cart=1"]]);

      await using browser = await startBrowser({
        pattern: "*.internal",
        address: address(1),
        trustedKeys: [],
      });
      const page = await browser.newPage();
      await page.goto(WEB + secret);
      assert.deepEqual([page.url(), await page.title()], [WEB, `page v2 script v2 from ${WEB}`]);
      assert.equal((await (await page.goto(API))!.json()).site, "v2");
      const log = await creel(fixture.lab).ok("route", "logs");
      assert.match(log, /shop\.internal/);
      assert.ok(!log.includes(secret.split("=")[1]!));
    });

    it("has the rules of its routes", async () => {
      const office = `http://office.shop.internal/${secret}`;
      assert.equal(versionOf(await visit(1, office)), "v2");
      assert.equal((await visit(300, office)).status, 403);
    });

    it("gets its share, and keeps its visitors when that is raised", async () => {
      const few = await promoteTo("v2", 10);
      const more = new Set(await promoteTo("v2", 50));
      assert.deepEqual(
        few.filter((visitor) => !more.has(visitor)),
        [],
      );
    });

    it("keeps a browser on one version through all nodes, although its address changes", async () => {
      const canary = await promoteTo("v2", 50);
      const old = VISITORS.filter((visitor) => !canary.includes(visitor));
      const people = [
        ...canary.slice(0, 3).map((visitor, i) => ({ version: "v2", addresses: [visitor, old[i]!] })),
        ...old.slice(0, 3).map((visitor, i) => ({ version: "v1", addresses: [visitor, canary[i]!] })),
      ];
      const jars = new Map<object, Cookie[]>();
      for (const node of [0, 1, 2]) {
        await using browser = await startBrowser({
          pattern: "*.internal",
          address: address(node),
          trustedKeys: [],
        });
        for (const person of people) {
          const extraHTTPHeaders = from(person.addresses[Math.min(node, 1)]!);
          await using context = await browser.newContext({ extraHTTPHeaders });
          await context.addCookies(jars.get(person) ?? []);
          const page = await context.newPage();
          await page.goto(WEB);
          assert.equal(await page.title(), `page ${person.version} script ${person.version} from ${WEB}`);
          // its first request to this host comes from the other version's address
          if (node > 0) assert.equal((await (await page.goto(API))!.json()).site, person.version);
          jars.set(person, await context.cookies());
        }
      }
      assert.equal((await visit(old[0]!, WEB)).headers["cache-control"], "private, no-cache");
    });

    it("gets WebSockets and gRPC through all nodes", async () => {
      const ca = await siteAuthority(fixture.lab);
      for (const [percent, version, code] of [
        [0, "v1", status.OK],
        [100, "v2", status.NOT_FOUND],
      ] as const) {
        await promoteTo("v2", percent);
        for (const node of [0, 1, 2]) {
          const socket = new WebSocket(`ws://${address(node)}/`, { headers: { host: "www.shop.internal" } });
          const [greeting] = await once(socket, "message");
          socket.terminate();
          assert.equal(String(greeting), version);
          using client = new GrpcVisitor(address(node), "rpc.shop.internal", ca);
          assert.equal(await client.call(status.OK, "trailers"), code);
        }
      }
    });

    it("holds its visitors' requests while its only task restarts", async () => {
      const [visitor] = await promoteTo("v2", 10);
      const count = async () => (await runningTasks(fixture.lab, "node1", "shop_web")).length;
      await until("it has one task beside the old two", async () => (await count()) === 3, LONG_MS);
      await visit(visitor!, `${WEB}crash`);
      const answers = await Promise.all([0, 1, 2].map(() => visit(visitor!, WEB)));
      assert.deepEqual(answers.map(versionOf), ["v2", "v2", "v2"]);
      assert.equal((await latest()).Canary!.State, "holding");
    });

    it("stays if it is as flaky as the old version", async () => {
      await promoteTo("v2", 10);
      const figures = async () => (await latest()).Canary!.Services.find(({ Name }) => Name.endsWith("api"))!;
      await using _ = traffic(async (visitor, chance) => {
        const { status } = await visit(visitor, chance < 0.2 ? `${API}?fail=v1&fail=v2` : API);
        assert.equal(status, chance < 0.2 ? 500 : 200);
      });
      await until(
        "both versions' errors are shown",
        async () => (await figures()).New!.Errors >= 60,
        LONG_MS,
      );
      const { Old, New } = await figures();
      assert.ok(Old!.Errors > New!.Errors && Old!.MedianMs! > 0 && New!.MedianMs! > 0);
      assert.equal((await latest()).Canary!.State, "holding");
    });

    it("is promoted without losing a request, or moving a visitor back", async () => {
      const moved = new Set(await promoteTo("v2", 10));
      {
        await using _ = traffic(async (visitor, chance) => {
          const question = chance < 0.3 ? { method: "POST", body: "order" } : {};
          const answer = await visit(visitor, visitor % 2 ? WEB : `${API}?wait=100`, question);
          assert.equal(answer.status, 200, answer.body);
          if (moved.has(visitor)) assert.equal(versionOf(answer), "v2");
        });
        await project.ok("stack", "promote");
        await until("the deployment has ended", async () => (await latest()).EndedAt, LONG_MS);
      }
      stable = "v2";
      await share("v2", 100);
      const { headers } = await visit(1, WEB);
      assert.deepEqual([headers["set-cookie"], headers["cache-control"]], [undefined, "public, no-cache"]);
    });
  });

  describe("that is bad", () => {
    it("is rolled back at 1% beside 1% of errors, and no other visitor sees its errors", async () => {
      await release("v3").ok("up", "--canary", "1%");
      const canary = new Set(await share("v3", 1));
      let failed = 0;
      {
        await using _ = traffic(async (visitor, chance) => {
          const isUsual = chance < 0.01;
          const answer = await visit(visitor, `${API}?fail=v3${isUsual ? `&fail=${stable}` : ""}`);
          if (canary.has(visitor) && versionOf(answer) === "v3") failed++;
          else
            assert.deepEqual([answer.status, versionOf(answer)], [isUsual ? 500 : 200, stable], answer.body);
        });
        await until("the deployment has ended", async () => (await latest()).EndedAt, 2 * LONG_MS);
      }
      const deployment = await latest();
      assert.equal(deployment.Canary!.State, "ended");
      assert.match(JSON.stringify(deployment), /returns errors to visitors \(\d+ of \d+ requests failed/);
      assert.ok(failed >= 5);
      await share(stable, 100);
    });
  });
});
