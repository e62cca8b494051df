import assert from "node:assert/strict";
import { setImmediate as turn } from "node:timers/promises";
import { CreelError, createLogger } from "@creel/shared";
import { Baseline } from "@creel/shared/gen/cluster/v1/probation.ts";
import type { ProxyBackends } from "@creel/shared/gen/cluster/v1/routes.ts";
import type {
  ActivityReport,
  ActivityRequest,
  Demand,
  DemandRequest,
} from "@creel/shared/gen/cluster/v1/sleep.ts";
import { write } from "@creel/shared/kind";
import { ROLLOUTS } from "@creel/shared/kinds/rollout";
import { SLEEPS } from "@creel/shared/kinds/sleep";
import type { NodeConnector } from "@creel/shared/tls";
import { FEATURES } from "../../src/all-features.ts";
import { ProxyActivity } from "../../src/diagnostics/proxies/activity.ts";
import { serviceHealth } from "../../src/diagnostics/status/services.ts";
import { RoutingTable } from "../../src/features/network/sites/table.ts";
import { DemandWatch } from "../../src/features/services/sleep/demand-watch.ts";
import { IdleWatch } from "../../src/features/services/sleep/idle-watch.ts";
import { ControllerRunner } from "../../src/orchestration/controllers/runner.ts";
import { FailureTracker } from "../../src/orchestration/loops/isolation.ts";
import { isFinished } from "../../src/state/store/mod.ts";
import { Cluster } from "../stacks/cluster.ts";
import { HandClock } from "../support/hand-clock.ts";

const STEP_MS = 250;

/** The state of one node's proxy, by service id. */
export class FakeProxy {
  isSilent = false;
  /** A stale routing table, to simulate a proxy that misses updates. */
  frozen: Map<string, ProxyBackends | undefined> | undefined;
  asked = 0;
  readonly open = new Map<string, number>();
  readonly usedAt = new Map<string, number>();
  readonly demand: Demand = { sleeps: {} };
  answer: (() => void) | undefined;
}

/** The loops, the controllers of sleep and a proxy on each node, on the virtual clock. */
export class SleepingCluster extends Cluster {
  readonly proxies = { a: new FakeProxy(), b: new FakeProxy(), c: new FakeProxy() };
  /** "db starts", "web has stopped", in their order. */
  readonly log: string[] = [];
  readonly #clock = new HandClock();
  readonly #table = new RoutingTable();
  #runners: ControllerRunner[] = [];
  #term = new AbortController();

  constructor(seed = 1) {
    super(seed);
    this.giveProxies();
    this.#clock.jump(this.now);
    this.onApply = (view, changes) => {
      this.#table.apply(changes, view);
      for (const runner of this.#runners) runner.changed(changes);
      for (const { before, after } of changes.tasks.values()) {
        const name = (after ?? before).group.serviceName.replace("s_", "");
        if (!before) this.log.push(`${name} starts`);
        else if (after && after.runningSince > before.runningSince) this.log.push(`${name} runs`);
        else if (after && after.desiredState > before.desiredState && after.stoppedBy)
          this.log.push(`${name} stops`);
        else if (!after) this.log.push(`${name} is gone`);
      }
    };
    this.elect();
  }

  /** Simulates a leader change, which discards all in-memory state. */
  elect(): void {
    this.#term.abort();
    this.#term = new AbortController();
    const logger = createLogger("silent");
    const open = (_: unknown, __: string, { nodeId }: { nodeId: "a" }) => ({
      calls: this.#callsOf(this.proxies[nodeId]),
      close: () => {},
      [Symbol.dispose]() {},
    });
    const peers = { open } as unknown as NodeConnector;
    const context: ConstructorParameters<typeof ControllerRunner>[1] = {
      view: () => this.view,
      propose: async (actions) => {
        const [refusal] = actions.length > 0 ? this.apply(...actions).refusals : [];
        if (refusal) throw new CreelError(refusal.code, refusal.params);
      },
      signal: this.#term.signal,
      peers,
      clock: this.#clock,
      random: this.random,
      logger,
    };
    const failures = new FailureTracker(logger, () => assert.fail("a controller has failed"));
    this.#runners = [new IdleWatch(new ProxyActivity()), new DemandWatch()].map(
      (controller) => new ControllerRunner({ name: "sleep", controller }, context, failures),
    );
  }

