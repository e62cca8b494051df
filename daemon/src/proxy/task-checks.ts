import { type Clock, elapsed, type Logger, sleep } from "@creel/shared";
import { answerText } from "@creel/shared/checks";
import { type Task, TaskError } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  type Answer,
  type AskRequest,
  type Check,
  Outcome,
  type ReachRequest,
} from "@creel/shared/gen/cluster/v1/probation.ts";
import type { ProxyProblem, ProxyRoute } from "@creel/shared/gen/cluster/v1/routes.ts";
import { checksOf, policyOfTask } from "@creel/shared/policy";
import { conditionText, portCondition } from "@creel/shared/port-condition";
import type { EngineClient, ProbeFailure } from "@creel/worker";
import { ask } from "./ask.ts";
import { findTask, type LocalTask, obstacleOf } from "./local-tasks.ts";

/** For an answer. While a task is not ready it doubles, as a first page may take long. */
const ANSWER_MS = { first: 5_000, only: 10_000, longest: 80_000 };
/** A usual start takes no longer, so nothing is said before. */
const QUIET_MS = 3_000;
/** If some of a task's ports answer, the others are waited for so long: they must not keep visitors from those that work. */
const OTHER_PORTS_MS = 30_000;
/** A series of requests begins no further one after this time. */
const SERIES_MS = 1_000;
const MAX_SERIES = 50;

interface Tools {
  engine: EngineClient;
  clock: Clock;
  logger: Logger;
}

/** Asks this node's tasks: whether a new one is ready, and on behalf of the leader. */
export class TaskChecks {
  readonly #tools: Tools;
  readonly #routesOf: (serviceId: string) => ProxyRoute[];
  readonly #unready = new Map<string, ProxyProblem>();

  constructor(tools: Tools, routesOf: (serviceId: string) => ProxyRoute[]) {
    this.#tools = tools;
    this.#routesOf = routesOf;
  }

  /** Why the tasks that are starting cannot be reached. */
  get problems(): ProxyProblem[] {
    return [...this.#unready.values()];
  }

  /** See `awaitAnswer` of the worker's `HttpProxy`. */
  async awaitAnswer(
    task: Task,
    signal: AbortSignal,
    tell: (failure: ProbeFailure) => void,
  ): Promise<boolean> {
    const { clock } = this.#tools;
    const { id, serviceId } = task;
    const startedAt = elapsed(clock);
    let local: LocalTask | undefined;
    let timeoutMs = ANSWER_MS.first;
    try {
      while (!signal.aborted) {
        // the routes may be corrected meanwhile
        const checks = checksOf(policyOfTask(task), this.#routesOf(serviceId));
        if (checks.length === 0) return false;
        local ??= await findTask(id, () => !signal.aborted, this.#tools);
        const tries = local ? await tryPorts(local, checks, timeoutMs) : [];
        const failed = tries.filter(({ answer }) => answer?.outcome !== Outcome.OUTCOME_ANSWERED);
        const waited = elapsed(clock) - startedAt;
        if (local && (failed.length === 0 || (failed.length < tries.length && waited >= OTHER_PORTS_MS)))
          return true;
        if (failed.some(({ answer }) => answer?.outcome === Outcome.OUTCOME_TIMEOUT))
          timeoutMs = Math.min(2 * timeoutMs, ANSWER_MS.longest);
        if (local && failed[0] && waited >= QUIET_MS) {
          const failure = await explain(local, failed[0], this.#tools);
          const text = failed[0].answer ? `task ${id} is not ready: ${failure.text}` : failure.text;
          this.#unready.set(id, { text, serviceId, taskId: id });
          tell(failure);
        }
        await sleep(clock, Math.min(Math.max(waited / 10, 10), 500));
      }
      return false;
    } finally {
      this.#unready.delete(id);
    }
  }

  /** Why a running task cannot be reached by one of the checks; empty if it can, or has ended. */
  async reach({ taskId, checks }: ReachRequest): Promise<string> {
    const local = await this.#find(taskId);
    if (!local) return "";
    const tries = await tryPorts(local, checks, ANSWER_MS.only);
    const failed = tries.find(({ answer }) => answer?.outcome !== Outcome.OUTCOME_ANSWERED);
    return failed ? (await explain(local, failed, this.#tools)).text : "";
  }

  /** A series of requests, one after the other. None if the task cannot be asked. */
  async ask({ taskId, check, count, stopsAtError }: AskRequest): Promise<Answer[]> {
    const { clock } = this.#tools;
    const local = await this.#find(taskId);
    if (!local || !check || obstacleOf(local, check.port) !== "") return [];
    const answers: Answer[] = [];
    const end = elapsed(clock) + SERIES_MS;
    do {
      const answer = await ask(local.address, { ...check, port: check.port || local.port }, ANSWER_MS.first);
      answers.push({ ...answer, isHealthy: local.isHealthy });
      if (stopsAtError && (answer.status === 0 || answer.status === 429 || answer.status >= 500)) break;
    } while (answers.length < Math.min(count, MAX_SERIES) && elapsed(clock) < end);
    return answers;
  }

  #find(taskId: string): Promise<LocalTask | undefined> {
    let attempts = 0;
    return findTask(taskId, () => attempts++ < 2, this.#tools);
  }
}

/** A check, and its answer if it could be sent. */
interface Try {
  check: Check;
  answer?: Answer;
}

function tryPorts(local: LocalTask, checks: Check[], timeoutMs: number): Promise<Try[]> {
  const ofEachPort = checks.filter((check) => check === checks.find(({ port }) => port === check.port));
  return Promise.all(
    ofEachPort.map(async (each) => {
      if (obstacleOf(local, each.port) !== "") return { check: each };
      const check = { ...each, port: each.port || local.port };
      return { check, answer: await ask(local.address, check, timeoutMs) };
    }),
  );
}

async function explain(local: LocalTask, { check, answer }: Try, { engine }: Tools): Promise<ProbeFailure> {
  const { TASK_ERROR_LISTENS_ELSEWHERE: ELSEWHERE, TASK_ERROR_UNREACHABLE: UNREACHABLE } = TaskError;
  if (!answer) return { code: TaskError.TASK_ERROR_UNROUTABLE, text: obstacleOf(local, check.port) };
  // in the node's network, the listeners are those of all programs
  if (answer.outcome !== Outcome.OUTCOME_REFUSED || local.hasHostNetwork)
    return { code: UNREACHABLE, text: `it ${answerText(check, answer)}` };
  const { port } = check;
  const reading = engine.containers.listeners(
    { id: local.containerId ?? "" },
    { timeoutMs: ANSWER_MS.first },
  );
  // the container has ended, or its runtime hides its sockets
  const { open, loopback } = await reading.catch(() => ({ open: [], loopback: [] }));
  const task = { listeners: { open, loopback, stopped: [], exposed: local.exposed } };
  return open.length + loopback.length === 0 || portCondition(task, port) === "serving"
    ? { code: UNREACHABLE, text: `it does not accept connections on port ${port} yet` }
    : { code: ELSEWHERE, text: `it ${conditionText({ task, port })}` };
}
