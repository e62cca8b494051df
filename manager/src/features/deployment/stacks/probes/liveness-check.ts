import type { Millis } from "@creel/shared";
import type { CheckFailure } from "@creel/shared/gen/cluster/v1/probation.ts";
import { nodeName } from "../../../../diagnostics/causes/format.ts";
import { GRACE_PERIODS, heartbeatPeriodOf } from "../../../../dispatcher/liveness.ts";
import { canProbeTasks, isReady, type TaskRecord } from "../../../../state/store/mod.ts";
import type { ProbeContext } from "./probe.ts";

const TIMEOUT_MS = 60_000;

/**
 * Confirms with the nodes, at the end of a probation, that the new tasks are still running. The absence of an exit report
 * proves nothing: the node may have just failed, or its engine may hang.
 */
export class LivenessCheck {
  readonly #context: ProbeContext;
  readonly #startedAt: Millis;
  readonly #confirmed = new Set<string>();
  readonly #reachedNodes = new Set<string>();

  constructor(context: ProbeContext) {
    this.#context = context;
    this.#startedAt = context.clock.now();
  }

  /** Queries the unconfirmed tasks. "open" means that the caller should retry. */
  async poll(tasks: TaskRecord[]): Promise<"complete" | "open" | CheckFailure> {
    const isMissing = ({ id }: TaskRecord) => !this.#confirmed.has(id);
    const byNode = Map.groupBy(tasks.filter(isMissing), ({ nodeId }) => nodeId);
    const isLate = this.#hasLasted(Math.max(TIMEOUT_MS, this.#nodeDownAfter));
    await Promise.all([...byNode].map(([nodeId, here]) => this.#queryNode(nodeId, here)));
    const missing = tasks.find(isMissing);
    if (!missing) return "complete";
    if (!isLate) return "open";
    const name = nodeName(this.#context.view(), missing.nodeId);
    return { taskId: missing.id, text: `may not be running: ${name} or its engine is not responding` };
  }

  async #queryNode(nodeId: string, tasks: TaskRecord[]): Promise<void> {
    const node = () => this.#context.view().node(nodeId);
    const ids = tasks.map(({ id }) => id);
    const running = canProbeTasks(node()) ? await this.#context.nodes.runningTasks(node(), ids) : ids;
    if (running) this.#reachedNodes.add(nodeId);
    // a node that the leader cannot call, as behind a firewall, is trusted if its heartbeats go on
    const isTrusted =
      !this.#reachedNodes.has(nodeId) && isReady(node()) && this.#hasLasted(this.#nodeDownAfter);
    for (const id of running ?? (isTrusted ? ids : [])) this.#confirmed.add(id);
  }

  get #nodeDownAfter(): Millis {
    return (GRACE_PERIODS + 1) * heartbeatPeriodOf(this.#context.view());
  }

  #hasLasted(ms: Millis): boolean {
    return this.#context.clock.now() >= this.#startedAt + ms;
  }
}
