import { append, type Millis } from "@creel/shared";
import type { Rollout } from "@creel/shared/gen/cluster/v1/probation.ts";
import { type CheckFailure, Outcome } from "@creel/shared/gen/cluster/v1/probation.ts";
import { DEPLOYMENTS } from "@creel/shared/kinds/deployment";
import { ROLLOUTS } from "@creel/shared/kinds/rollout";
import { policyOf } from "@creel/shared/policy";
import { readyTasks, rolloutOf } from "../../../../state/feature-state/mod.ts";
import { acceptsTraffic, type StoreView, type TaskRecord } from "../../../../state/store/mod.ts";
import { lastNodeOutage } from "../unrelated-failures.ts";
import { baselineTasks, takeBaseline } from "./baseline.ts";
import { CanaryProbe } from "./canary-probe.ts";
import { LivenessCheck } from "./liveness-check.ts";
import { INTERVAL_MS } from "./page.ts";
import { type ProbeContext, report } from "./probe.ts";
import { NO_VISITS, sum } from "./statistics.ts";
import { type RolloutState, TaskCheck, type TaskCheckResult } from "./task-check.ts";
import { type CheckStage, compareVisits, compareWithBefore, visitsOf } from "./visits.ts";

const MAX_CONCURRENT_TASKS = 8;

/** Undefined unless the service has a rollout that needs probes. */
export function probedRollout(view: StoreView, serviceId: string): RolloutState | undefined {
  const service = view.service(serviceId);
  const rollout = service && rolloutOf(view, service);
  const deployment = rollout && view.of(DEPLOYMENTS).get(rollout.deployment);
  if (!service || !rollout || !deployment) return undefined;
  if (rollout.passed || rollout.fault || rollout.plan.abort) return undefined;
  const plan = { ...rollout.plan, cleared: [...rollout.plan.cleared, ...rollout.admitted] };
  return { view, service, rollout, deployment, ...readyTasks(view, service, plan) };
}

/** Compares a service's new tasks with its old ones, using both probe requests and live traffic. */
export class TaskProbe {
  readonly #context: ProbeContext;
  /** By task id. */
  readonly #checks = new Map<string, TaskCheck[]>();
  /** Keyed by `probationUntil`, which moves when a task is replaced. */
  readonly #livenessChecks = new Map<Millis, LivenessCheck>();
  readonly #canary: CanaryProbe;
  #checkAt = 0;
  #turn = 0;

  constructor(context: ProbeContext) {
    this.#context = context;
    this.#canary = new CanaryProbe(context);
  }

  /** Checks each task until it passes, then one a second, and all again when the probation is over. */
  async checkTasks(state: RolloutState): Promise<void> {
    const { view, service, rollout, deployment, fresh, withheld } = state;
    const context = this.#context;
    if (baselineTasks(view, rollout).length > 0)
      return await this.#report(state, { baseline: await takeBaseline(context, state) });
    const [now, until] = [context.clock.now(), deployment.probationUntil];
    const isLast = until > 0 && now >= until && rollout.lookedAt < until && (await this.#stillRun(state));
    // Visitors judge a canary. Over days, probes would fail a version that is only as flaky as the old one.
    const tasks = rollout.phase === "canary" ? withheld : [...withheld, ...fresh];
    const checksOf = (task: TaskRecord): TaskCheck[] =>
      this.#checks.getOrInsertComputed(task.id, () =>
        policyOf(service.spec).checks.map((check) => new TaskCheck(context, task, check)),
      );
    const hasPassed = (task: TaskRecord): boolean => checksOf(task).every((check) => check.hasPassed);
    const passed = tasks.filter(hasPassed);
    const inTurn = passed[this.#turn % passed.length];
    const sampled = inTurn && now >= this.#checkAt ? [inTurn] : [];
    const repeated = isLast ? passed : sampled;
    const due = [...tasks.filter((task) => !hasPassed(task)), ...repeated].slice(0, MAX_CONCURRENT_TASKS);
    if (due.length > 0) [this.#checkAt, this.#turn] = [now + INTERVAL_MS, this.#turn + 1];
    await Promise.all(
      due.map(async (task) => {
        for (const check of checksOf(task)) await check.run(state, isLast);
      }),
    );

    // Skip tasks that have stopped meanwhile: their exit is the failure to report.
    const running = tasks.flatMap(({ id }) => context.view().record(id) ?? []).filter(acceptsTraffic);
    const checks = running.flatMap(checksOf);
    const first = (kind: TaskCheckResult["kind"]): CheckFailure | undefined => {
      const check = checks.find(({ result }) => result.kind === kind);
      return check && { taskId: check.task.id, text: check.result.text ?? "" };
    };
    const admitted = running.filter(hasPassed).map(({ id }) => id);
    const silent = checks.flatMap(({ result, task }) => (result.kind === "unchecked" ? task.nodeId : []));
    const ending = isLast && admitted.length === tasks.length && (await this.checkVisitors(state, "last"));
    if (ending && due[0])
      for (const check of checksOf(due[0])) append(ending.warnings, await check.warnings(state));
    await this.#report(state, {
      admitted: rollout.plan.needsClearance ? [...new Set([...rollout.admitted, ...admitted])] : [],
      waiting: first("starting"),
      fault: first("worse"),
      releasesOld: rollout.releasesOld || first("better") !== undefined,
      wasAsked: rollout.wasAsked || checks.some(({ page }) => page?.status),
      ...(admitted.length > 0 && admitted.length === tasks.length && { hasPassedOnce: true }),
      silentNodes: [...new Set([...rollout.silentNodes, ...silent])],
      ...(ending && { lookedAt: now, ...ending, shared: first("shared") }),
    });
  }

