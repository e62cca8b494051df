import assert from "node:assert/strict";
import type { ControlRequest } from "@creel/shared/gen/cluster/v1/control.ts";
import { ServiceSpec, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Deploy } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { Operation, Phase } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { write } from "@creel/shared/kind";
import { OPERATIONS } from "@creel/shared/kinds/backups";
import { deploymentsOf, hasEnded } from "@creel/shared/kinds/deployment";
import type { NodeConnector } from "@creel/shared/tls";
import { FEATURES } from "../../src/all-features.ts";
import type { RequestContext } from "../../src/control/proposal.ts";
import { whyService } from "../../src/diagnostics/why/service.ts";
import { FailureWatch } from "../../src/features/network/sites/failure-watch.ts";
import { whyRoute } from "../../src/features/network/sites/why.ts";
import { Decider } from "../../src/features/operations/alerts/decide.ts";
import type { ControllerContext } from "../../src/orchestration/controllers/controller.ts";
import { Cluster } from "../status/support.ts";
import { proposalFor } from "../support/requests.ts";
import { aTaskSpec } from "../support/specs.ts";

const ROUTE = "shop.internal/";
const WAY_BACK =
  /^deployment 2 of shop \(by ann\) came just before it; to roll back: creel stack rollback shop 1$/;

/** The stack `shop` in its second version, and the proxy of the node `w`. */
class Site extends Cluster {
  answers = [0, 0, 0, 0, 0];
  abandoned = 0;
  counters = { Latencies: [0], Assets: 0, Waiting: 0 };
  unreachable: string[] = [];
  ejected: string[] = [];
  watch = new FailureWatch();

  constructor() {
    super();
    this.deploy("web:1");
    this.deploy("web:2");
  }

  get web() {
    return this.view.serviceByName("shop_web")!;
  }

  setProxies(hasProxy: boolean): void {
    for (const { id, status, description } of this.view.nodes())
      this.setNode(id, status, {
        ...description!,
        port: 2377,
        proxyKey: hasProxy ? id : "",
      });
  }

  deploy(image: string, replicas = 2, mounts: object[] = []): void {
    // nothing here responds to probation probes, and nodes without a proxy get none
    this.setProxies(false);
    const labels = {
      "com.docker.stack.namespace": "shop",
      "creel.http.hosts": "shop.internal",
      "creel.http.port": "80",
    };
    const spec = ServiceSpec.fromPartial({
      name: "shop_web",
      labels,
      task: { container: { image, mounts } },
      mode: { $case: "replicated", value: { replicas } },
    });
    const value = Deploy.fromPartial({
      stack: "shop",
      author: "ann",
      timeout: 0,
      content: { services: [{ spec }] },
    });
    const request: ControlRequest = { kind: { $case: "deploy", value } };
    const context = {
      view: this.view,
      clock: { now: () => this.now },
      random: this.random,
    } as RequestContext;
    this.apply(...proposalFor(request, context).actions);
    for (let i = 0; i < 100 && !deploymentsOf(this.view, "shop").every(hasEnded); i++) this.run(1_000);
    assert.equal(deploymentsOf(this.view, "shop").at(-1)!.state, "completed");
    this.setProxies(true);
  }

  get #peers(): NodeConnector {
    const report = async (nodeId: string) => ({
      metrics: JSON.stringify(
        nodeId === "w"
          ? [{ Route: ROUTE, Responses: this.answers, Abandoned: this.abandoned, ...this.counters }]
          : [],
      ),
      ejectedTasks: nodeId === "w" ? this.ejected : [],
      problems: this.unreachable.map((taskId) => ({ taskId, text: "nothing listens on port 80" })),
    });
    const open = (_: unknown, __: string, { nodeId }: { nodeId: string }) => ({
      calls: { report: () => report(nodeId) },
      close: () => {},
      [Symbol.dispose]() {},
    });
    return { open } as unknown as NodeConnector;
  }

  /** Simulates the given numbers of successful and failed responses every ten seconds. */
  async visit(seconds: number, good: number, errors: number): Promise<void> {
    const context = {
      view: () => this.view,
      propose: async (actions) => void this.apply(...actions),
      signal: new AbortController().signal,
      peers: this.#peers,
      clock: { now: () => this.now },
    } as ControllerContext;
    for (let passed = 0; passed < seconds; passed += 10) {
      this.answers = [0, this.answers[1]! + good, 0, 0, this.answers[4]! + errors];
      this.run(10_000);
      await this.watch.run(context);
    }
  }

  why(): string[] {
    const results = {
      name: "",
      problems: [],
      whyService: () => whyService({ view: this.view, now: this.now, sources: FEATURES }, this.web),
    };
    return whyRoute(this.view, "shop.internal", results, this.now).causes.map(({ text }) => text);
  }

  /** The lines of the alerts that begin. */
  alerts(): string[][] {
    const [decider, { problems }] = [new Decider(), this.health()];
    decider.decide(this.view, problems, this.now);
    return decider
      .decide(this.view, problems, this.now + 30_000)
      .begun.map(({ summary, causes }) => [summary, ...causes]);
  }
}

