import assert from "node:assert/strict";
import { once } from "node:events";
import { request } from "node:http";
import { setTimeout as delay } from "node:timers/promises";
import { status } from "@grpc/grpc-js";
import { WebSocket } from "ws";
import { startBrowser, startDashboard } from "../../../tools/src/dashboard.ts";
import { creel } from "../../src/clients/cli.ts";
import { Project } from "../../src/clients/project.ts";
import { ids, nodeState, runningTasks } from "../../src/faults/faults.ts";
import { removeServices } from "../../src/lab/cleanup.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { GrpcVisitor } from "../../src/sites/grpc.ts";
import {
  ask,
  createSite,
  everywhere,
  MOUNTS,
  prepareSites,
  seen,
  siteAuthority,
} from "../../src/sites/sites.ts";
import { eventually, until } from "../../src/wait.ts";

const THREE = ["--replicas", "3", "--hostname", "r{{.Task.Slot}}"];

describe("the replicas behind a route", () => {
  const fixture = useLab({ nodes: 3, managers: 1, flags: ["--metrics-addr", "0.0.0.0:9323"] });
  const cli = () => creel(fixture.lab);
  /** Each node in turn. */
  const address = (count: number): string => fixture.lab.nodes[count % 3]!.address;
  const statusText = async (): Promise<string> => (await cli().run(["status"])).stdout;
  before(async () => {
    await prepareSites(fixture.lab);
    // with the default, a slow machine could take a short outage for a loss
    await cli().ok("swarm", "update", "--dispatcher-heartbeat", "20s");
  });

  /** Resolves when each node has reached all three replicas. */
  async function allServe(url: string): Promise<void> {
    for (const node of fixture.lab.nodes) {
      const reached = new Set<string>();
      await until(
        `${node.name} reaches all`,
        async () => reached.add((await seen(node.address, url)).task).size === 3,
      );
    }
  }

  /** Sends requests one after the other, at most 50 a second, and counts the errors. */
  async function errorsOf(count: number, url: string, headers: Record<string, string> = {}): Promise<number> {
    let errors = 0;
    for (let i = 0; i < count; i++) {
      const [answer] = await Promise.all([ask(address(i), url, { method: "POST", headers }), delay(20)]);
      if (answer.status !== 200) errors++;
    }
    return errors;
  }

  /** Repeats `visit` until the result is disposed of. */
  function keepVisiting(visit: (count: number) => Promise<unknown>): AsyncDisposable {
    let isOver = false;
    const visiting = (async () => {
      for (let count = 0; !isOver; count++) await Promise.all([visit(count), delay(50)]);
    })();
    return {
      async [Symbol.asyncDispose]() {
        isOver = true;
        await visiting;
      },
    };
  }

  describe("of which one can fail", () => {
    before(async () => {
      await removeServices(fixture.lab);
      const routes = {
        hosts: "web.internal,first.internal",
        https: "off",
        "kept.hosts": "kept.internal",
        "kept.https": "off",
        "kept.eject": "false",
        "cart.hosts": "cart.internal",
        "cart.https": "off",
        "cart.sticky": "true",
      };
      await createSite(fixture.lab, "web", routes, ...THREE);
      await allServe("http://web.internal/");
    });

    it("get the first request of different nodes", async () => {
      const reached = await Promise.all([0, 1, 2].map((i) => seen(address(i), "http://first.internal/")));
      assert.deepEqual(reached.map(({ task }) => task).sort(), ["r1", "r2", "r3"]);
    });

    it("stay in rotation if all fail, and with eject=false", async () => {
      assert.equal(await errorsOf(90, "http://first.internal/?fail=r1&fail=r2&fail=r3"), 90);
      assert.equal(await errorsOf(9, "http://first.internal/?fail=r2"), 3);
      assert.equal(await errorsOf(90, "http://kept.internal/?fail=r2"), 30);
    });

    it("are not ejected for a sticky session, which does not move either", async () => {
      const login = async () => {
        const { headers, body } = await ask(address(0), "http://cart.internal/");
        return {
          task: JSON.parse(body).task,
          headers: { cookie: headers["set-cookie"]![0]!.split(";")[0]! },
        };
      };
      const [bad, good] = [await login(), await login()];
      const url = `http://cart.internal/?fail=${bad.task}`;
      for (let round = 0; round < 6; round++) {
        assert.equal(await errorsOf(3, url, bad.headers), 3);
        assert.equal(await errorsOf(3, url, good.headers), 0);
      }
      assert.equal(await errorsOf(9, url), 3);
      await until("new visitors avoid it", async () => (await errorsOf(9, url)) === 0);
      assert.equal(await errorsOf(9, url, bad.headers), 9);
    });

    it("lose under 1% of a minute's requests to a bad one, which is named, kept and taken back", async () => {
      const tasks = ids(await runningTasks(fixture.lab, "node1", "web"));
      const errors = await errorsOf(3_000, "http://web.internal/?fail=r2");
      assert.ok(errors >= 15 && errors < 30, `${errors} of 3,000 requests failed`);
      const named = /web\.2 on node\d fails requests, and is out of rotation/;
      {
        await using _ = keepVisiting((i) => ask(address(i), "http://web.internal/?fail=r2"));
        await eventually("status names it", async () => assert.match(await statusText(), named));
        assert.match(await cli().ok("why", "service", "web"), named);
      }
      await using _ = keepVisiting((i) => ask(address(i), "http://web.internal/"));
      await until("all is well", async () => (await cli().run(["status"])).code === 0, 400_000, 1_000);
      await allServe("http://web.internal/");
      assert.deepEqual(ids(await runningTasks(fixture.lab, "node1", "web")), tasks);
    });

    it("show their own requests, errors and latency", async () => {
      await using _ = keepVisiting((i) => ask(address(i), "http://kept.internal/?fail=r2"));
      const prints = (words: string[], text: RegExp) =>
        eventually(words.join(" "), async () => assert.match(await cli().ok(...words), text));
      const rows = /web\.1 .* 0% +[\d.]+ms.*\n *web\.2 .* 100% +[\d.]+ms.*\n *web\.3 .* 0% +[\d.]+ms/;
      await prints(["service", "stats", "--tasks"], rows);
      await prints(["top"], rows);
      await prints(["why", "task", "web.2"], /web\.2: \d+ requests, [1-9]\d* errors, mean latency [\d.]+ms/);
      await prints(["route", "logs", "kept.internal"], / 500 [\d.]+ms \(web\.2, task \w+, version \d+\)/);
      const scrapes = await Promise.all(
        fixture.lab.nodes.map(async (node) => (await fetch(`http://${node.address}:9323/metrics`)).text()),
      );
      const metrics = scrapes.join("");
      assert.equal(metrics.match(/^creel_task_requests_total\{stack="",service="web"/gm)?.length, 3);
      assert.match(
        metrics,
        /^creel_task_request_errors_total\{stack="",service="web",task="web\.2",node="node\d"\} [1-9]/m,
      );
      const dashboard = await startDashboard([
        "-H",
        `unix://${fixture.lab.socket("node1")}`,
        "dashboard",
        "--no-open",
      ]);
      try {
        await using browser = await startBrowser();
        const page = await browser.newPage();
        await page.goto(dashboard.address);
        await page.locator("h1").waitFor({ timeout: 120_000 });
        await page.goto(`${dashboard.origin}/#/tasks`);
        const row = page.getByRole("row").filter({ hasText: "web.2" });
        await row.getByRole("cell", { name: "100%", exact: true }).waitFor({ timeout: 120_000 });
      } finally {
        await dashboard.stop();
      }
    });
  });

  it("lose an ejected one first in a scale-down, although it has the lowest number", async () => {
    const project = new Project(fixture.lab, "shop");
    const up = async (replicas: number): Promise<void> => {
      const web = {
        image: "site",
        hostname: "r{{.Task.Slot}}",
        volumes: MOUNTS.map(([from, to]) => `${from}:${to}:ro`),
        deploy: { replicas },
        labels: { "creel.http.hosts": "shop.internal", "creel.http.port": "8000", "creel.http.https": "off" },
      };
      const { code, stdout, stderr } = await project
        .write({ "compose.yaml": JSON.stringify({ services: { web } }) })
        .run(["up"]);
      assert.equal(code, 0, stdout + stderr);
    };
    const url = "http://shop.internal/?fail=r1";
    for (const scaleDown of [() => cli().ok("service", "scale", "shop_web=2"), () => up(2)]) {
      await up(3);
      await allServe("http://shop.internal/");
      await using _ = keepVisiting((i) => ask(address(i), url));
      await eventually("it is ejected", async () =>
        assert.match(await statusText(), /shop_web\.1 on node\d fails requests/),
      );
      await scaleDown();
      const slots = (await runningTasks(fixture.lab, "node1", "shop_web")).map(({ Slot }) => Slot);
      assert.deepEqual(slots.sort(), [2, 3]);
      await until("no request fails", async () => (await errorsOf(9, url)) === 0);
    }
  });

  it("are rolled back if their release fails every gRPC call, but not for the errors of clients", async () => {
    const project = new Project(fixture.lab, "rpc");
    const up = (environment: Record<string, string>) => {
      const api = {
        image: "site",
        volumes: MOUNTS.map(([from, to]) => `${from}:${to}:ro`),
        environment: { GRPC: "1", ...environment },
        labels: {
          "creel.http.hosts": "rpc.internal",
          "creel.http.port": "9000",
          "creel.http.protocol": "h2c",
        },
      };
      return project
        .write({ "compose.yaml": JSON.stringify({ services: { api } }) })
        .run(["up", "--probation", "20s"]);
    };
    const first = await up({});
    assert.equal(first.code, 0, first.stderr);
    using visitor = new GrpcVisitor(address(0), "rpc.internal", await siteAuthority(fixture.lab));
    await until("it serves", async () => (await visitor.call(status.OK, "trailers")) === status.OK);
    await using _ = keepVisiting((i) => visitor.call(status.OK, i % 2 ? "headers" : "trailers"));
    const broken = await up({ GRPC_STATUS: `${status.INTERNAL}` });
    assert.equal(broken.code, 1, broken.stdout + broken.stderr);
    assert.match(broken.stdout + broken.stderr, /returns errors to visitors/);
    await until(
      "the old version serves",
      async () => (await visitor.call(status.OK, "trailers")) === status.OK,
    );
    const strict = await up({ GRPC_STATUS: `${status.NOT_FOUND}` });
    assert.equal(strict.code, 0, strict.stdout + strict.stderr);
  });

  it("are ejected if gRPC calls pass their deadline, which is logged and no error", async () => {
    const { lab } = fixture;
    await removeServices(lab);
    await createSite(lab, "calls", { hosts: "calls.internal", port: "9000" }, "--env", "GRPC=1", ...THREE);
    using visitor = new GrpcVisitor(address(0), "calls.internal", await siteAuthority(lab));
    const expired = async (timeoutMs: number): Promise<number> => {
      let count = 0;
      for (let i = 0; i < 6; i++)
        if ((await visitor.hangAt("r2", timeoutMs)) === status.DEADLINE_EXCEEDED) count++;
      return count;
    };
    await until("it serves", async () => (await visitor.call(status.OK, "trailers")) === status.OK);
    await until("the second replica gets calls", async () => (await expired(500)) > 0);
    for (let round = 0; round < 4; round++)
      assert.ok((await expired(500)) > 0, "short deadlines eject nothing");
    await until("it is ejected", async () => (await expired(1_500)) === 0);
    await eventually("the calls are logged and counted", async () => {
      const log = await cli().ok("route", "logs", "calls.internal");
      assert.match(log, /Hang 499 [\d.]+ms \(grpc-status 4, calls\.2, /);
      assert.doesNotMatch(log, /Hang .*error/);
      const proxies = await lab
        .rest("node1")
        .get<{ Routes: { Dropped?: number }[] }[]>("/creel/routes/proxies");
      assert.ok(proxies.some(({ Routes }) => Routes.some(({ Dropped = 0 }) => Dropped > 0)));
    });
    await until("status names it", async () => /calls\.2/.test(await statusText()));
  });

  it("keep their streams through a short outage of their node, and end them when it is lost", async () => {
    const { lab } = fixture;
    await removeServices(lab);
    const routes = { hosts: "chat.internal", https: "off", "rpc.hosts": "feed.internal", "rpc.port": "9000" };
    await createSite(lab, "chat", routes, "--env", "GRPC=1", "--constraint", "node.hostname==node3");
    await everywhere(lab, "http://chat.internal/", 200);
    using visitor = new GrpcVisitor(address(0), "feed.internal", await siteAuthority(lab));
    await until("it serves gRPC", async () => (await visitor.call(status.OK, "trailers")) === status.OK);
    const headers = { host: "chat.internal" };
    const ended = new Set<string>();
    const socket = new WebSocket(`ws://${address(0)}/`, { headers });
    await once(
      socket.on("error", () => {}).on("close", () => ended.add("WebSocket")),
      "open",
    );
    const call = visitor.echo().on("error", () => ended.add("gRPC"));
    const upload = request({ host: address(0), headers, path: "/?echo", method: "POST", agent: false });
    upload.on("error", () => {}).write("first");
    const [download] = await once(upload, "response");
    await once(
      download.on("error", () => ended.add("HTTP")),
      "data",
    );
    // unacknowledged data keeps TCP's keepalive from noticing the loss
    const send = (): void => {
      socket.send("hello");
      call.write(Buffer.from("hello"));
      upload.write("hello");
    };
    const echoes = () => Promise.all([once(socket, "message"), once(call, "data"), once(download, "data")]);
    await Promise.all([echoes(), send()]);

    lab.cut("node3");
    const late = echoes();
    send();
    // this makes the proxy notice that the node does not answer
    assert.equal((await ask(address(0), "http://chat.internal/")).status, 503);
    lab.heal("node3");
    await late;
    assert.deepEqual([...ended], []);

    lab.cut("node3");
    try {
      send();
      await nodeState(lab, "node1", "node3", "down");
      await eventually("all have ended", async () =>
        assert.deepEqual([...ended].sort(), ["HTTP", "WebSocket", "gRPC"]),
      );
    } finally {
      lab.heal("node3");
    }
    await nodeState(lab, "node1", "node3", "ready");
  });
});
