import { type Clock, elapsed, type Logger, sleep } from "@creel/shared";
import { describeCheckResponse } from "@creel/shared/checks";
import { type Task, TaskError } from "@creel/shared/gen/cluster/v1/objects.ts";
import { type Answer, type AskRequest, type Check, Outcome } from "@creel/shared/gen/cluster/v1/probation.ts";
import type { ProxyProblem, ProxyRoute } from "@creel/shared/gen/cluster/v1/routes.ts";
import { checksOf, policyOfTask } from "@creel/shared/policy";
import { conditionText, portCondition } from "@creel/shared/port-condition";
import type { EngineClient, ProbeFailure } from "@creel/worker";
import { sendHttpProbe } from "./http-probe.ts";
import { findTask, type LocalTask, unroutableReason } from "./local-tasks.ts";

/** Probe timeouts. While a task is not ready, each timeout doubles the next, as a first page may be slow. */
const PROBE_TIMEOUT_MS = { first: 5_000, longest: 80_000 };
/** Failures are not reported during this time, which a normal start needs. */
const QUIET_MS = 3_000;
/** If only some ports respond, the task counts as ready after this time, so that a broken port does not block the others. */
const OTHER_PORTS_MS = 30_000;
/** A series of probes sends no new request after this time. */
const SERIES_MS = 1_000;
const MAX_SERIES = 50;

interface TaskCheckDependencies {
  engine: EngineClient;
  clock: Clock;
  logger: Logger;
}

/** Probes this node's tasks, both for the readiness of new tasks and on behalf of the leader. */
export class TaskChecks {
  readonly #dependencies: TaskCheckDependencies;
  readonly #routesOf: (serviceId: string) => ProxyRoute[];
  readonly #unready = new Map<string, ProxyProblem>();

  constructor(dependencies: TaskCheckDependencies, routesOf: (serviceId: string) => ProxyRoute[]) {
    this.#dependencies = dependencies;
    this.#routesOf = routesOf;
  }

  /** Why the tasks that are starting cannot be reached. */
  get problems(): ProxyProblem[] {
    return [...this.#unready.values()];
  }

  /** See `waitForResponse` of the worker's `HttpProxy`. */
  async waitForResponse(
    task: Task,
    signal: AbortSignal,
    onFailure: (failure: ProbeFailure) => void,
  ): Promise<boolean> {
    const { clock } = this.#dependencies;
    const { id, serviceId } = task;
    const startedAt = elapsed(clock);
    let local: LocalTask | undefined;
    let timeoutMs = PROBE_TIMEOUT_MS.first;
    try {
      while (!signal.aborted) {
        // the routes may be corrected meanwhile
        const checks = checksOf(policyOfTask(task), this.#routesOf(serviceId));
        if (checks.length === 0) return false;
        local ??= await findTask(id, () => !signal.aborted, this.#dependencies);
        const probes = local ? await probePorts(local, checks, timeoutMs) : [];
        const failed = probes.filter(({ result }) => result?.outcome !== Outcome.OUTCOME_ANSWERED);
        const waited = elapsed(clock) - startedAt;
        const isPartlyReady = failed.length < probes.length && waited >= OTHER_PORTS_MS;
        if (local && (failed.length === 0 || isPartlyReady)) return true;
        if (failed.some(({ result }) => result?.outcome === Outcome.OUTCOME_TIMEOUT))
          timeoutMs = Math.min(2 * timeoutMs, PROBE_TIMEOUT_MS.longest);
        if (local && failed[0] && waited >= QUIET_MS) {
          const failure = await describeFailure(local, failed[0], this.#dependencies);
          const text = failed[0].result ? `task ${id} is not ready: ${failure.text}` : failure.text;
          this.#unready.set(id, { text, serviceId, taskId: id });
          onFailure(failure);
        }
        await sleep(clock, Math.min(Math.max(waited / 10, 10), 500));
      }
      return false;
    } finally {
      this.#unready.delete(id);
    }
  }

  /** Sends a series of probes sequentially, up to the first error. Returns no results if the task is not running or not routable. */
  async probeSeries({ taskId, check, count }: AskRequest): Promise<Answer[]> {
    const { clock } = this.#dependencies;
    const local = await this.#find(taskId);
    if (!local || !check || unroutableReason(local, check.port) !== "") return [];
    const results: Answer[] = [];
    const end = elapsed(clock) + SERIES_MS;
    do {
      const result = await sendHttpProbe(
        local.address,
        { ...check, port: check.port || local.port },
        PROBE_TIMEOUT_MS.first,
      );
      results.push({ ...result, isHealthy: local.isHealthy });
      if (result.status === 0 || result.status === 429 || result.status >= 500) break;
    } while (results.length < Math.min(count, MAX_SERIES) && elapsed(clock) < end);
    return results;
  }

  #find(taskId: string): Promise<LocalTask | undefined> {
    let attempts = 0;
    return findTask(taskId, () => attempts++ < 2, this.#dependencies);
  }
}

/** A check, and its result if the probe could be sent. */
interface ProbeAttempt {
  check: Check;
  result?: Answer;
}

function probePorts(local: LocalTask, checks: Check[], timeoutMs: number): Promise<ProbeAttempt[]> {
  const firstPerPort = checks.filter((check) => check === checks.find(({ port }) => port === check.port));
  return Promise.all(
    firstPerPort.map(async (each) => {
      if (unroutableReason(local, each.port) !== "") return { check: each };
      const check = { ...each, port: each.port || local.port };
      return { check, result: await sendHttpProbe(local.address, check, timeoutMs) };
    }),
  );
}

async function describeFailure(
  local: LocalTask,
  { check, result }: ProbeAttempt,
  { engine }: TaskCheckDependencies,
): Promise<ProbeFailure> {
  const { TASK_ERROR_LISTENS_ELSEWHERE: ELSEWHERE, TASK_ERROR_UNREACHABLE: UNREACHABLE } = TaskError;
  if (!result) return { code: TaskError.TASK_ERROR_UNROUTABLE, text: unroutableReason(local, check.port) };
  // on the host network, the listeners would include those of all other programs
  if (result.outcome !== Outcome.OUTCOME_REFUSED || local.hasHostNetwork)
    return { code: UNREACHABLE, text: `it ${describeCheckResponse(check, result)}` };
  const { port } = check;
  const reading = engine.containers.listeners(
    { id: local.containerId ?? "" },
    { timeoutMs: PROBE_TIMEOUT_MS.first },
  );
  // the container has exited, or its runtime hides its sockets
  const { open, loopback } = await reading.catch(() => ({ open: [], loopback: [] }));
  const task = { listeners: { open, loopback, stopped: [], exposed: local.exposed } };
  return open.length + loopback.length === 0 || portCondition(task, port) === "serving"
    ? { code: UNREACHABLE, text: `it does not accept connections on port ${port} yet` }
    : { code: ELSEWHERE, text: `it ${conditionText({ task, port })}` };
}