  async #stillRun(state: RolloutState): Promise<boolean> {
    const result = await this.#livenessChecks
      .getOrInsertComputed(state.deployment.probationUntil, () => new LivenessCheck(this.#context))
      .poll(state.fresh);
    if (typeof result === "object") await this.#report(state, { fault: result });
    return result === "complete";
  }

  /** Compares the two versions' error rates in live traffic on the service's own routes. */
  async checkVisitors(state: RolloutState, stage: CheckStage): Promise<Pick<Rollout, "visits" | "warnings">> {
    const { view, service, rollout, deployment, old, fresh } = state;
    const routes = policyOf(service.spec).checks.filter(({ isRoute }) => isRoute);
    const results = rollout.plan.canary && (await this.#canary.check(state));
    if (results) await this.#report(state, results);
    if (results || fresh.length === 0 || routes.length === 0) return { visits: 0, warnings: [] };
    const counts = await visitsOf(view, this.#context.nodes, [...old, ...fresh]);
    const [freshVisits = [], oldVisits = []] = [fresh, old].map((tasks) =>
      tasks.flatMap(({ id }) => counts.get(id) ?? []),
    );
    const { answers = {}, visits: before = NO_VISITS } = rollout.baseline ?? {};
    const wasBroken = routes
      .flatMap(({ name }) => answers[name]?.answers ?? [])
      .some(({ outcome, status }) => outcome !== Outcome.OUTCOME_ANSWERED || status >= 500);
    // Without an old task as a control, the version's errors cannot be distinguished from unrelated ones.
    const isExcused = wasBroken || lastNodeOutage(view, deployment) !== undefined;
    let errors: ReturnType<typeof compareVisits>;
    if (old.length > 0) errors = compareVisits(freshVisits, oldVisits, stage);
    else if (!isExcused) errors = compareWithBefore(freshVisits, before, stage);
    const [worst] = fresh.toSorted(
      (a, b) => (counts.get(b.id)?.errors ?? 0) - (counts.get(a.id)?.errors ?? 0),
    );
    if (worst && errors?.isCertain)
      await this.#report(state, { fault: { taskId: worst.id, text: errors.text } });
    const removed = oldVisits.find(({ removedPage }) => removedPage)?.removedPage;
    const texts = [
      errors?.text,
      removed && `now returns 404 for ${removed}, which visitors request and the old version served`,
    ];
    return {
      visits: freshVisits.reduce(sum, NO_VISITS).requests,
      warnings: texts.flatMap((text) => (text ? `WARNING: service ${service.spec.name} ${text}` : [])),
    };
  }

  async #report({ rollout }: RolloutState, { fault, ...results }: Partial<Rollout>): Promise<void> {
    if (probedRollout(this.#context.view(), rollout.id))
      await report(this.#context, ROLLOUTS, rollout, { ...results, ...(fault && { fault }) });
  }
}
