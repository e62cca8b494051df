import assert from "node:assert/strict";
import { setImmediate as turn } from "node:timers/promises";
import { NetworkSpec, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  Answer,
  type CanaryCounts,
  type Check,
  type Content,
  type Visits,
} from "@creel/shared/gen/cluster/v1/probation.ts";
import { hasEnded } from "@creel/shared/kinds/deployment";
import { probes } from "../../src/features/deployment/stacks/probes/controller.ts";
import type { ProbeClient } from "../../src/features/deployment/stacks/probes/nodes.ts";
import type { ControllerContext } from "../../src/orchestration/controllers/controller.ts";
import { servingTasks } from "../../src/state/feature-state/mod.ts";
import { awaitsPorts, isLive, type TaskRecord } from "../../src/state/store/mod.ts";
import { HandClock } from "../support/hand-clock.ts";
import { Cluster, service } from "./cluster.ts";

const STEP_MS = 250;

export type Response = number | ({ status: number } & Partial<Content>);

/** A service with a route. */
export function site(key: string, image: string, { labels, ...more }: Parameters<typeof service>[2] = {}) {
  return service(key, image, {
    labels: { "com.docker.stack.namespace": "s", "creel.http.hosts": "shop.internal", ...labels },
    ...more,
  });
}

/** A cluster whose leader runs the probes against scripted task responses. */
export class ProbedCluster extends Cluster {
  respond: (image: string, check: Check, task: TaskRecord) => Response = () => 200;
  runningTasks: (ids: string[]) => string[] | undefined = (ids) => ids;
  /** Where the tasks of an image listen; undefined if their nodes do not report it. */
  ports: (image: string) => number[] | undefined = () => undefined;
  /** Whether a visitor's POST to `web` succeeds; undefined if there is none. Called four times a second. */
  post: () => boolean | undefined = () => undefined;
  /** What the proxies have counted for the canary of `web`. */
  canaryCounts: CanaryCounts | undefined;
  readonly #visits: Record<string, Visits> = {};
  readonly #clock = new HandClock();
  readonly #nodes: ProbeClient = {
    probe: async (node, taskId, check, count) => {
      const task = this.view.record(taskId);
      if (!task || this.dead.has(node?.id ?? "")) return [];
      const answers: Answer[] = [];
      // as on a node, an error ends the series
      while (answers.length < count && answers.every(({ status }) => status > 0 && status < 500)) {
        const response = this.respond(task.spec.container.image, check, task);
        const { status, ...content } = typeof response === "number" ? { status: response } : response;
        const isHealthy = task.spec.container.healthcheck !== undefined;
        answers.push(
          Answer.fromPartial({ status, isHealthy, content: check.loads && { ms: 10, ...content } }),
        );
      }
      return answers;
    },
    runningTasks: async (_node, ids) => this.runningTasks(ids),
    countCanary: async () => {
      const id = this.view.serviceByName("s_web")?.id ?? "";
      return { services: new Map(this.canaryCounts && [[id, this.canaryCounts]]), silentNodes: [] };
    },
    countVisits: async () => structuredClone(this.#visits),
  };
  readonly #probes = probes(() => this.#nodes);

  /** Begins with these services. */
  constructor(services: Parameters<Cluster["up"]>[0]) {
    super();
    for (const spec of [{ name: "back" }, { name: "ingress", ingress: true }])
      this.request("createNetwork", { spec: NetworkSpec.fromPartial(spec) });
    if (services) this.up(services, { probation: 0 });
    this.giveProxies();
  }

  /** The distinct images of the tasks that get traffic. */
  serving(key = "web"): string {
    const tasks = servingTasks(this.view, this.view.serviceByName(`s_${key}`)!);
    return [...new Set(tasks.map(({ spec }) => spec.container.image))].sort().join(" ");
  }

  async probeUntil(isOver: () => unknown): Promise<void> {
    const context = {
      view: () => this.view,
      propose: async (actions: Parameters<Cluster["apply"]>) => void this.apply(...actions),
      wake() {},
      clock: this.#clock,
      signal: new AbortController().signal,
      logger: { warn: ({ error }: { error: string }) => assert.fail(error) },
    } as unknown as ControllerContext;
    for (const end = this.now + 600_000; !isOver(); await turn()) {
      assert.ok(this.now < end, "it is over in time");
      this.#reportListeners();
      this.run(STEP_MS);
      this.#visit();
      this.#clock.advance(this.now - this.#clock.now());
      await this.#probes.run(context);
    }
  }

  #reportListeners(): void {
    for (const task of this.view.services().flatMap(({ id }) => this.view.recordsOfService(id))) {
      const open = this.ports(task.spec.container.image);
      if (!open || !isLive(task) || task.containerId === "" || open.join() === task.listeners?.open.join())
        continue;
      const listeners = { open, loopback: [], stopped: [], exposed: [] };
      const running = awaitsPorts(task) && {
        state: TaskState.TASK_STATE_RUNNING,
        err: "",
        errCode: undefined,
      };
      const status = { ...task.toTask().status!, ...running, timestamp: task.statusAt + 1, listeners };
      this.storeStatuses(task.nodeId, [{ taskId: task.id, status }]);
    }
  }

  #visit(): void {
    const web = this.view.serviceByName("s_web");
    const [task] = web ? servingTasks(this.view, web) : [];
    if (!task) return;
    const succeeds = this.post();
    const requests = (this.#visits[task.id]?.requests ?? 0) + Number(succeeds !== undefined);
    const errors = (this.#visits[task.id]?.errors ?? 0) + Number(succeeds === false);
    this.#visits[task.id] = { requests, errors, writes: requests, writeErrors: errors };
  }

  probeFor(ms: number): Promise<void> {
    const end = this.now + ms;
    return this.probeUntil(() => this.now >= end);
  }

  async beginProbation(...request: Parameters<Cluster["start"]>): Promise<void> {
    this.start(...request);
    await this.probeUntil(() => this.last.probationUntil > 0);
  }

  /** Waits for the end of the deployment, and of its rollback. */
  async finish() {
    await this.probeUntil(() => hasEnded(this.last));
    await this.probeFor(10_000);
    return this.last;
  }

  deploy(...request: Parameters<Cluster["start"]>) {
    this.start(...request);
    return this.finish();
  }
}