describe("a site that fails", () => {
  const ERRORS = "critical site-failing: shop.internal returns errors for most requests";

  it("is a problem if it hangs, so that its visitors give up", async () => {
    const site = new Site();
    for (; site.abandoned < 30; site.abandoned += 3) await site.visit(10, 0, 0);
    assert.match(site.alerts().join(), /shop.internal returns errors for most requests.*no response/);
  });

  for (const [title, files, errors, waiting, slow, problems] of [
    ["is a problem if its API fails while its static files load", 30, 4, 0, 0, [ERRORS]],
    ["is a problem if its API hangs while visitors wait", 10, 0, 3, 0, [ERRORS]],
    ["is none if it serves mostly files, and one path fails", 300, 4, 0, 0, []],
    ["is none for long polling", 0, 0, 20, 1, []],
  ] as const)
    it(title, async () => {
      const site = new Site();
      for (let i = 1; i <= 9; i++) {
        site.counters = { Latencies: [slow * i], Assets: files * i, Waiting: waiting };
        await site.visit(10, files + 1, errors);
      }
      assert.deepEqual(site.problems(), problems);
    });

  it("is a problem while another program has its port on every node", () => {
    const site = new Site();
    const listen = (program: (id: string) => string) => {
      for (const { id, status, description } of site.view.nodes()) {
        const listeners = [{ port: 443, protocol: "tcp", address: "", program: program(id) }];
        site.setNode(id, status, { ...description!, listeners });
      }
    };
    listen(() => "nginx");
    const [[summary, cause = ""]] = site.alerts() as [string[]];
    assert.equal(summary, "the route shop.internal/ of shop_web is not served as configured");
    assert.match(cause, /port 443, because another program is using it on every node \(nginx on host-/);
    listen((id) => (id === "w" ? "creel-proxy" : "nginx"));
    assert.deepEqual(site.problems(), []);
  });

  it("is a problem with rollback advice after a minute of mostly errors, even under a new leader", async () => {
    const site = new Site();
    await site.visit(10, 1_000, 0);
    await site.visit(60, 2, 8);
    assert.deepEqual(site.problems(), []);
    await site.visit(10, 2, 8);
    assert.deepEqual(site.problems(), [ERRORS]);
    assert.equal(site.status().Services.Well, 0);
    const [[, count, advice]] = site.alerts() as [string[]];
    assert.equal(count, "56 of 70 requests got a server error or no response");
    assert.match(advice!, WAY_BACK);
    assert.ok(
      site.why().some((text) => WAY_BACK.test(text)),
      site.why().join("\n"),
    );
    site.watch = new FailureWatch();
    await site.visit(30, 2, 8);
    await site.visit(120, 0, 0);
    assert.deepEqual(site.problems(), [ERRORS], "silence is no recovery");
    await site.visit(20, 10, 0);
    assert.deepEqual(site.problems(), []);
  });

  it("is resolved when the failing version is replaced", async () => {
    const site = new Site();
    await site.visit(90, 0, 10);
    assert.deepEqual(site.problems(), [ERRORS]);
    site.deploy("web:3");
    assert.deepEqual(site.problems(), []);
    await site.visit(30, 0, 0);
    assert.deepEqual(site.problems(), []);
  });

  it("is not reported for a burst or minority of errors, a restarted proxy, or a service without replicas", async () => {
    const site = new Site();
    await site.visit(40, 0, 500);
    await site.visit(120, 0, 0);
    await site.visit(120, 6, 4);
    site.answers = [0, 0, 0, 0, 0];
    await site.visit(90, 6, 4);
    assert.deepEqual(site.problems(), []);
    site.deploy("web:2", 0);
    await site.visit(120, 0, 10);
    assert.deepEqual(site.problems(), []);
  });

  it("is found with one visitor a minute", async () => {
    const site = new Site();
    for (let minute = 0; minute < 6; minute++) {
      await site.visit(50, 0, 0);
      await site.visit(10, 0, 1);
    }
    assert.deepEqual(site.problems(), [ERRORS]);
  });

  it("is down without any visitor when none of its running tasks can be reached", async () => {
    const site = new Site();
    const ids = site.live(site.web.id).map(({ id }) => id);
    site.unreachable = ids.slice(1);
    await site.visit(30, 0, 0);
    assert.deepEqual(site.problems(), []);
    site.unreachable = ids;
    await site.visit(20, 0, 0);
    assert.deepEqual(site.problems(), [
      "critical site-failing: shop.internal is down: no task of shop_web can be reached",
    ]);
    assert.match(site.alerts()[0]![1]!, /^shop_web\.\d: nothing listens on port 80$/);
    site.unreachable = [];
    await site.visit(10, 0, 0);
    assert.deepEqual(site.problems(), []);
  });

  it("is down in a stop-first update only once the proxy has given up holding requests", () => {
    const site = new Site();
    site.deploy("web:2", 1);
    const { id, spec } = site.web;
    const old = site.live(id)[0]!.id;
    const isDown = () => site.problems().join().includes("shop.internal is down");
    site.lingering.add(old);
    site.service(id, { ...spec, update: undefined, task: aTaskSpec() });
    site.run(10_000);
    assert.deepEqual([site.live(id), isDown()], [[], false]);
    site.lingering.clear();
    for (const task of site.view.recordsOfService(id)) site.stalled.add(task.id);
    site.run(10_000);
    assert.ok(!isDown());
    site.run(20_000);
    assert.ok(isDown());
  });

  it("shares one alert, with rollback advice, with its service when the tasks fail", () => {
    const site = new Site();
    site.broken.set("web:2", TaskState.TASK_STATE_STARTING);
    for (const { id } of site.live(site.web.id)) site.fail(id);
    site.run(40_000);
    assert.match(
      site.problems().join(),
      /site-failing: shop\.internal is down: no task of shop_web is ready/,
    );
    const [lines, ...more] = site.alerts() as [string[]];
    assert.deepEqual(more, []);
    assert.match(lines.at(-2)!, WAY_BACK);
    assert.match(lines.at(-1)!, /^affected: shop\.internal is down/);
  });
});

describe("a site whose volume is restored", () => {
  /** Its only task has been told to stop, and still runs. */
  function restoring() {
    const site = new Site();
    site.deploy("web:2", 1);
    site.deploy("web:2", 1, [{ type: "volume", source: "data", target: "/data" }]);
    site.run(10_000);
    const { id, nodeId } = site.live(site.web.id)[0]!;
    const restore = Operation.fromPartial({
      id: "1",
      kind: "restore",
      volumes: [{ name: "data" }],
      fromNodeId: nodeId,
      toNodeId: nodeId,
      stoppedAt: site.now,
    });
    const enter = (phase: Phase) => {
      site.apply(write([OPERATIONS.put({ ...restore, phase, phaseSince: site.now })]));
      site.run(3_000);
    };
    site.lingering.add(id);
    enter(Phase.PHASE_STOPPING);
    assert.deepEqual(site.live(site.web.id), []);
    return { site, enter };
  }

  it("is no problem, and no reason to roll back, while its task stops and is stopped", () => {
    const { site } = restoring();
    for (const ms of [0, 10_000, 180_000]) {
      site.run(ms);
      assert.deepEqual(site.problems(), [
        "pending replicas-missing: shop_web: 0 of 1 task running while volume data is being restored on host-w",
      ]);
      assert.doesNotMatch(site.why().join("\n"), /roll back/);
      assert.match(site.why().join("\n"), /volume data is being restored/);
      site.lingering.clear();
    }
  });

  for (const [when, seconds, cause] of [
    ["right afterwards on the restore", 0, /^a restore of data came just before it$/],
    ["much later not on the restore", 600, /^deployment 4 of shop/],
  ] as const)
    it(`blames errors that begin ${when}`, async () => {
      const { site, enter } = restoring();
      site.lingering.clear();
      enter(Phase.PHASE_SUCCEEDED);
      await site.visit(seconds, 10, 0);
      await site.visit(100, 0, 10);
      assert.match(site.alerts()[0]!.at(-1)!, cause);
    });
});

describe("an ejected replica", () => {
  it("is named in the status for as long as a proxy reports it", async () => {
    const site = new Site();
    const summaries = () => site.health().problems.map(({ Kind, Summary }) => `${Kind}: ${Summary}`);
    const tasks = site.view.recordsOfService(site.web.id).filter(({ slot }) => slot === 2);
    site.ejected = [...tasks.map(({ id }) => id), "a-task-that-is-gone"];
    await site.visit(20, 100, 1);
    assert.match(
      summaries().join(),
      /^replica-ejected: shop_web\.2 on \S+ fails requests, and is out of rotation$/,
    );
    assert.equal(site.health().services[0]?.state, "degraded");
    site.ejected = [];
    await site.visit(10, 100, 0);
    assert.deepEqual(summaries(), []);
  });
});
