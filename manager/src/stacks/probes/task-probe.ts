import { append, type Millis, sleep } from "@creel/shared";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Check, Objection } from "@creel/shared/gen/cluster/v1/probation.ts";
import type { Deployment } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { DEPLOYMENTS } from "@creel/shared/kinds/deployment";
import { ROLLOUTS, type Rollout } from "@creel/shared/kinds/rollout";
import { policyOf } from "@creel/shared/policy";
import {
  acceptsTraffic,
  type ReadyTasks,
  readyTasks,
  rolloutOf,
  type StoreView,
  type TaskRecord,
} from "../../store/mod.ts";
import { isRecovering, lastNodeOutage, wasUnproven } from "../unrelated-failures.ts";
import { baselineTasks, takeBaseline } from "./baseline.ts";
import { compare, compareWithUnproven, type Result, SERIES, type Trial } from "./comparison.ts";
import { isError, NO_VISITS, sum } from "./judgement.ts";
import type { Nodes } from "./nodes.ts";
import { type PageTrial, tryPage, warningsOf } from "./page-trial.ts";
import { portChange } from "./ports.ts";
import { type Probe, type ProbeContext, report } from "./probe.ts";
import { RollCall } from "./roll-call.ts";
import { checkFor, siteOf } from "./site-map.ts";
import { compareVisits, compareWithBefore, type Look, visitsOf } from "./visits.ts";

/** How often the visitors' requests are counted, and how often Creel sends its own. */
const COUNT_MS = 250;
const ASK_MS = 1_000;
/** So many new tasks are asked at a time. */
const AT_ONCE = 8;
/** For so long after its start, a task may say that it is not available yet. */
const YOUNG_MS = 60_000;
/** Without an old task beside it, errors may be those of a database that starts. They count if they last so long. */
const LASTING_MS = 10_000;
/** The same if nothing else starts, and the task has done nothing but fail since it has replaced a good one. */
const FROM_THE_START_MS = 1_000;
/** A task whose node does not answer for so long gets its traffic without a comparison. */
const UNASKED_MS = 3_000;

/** A rollout at one moment. */
interface RolloutState extends ReadyTasks {
  view: StoreView;
  service: Service;
  rollout: Rollout;
  deployment: Deployment;
}

/** Undefined unless the service has a rollout that needs probes. */
export function probedRollout(view: StoreView, serviceId: string): RolloutState | undefined {
  const service = view.service(serviceId);
  const rollout = service && rolloutOf(view, service);
  const deployment = rollout && view.of(DEPLOYMENTS).get(rollout.deployment);
  if (!service || !rollout || !deployment || rollout.passed || rollout.fault || rollout.plan.abort)
    return undefined;
  const plan = { ...rollout.plan, cleared: [...rollout.plan.cleared, ...rollout.admitted] };
  return { view, service, rollout, deployment, ...readyTasks(view, service, plan) };
}

/** Compares the new tasks of one service with the old ones, by its own requests and by those of visitors. */
export class TaskProbe implements Probe {
  readonly #id: string;
  readonly #deployment: string;
  readonly #context: ProbeContext;
  readonly #nodes: Nodes;
  /** Since when each task is worse, or cannot be asked. */
  readonly #worseSince = new Map<string, Millis>();
  readonly #unaskedSince = new Map<string, Millis>();
  /** The new tasks that have had a whole series. */
  readonly #tried = new Set<string>();
  /** Keyed by `probationUntil`, which moves when a task is replaced. */
  readonly #rollCalls = new Map<Millis, RollCall>();
  #pause = new AbortController();
  #askAt = 0;
  #turn = 0;
  #hasEnded = false;

  constructor({ id, deployment }: Rollout, context: ProbeContext, nodes: Nodes) {
    this.#id = id;
    this.#deployment = deployment;
    this.#context = context;
    this.#nodes = nodes;
  }