  #callsOf(proxy: FakeProxy) {
    return {
      report: async ({ serviceIds }: ActivityRequest): Promise<ActivityReport> => {
        proxy.asked++;
        if (proxy.isSilent) throw new Error("no connection");
        const services = serviceIds.map((id) => {
          const sleep = (proxy.frozen ? proxy.frozen.get(id) : this.#backends(id))?.sleep ?? 0;
          const inFlight = proxy.open.get(id) ?? 0;
          const idle = inFlight > 0 ? 0 : this.now - (proxy.usedAt.get(id) ?? 0);
          return [
            id,
            { inFlight, idle, sleep, busy: 0, relayed: 0, isDemanded: proxy.demand.sleeps[id] === sleep },
          ];
        });
        return { services: Object.fromEntries(services), isComplete: true };
      },
      awaitDemand: async ({ known }: DemandRequest): Promise<Demand> => {
        if (Object.entries(proxy.demand.sleeps).every(([id, sleep]) => known?.sleeps[id] === sleep))
          await new Promise<void>((resolve) => (proxy.answer = resolve));
        return structuredClone(proxy.demand);
      },
    };
  }

  #backends(id: string): ProxyBackends | undefined {
    const kind = this.#table.entries.get(`backends/${id}`)?.kind;
    return kind?.$case === "backends" ? kind.value : undefined;
  }

  /** Stands in for the probe controller, and passes all running tasks. */
  admitAll(): void {
    for (const probation of this.view.of(ROLLOUTS).list()) {
      const admitted = this.live(probation.id).map(({ id }) => id);
      const baseline = Baseline.fromPartial({});
      this.apply(write([ROLLOUTS.put({ ...probation, admitted, baseline, lookedAt: this.now })]));
    }
  }

  id(key: string): string {
    return this.view.serviceByName(`s_${key}`)?.id ?? assert.fail(`there is no service ${key}`);
  }

  phase(key: string): string {
    return this.view.of(SLEEPS).get(this.id(key))?.phase ?? "awake";
  }

  /** The state of a service in `creel status`, and its problems with their causes. */
  status(key: string): string {
    const service = this.view.service(this.id(key)) ?? assert.fail();
    const { state, problems: detected } = serviceHealth(
      { view: this.view, now: this.now, sources: FEATURES },
      service,
    );
    const problems = detected.filter(({ Severity }) => Severity !== "pending");
    return [state, ...problems.flatMap((each) => [each.Summary, ...each.causes()])].join("\n");
  }

  /** Simulates a request, and returns how the proxy handles it. */
  visit(key: string, proxy: FakeProxy = this.proxies.a): string {
    const id = this.id(key);
    const { tasks = [], sleep, wakeFailure } = this.#backends(id) ?? {};
    proxy.usedAt.set(id, this.now);
    if (tasks.length > 0 || !sleep || wakeFailure)
      return tasks.length > 0 ? "served" : (wakeFailure ?? "no-task");
    proxy.demand.sleeps[id] = sleep;
    proxy.answer?.();
    return "held";
  }

  async pass(ms: number): Promise<void> {
    for (const end = this.now + ms; this.now < end; ) {
      this.run(STEP_MS, STEP_MS);
      this.#clock.advance(this.now - this.#clock.now());
      await turn();
    }
  }

  /** Resolves with the time that it has taken. */
  async until(what: string, isOver: () => boolean, within = 900_000): Promise<number> {
    const since = this.now;
    while (!isOver()) {
      assert.ok(this.now - since < within, what);
      await this.pass(STEP_MS);
    }
    return this.now - since;
  }

  async asleep(...keys: string[]): Promise<number> {
    const sleeps = (key: string): boolean =>
      this.phase(key) === "asleep" && this.tasks(key).every(isFinished);
    return await this.until(`${keys} fall asleep`, () => keys.every(sleeps));
  }
}