  async run(): Promise<void> {
    try {
      await Promise.all([this.#keepAsking(), this.#keepCounting()]);
    } finally {
      this.#hasEnded = true;
    }
  }

  /** A task may have become ready. */
  wake(): void {
    this.#pause.abort();
  }

  /** Undefined when nothing is left to watch. */
  #state(): RolloutState | undefined {
    const state = probedRollout(this.#context.view(), this.#id);
    const isOver = this.#hasEnded || this.#context.signal.aborted;
    return !isOver && state?.deployment.id === this.#deployment ? state : undefined;
  }

  async #keepAsking(): Promise<void> {
    const { clock } = this.#context;
    for (let state = this.#state(); state; state = this.#state()) {
      this.#pause = new AbortController();
      const { view, service, rollout } = state;
      if (baselineTasks(view, service, rollout).length > 0) {
        const baseline = await takeBaseline(view, this.#nodes, clock, service, rollout);
        await this.#store(() => ({ baseline }));
      } else await this.#look(state);
      await sleep(clock, COUNT_MS, this.#pause.signal);
    }
  }

  /** Asks tasks that are new in full, the others in turn once a second, and all a last time when the probation is over. */
  async #look(state: RolloutState): Promise<void> {
    const { view, rollout, fresh, withheld } = state;
    const now = this.#context.clock.now();
    const until = state.deployment.probationUntil;
    const isOver = until > 0 && now >= until && rollout.lookedAt < until;
    const isLast = isOver && (await this.#stillRun(fresh, until));
    if (!rollout.hasChecks) return await this.#admitByPorts(state, isLast ? now : rollout.lookedAt);
    const isUntried = ({ id }: TaskRecord) => !this.#tried.has(id);
    const due = isLast || now >= this.#askAt ? [...withheld, ...fresh] : withheld.filter(isUntried);
    if (due.length === 0) return;
    this.#askAt = now + ASK_MS;
    const start = (this.#turn++ * AT_ONCE) % due.length;
    const tasks = [...due.slice(start), ...due.slice(0, start)].slice(0, AT_ONCE);
    const found = await Promise.all(tasks.map((task) => this.#judge(state, task, isLast)));
    const ending = isLast ? await this.#count(state, "last") : undefined;
    if (ending && tasks[0]) append(ending.warnings, await this.#warnings(state, tasks[0]));
    // a task that was stopped or has ended meanwhile fails for that reason
    const findings = found.filter(({ taskId }) => isRunning(this.#context.view().record(taskId)));
    const first = (kind: Finding["kind"]) => findings.find((each) => each.kind === kind);
    const objection = (kind: Finding["kind"]): Objection | undefined => {
      const finding = first(kind);
      return finding && { taskId: finding.taskId, text: finding.text };
    };
    const isOpen = findings.length < found.length || first("starting") || first("undecided");
    const passed = findings.filter(({ kind }) => ["good", "better", "shared", "unasked"].includes(kind));
    const silent = findings
      .filter(({ kind }) => kind === "unasked")
      .flatMap(({ taskId }) => view.record(taskId)?.nodeId ?? []);
    await this.#store((stored) => {
      const stillWaits =
        stored.waiting &&
        isRunning(view.record(stored.waiting.taskId)) &&
        !tasks.some(({ id }) => id === stored.waiting?.taskId);
      return {
        admitted: [...new Set([...stored.admitted, ...passed.map(({ taskId }) => taskId)])],
        waiting: objection("starting") ?? (stillWaits ? stored.waiting : undefined),
        fault: objection("worse"),
        releasesOld: stored.releasesOld || first("better") !== undefined,
        wasAsked: stored.wasAsked || findings.some(({ hasAnswered }) => hasAnswered),
        silentNodes: [...new Set([...stored.silentNodes, ...silent])],
        ...(isLast && !isOpen && { lookedAt: now, ...ending, shared: objection("shared") }),
      };
    });
  }

  /** The old tasks serve while a new one does not listen yet. It may have dropped its ports on purpose, so the wait ends. */
  async #admitByPorts({ view, old, withheld }: RolloutState, lookedAt: Millis): Promise<void> {
    const now = this.#context.clock.now();
    const admitted: string[] = [];
    let waiting: Objection | undefined;
    for (const task of withheld.slice(0, AT_ONCE)) {
      const change = await portChange(view, this.#nodes, old[0], task);
      if (!change || change.hasMoved || now >= this.#worseSince.getOrInsert(task.id, now) + YOUNG_MS)
        admitted.push(task.id);
      else waiting ??= { taskId: task.id, text: change.text };
    }
    await this.#store((stored) => ({
      admitted: [...new Set([...stored.admitted, ...admitted])],
      waiting,
      lookedAt,
    }));
  }

  async #stillRun(tasks: TaskRecord[], until: Millis): Promise<boolean> {
    const rollCall = this.#rollCalls.getOrInsertComputed(
      until,
      () => new RollCall(this.#context, this.#nodes),
    );
    const result = await rollCall.take(tasks);
    if (typeof result === "object") await this.#store(() => ({ fault: result }));
    return result === "complete";
  }

  async #judge(state: RolloutState, task: TaskRecord, isLast: boolean): Promise<Finding> {
    const { clock } = this.#context;
    const isWithheld = state.withheld.includes(task);
    const isThorough =
      isLast ||
      !state.rollout.admitted.includes(task.id) ||
      this.#worseSince.has(task.id) ||
      state.rollout.waiting?.taskId === task.id;
    this.#tried.add(task.id);
    let hasAnswered = false;
    const trials = policyOf(state.service.spec).checks.flatMap((check) => {
      const trial = this.#trial(state, task, check);
      // what may not speak HTTP is left alone in between
      const isHttp = trial.check.path !== "" && (check.isRoute || trial.before !== undefined);
      const askNew: Trial["askNew"] = async (count) => {
        const answers = await trial.askNew(count);
        hasAnswered ||= answers.some(({ status }) => status > 0);
        return answers;
      };
      return isHttp || isLast || isWithheld || state.rollout.waiting
        ? [{ ...trial, askNew, count: isHttp && isThorough ? SERIES : 1 }]
        : [];
    });
    const isStrict = isLast && wasUnproven(state.view, state.deployment, state.service.spec.name);
    const pages = trials
      .filter(({ count }) => count > 1)
      .map(({ check }) => this.#pageTrial(state, task, check));
    const results = await Promise.all([
      ...trials.map((trial) => (isStrict ? compareWithUnproven : compare)(trial, trial.count)),
      ...pages.map((page) => tryPage(isStrict ? { ...page, before: undefined, oldSite: undefined } : page)),
    ]);
    const result = SEVERITY.flatMap((kind) => results.filter((each) => each.kind === kind))[0] ?? {
      kind: "good",
    };
    const finding: Finding = {
      taskId: task.id,
      kind: result.kind,
      text: "text" in result ? result.text : "",
      hasAnswered,
    };
    const lasts = (since: Map<string, Millis>, kind: Result["kind"], ms: Millis) => {
      if (result.kind !== kind) since.delete(task.id);
      else if (!since.has(task.id)) since.set(task.id, clock.now());
      return clock.now() >= (since.get(task.id) ?? 0) + ms;
    };
    const isUnaskedForGood = lasts(this.#unaskedSince, "unasked", UNASKED_MS);
    if (
      result.kind === "worse" &&
      state.old.length === 0 &&
      isRecovering(state.view, state.deployment, clock.now())
    )
      return { ...finding, kind: "starting" };
    const isWorseForGood = lasts(this.#worseSince, "worse", isLast ? 0 : worseTimeout(state, task));
    if (!isUnaskedForGood || !isWorseForGood) return { ...finding, kind: "undecided" };
    // one that has served beside old ones, or before, is not starting
    const hasServed = !isWithheld && (state.old.length > 0 || state.rollout.earlier.includes(task.id));
    return result.kind === "starting" && hasServed ? { ...finding, kind: "worse" } : finding;
  }

  #trial({ view, service, rollout, old }: RolloutState, task: TaskRecord, asked: Check): Trial {
    const before = rollout.baseline?.answers[asked.name]?.answers;
    const isOtherProtocol = !asked.isRoute && before?.every(({ status }) => status === 0);
    const check = isOtherProtocol ? { ...asked, path: "" } : asked;
    const ask =
      ({ id, nodeId }: TaskRecord, what: Check) =>
      (count: number) =>
        this.#nodes.ask(view.node(nodeId), id, what, count);
    // on the same node, it has the same troubles
    const other = old.find(({ nodeId }) => nodeId === task.nodeId) ?? old[this.#turn % old.length];
    return {
      check,
      askNew: ask(task, check),
      askOld: other && ask(other, checkFor(service, other, check)),
      before,
      isYoung: this.#context.clock.now() < task.runningSince + YOUNG_MS,
    };
  }

  #pageTrial(
    { view, service, rollout, deployment, old }: RolloutState,
    task: TaskRecord,
    check: Check,
  ): PageTrial {
    return {
      service,
      check,
      site: siteOf(view, this.#nodes, service, task, check),
      oldSite: old[0] && siteOf(view, this.#nodes, service, old[0], check),
      before: rollout.baseline?.pages[check.name],
      // a rollback is wanted with the flaws that its release had
      needsAssets: deployment.rollbackTo === 0,
      isYoung: this.#context.clock.now() < task.runningSince + YOUNG_MS,
    };
  }

  async #warnings(state: RolloutState, task: TaskRecord): Promise<string[]> {
    const pages = policyOf(state.service.spec)
      .checks.map((check) => this.#pageTrial(state, task, check))
      .filter(({ check, before }) => check.path !== "" && (check.isRoute || before));
    return (await Promise.all(pages.map(warningsOf))).flat();
  }

  async #keepCounting(): Promise<void> {
    for (let state = this.#state(); state; state = this.#state()) {
      await this.#count(state, "early");
      await sleep(this.#context.clock, COUNT_MS);
    }
  }

  async #count(state: RolloutState, look: Look): Promise<Pick<Rollout, "visits" | "warnings">> {
    const { view, service, rollout, deployment, old, fresh } = state;
    const routes = policyOf(service.spec).checks.filter(({ isRoute }) => isRoute);
    if (fresh.length === 0 || routes.length === 0) return { visits: 0, warnings: [] };
    const counts = await visitsOf(view, this.#nodes, [...old, ...fresh]);
    const [mine = [], theirs = []] = [fresh, old].map((tasks) =>
      tasks.flatMap(({ id }) => counts.get(id) ?? []),
    );
    const { answers = {}, visits: before = NO_VISITS } = rollout.baseline ?? {};
    // Without an old task, nothing tells the version's errors from others.
    const isExcused =
      lastNodeOutage(view, deployment) !== undefined ||
      routes.some((check) =>
        answers[check.name]?.answers.some((answer) => isError(answer, check, undefined)),
      );
    const errors =
      old.length > 0
        ? compareVisits(mine, theirs, look)
        : isExcused
          ? undefined
          : compareWithBefore(mine, before, look);
    const [worst] = fresh.toSorted(
      (a, b) => (counts.get(b.id)?.errors ?? 0) - (counts.get(a.id)?.errors ?? 0),
    );
    if (worst && errors?.isCertain)
      await this.#store(() => ({ fault: { taskId: worst.id, text: errors.text } }));
    const removed = theirs.find(({ removedPage }) => removedPage)?.removedPage;
    const texts = [
      errors?.text,
      removed && `now returns 404 for ${removed}, which visitors request and the old version served`,
    ];
    return {
      visits: mine.reduce(sum, NO_VISITS).requests,
      warnings: texts.flatMap((text) => (text ? `WARNING: service ${service.spec.name} ${text}` : [])),
    };
  }

  #store(change: (stored: Rollout) => Partial<Rollout>): Promise<void> {
    return report(this.#context, ROLLOUTS, () => this.#state()?.rollout, change);
  }
}

/** Of a task's checks, the first of these decides. */
const SEVERITY: Result["kind"][] = ["worse", "starting", "shared", "better", "good", "unasked"];

/** What a look has found about one task. `undecided`: the next one has to tell. */
interface Finding {
  taskId: string;
  kind: Result["kind"] | "undecided";
  text: string;
  hasAnswered: boolean;
}

/** For how long a task may be worse than the earlier version. */
function worseTimeout(
  { deployment: { steps }, service, rollout, old }: RolloutState,
  task: TaskRecord,
): Millis {
  if (old.length > 0) return 0;
  const isAlone = steps.every((step) => !step.changes || step.service === service.spec?.name);
  return isAlone && rollout.baseline && !rollout.admitted.includes(task.id) ? FROM_THE_START_MS : LASTING_MS;
}

const isRunning = (task: TaskRecord | undefined): boolean => task !== undefined && acceptsTraffic(task);
