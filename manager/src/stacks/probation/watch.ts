import { isDeepStrictEqual } from "node:util";
import { append, isCreelError, type Millis, sleep } from "@creel/shared";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  type Baseline,
  type Check,
  type Objection,
  Overlap,
  type Probation,
  type Visits,
} from "@creel/shared/gen/cluster/v1/probation.ts";
import { write } from "@creel/shared/kind";
import { DEPLOYMENTS } from "@creel/shared/kinds/deployment";
import { PROBATIONS } from "@creel/shared/kinds/probation";
import type { ControllerContext } from "../../controllers/controller.ts";
import {
  acceptsTraffic,
  baselineTasks,
  probationOf,
  type StoreView,
  servingTasks,
  type TaskRecord,
  wasUnproven,
} from "../../store/mod.ts";
import { compare, compareWithUnproven, type Result, SERIES, type Trial } from "./comparison.ts";
import { checksOfService, isError, NO_VISITS, sum, VisitCounts } from "./judgement.ts";
import type { Nodes } from "./nodes.ts";
import { RollCall } from "./roll-call.ts";

/** How often the visitors' requests are counted, and how often Creel sends its own. */
const COUNT_MS = 250;
const ASK_MS = 1_000;
/** So many new tasks are asked at a time. */
const AT_ONCE = 8;
/** How long the visitors of tasks are counted that will be gone when their replacements start. */
const BASELINE_MS = 1_000;
/** For so long after its start, a task may say that it is not available yet. */
const YOUNG_MS = 60_000;
/** Without an old task beside it, errors may be those of a database that starts. They count if they last so long. */
const LASTING_MS = 10_000;
/** The same if nothing else starts, and the task has done nothing but fail since it has replaced a good one. */
const FROM_THE_START_MS = 1_000;
/** A task whose node does not answer for so long gets its traffic without a comparison. */
const UNASKED_MS = 3_000;

type Context = Pick<ControllerContext, "view" | "propose" | "clock" | "signal">;

/** A service on probation at one moment. */
interface Scene {
  view: StoreView;
  service: Service;
  probation: Probation;
  /** Those that serve. */
  old: TaskRecord[];
  fresh: TaskRecord[];
  /** New ones that run, and get no traffic yet. */
  withheld: TaskRecord[];
}

/** Watches one probation until it is decided: asks the service's tasks, counts their visitors, and stores what it finds. */
export class Watch {
  readonly #id: string;
  readonly #deployment: string;
  readonly #context: Context;
  readonly #nodes: Nodes;
  readonly #visits = new VisitCounts();
  /** Since when each task is worse, or cannot be asked. */
  readonly #worseSince = new Map<string, Millis>();
  readonly #unaskedSince = new Map<string, Millis>();
  /** The new tasks that have had a whole series. */
  readonly #tried = new Set<string>();
  /** Keyed by `probationUntil`, which moves when a task is replaced. */
  readonly #rollCalls = new Map<Millis, RollCall>();
  #pause = new AbortController();
  #counting: Promise<void> | undefined;
  #askAt = 0;
  #turn = 0;
  #hasEnded = false;

  constructor({ id, deployment }: Probation, context: Context, nodes: Nodes) {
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
  #scene(): Scene | undefined {
    const view = this.#context.view();
    const service = view.service(this.#id);
    const probation = service && probationOf(view, service);
    if (this.#hasEnded || this.#context.signal.aborted || !service || !probation) return undefined;
    if (probation.deployment !== this.#deployment || probation.passed || probation.fault) return undefined;
    const serving = new Set(servingTasks(view, service));
    const isNew = (task: TaskRecord) => task.specVersion === service.specVersion;
    const withheld = view
      .recordsOfService(service.id)
      .filter((task) => acceptsTraffic(task) && !serving.has(task));
    return {
      view,
      service,
      probation,
      old: [...serving].filter((task) => !isNew(task)),
      fresh: [...serving].filter(isNew),
      withheld,
    };
  }

  async #keepAsking(): Promise<void> {
    const { clock } = this.#context;
    for (let scene = this.#scene(); scene; scene = this.#scene()) {
      this.#pause = new AbortController();
      const earlier = baselineTasks(scene.view, scene.service, scene.probation);
      if (earlier.length > 0) await this.#takeBaseline(scene, earlier);
      else await this.#look(scene);
      await sleep(clock, COUNT_MS, this.#pause.signal);
    }
  }

  async #takeBaseline({ view, service, probation }: Scene, tasks: TaskRecord[]): Promise<void> {
    const checks = checksOfService(service.spec);
    const baseline: Baseline = { answers: {}, visits: NO_VISITS };
    const takeAnswers = async (check: Check) => {
      for (const task of tasks.slice(0, 2)) {
        const ask = (count: number) =>
          this.#nodes.ask(view.node(task.nodeId), task.id, earlierCheck(service, check), count);
        const answers = await ask(1);
        if (answers.some(({ status }) => status >= 500)) append(answers, await ask(SERIES / 2));
        if (answers.length === 0) continue;
        baseline.answers[check.name] = { answers };
        return;
      }
    };
    const takeVisits = async () => {
      if (probation.overlap === Overlap.OVERLAP_ALWAYS || !checks.some(({ isRoute }) => isRoute)) return;
      await sleep(this.#context.clock, BASELINE_MS);
      baseline.visits = [...(await this.#countsOf(view, tasks)).values()].reduce(sum, NO_VISITS);
    };
    await Promise.all([...checks.map(takeAnswers), takeVisits()]);
    await this.#store(() => ({ baseline }));
  }

  /** Asks tasks that are new in full, the others in turn once a second, and all a last time when the probation is over. */
  async #look(scene: Scene): Promise<void> {
    const { view, probation, fresh, withheld } = scene;
    const now = this.#context.clock.now();
    const until = view.of(DEPLOYMENTS).get(this.#deployment)?.probationUntil ?? 0;
    const isOver = until > 0 && now >= until && probation.lookedAt < until;
    const isLast = isOver && (await this.#stillRun(fresh, until));
    if (!probation.hasChecks) return isLast ? await this.#store(() => ({ lookedAt: now })) : undefined;
    const isUntried = ({ id }: TaskRecord) => !this.#tried.has(id);
    const due = isLast || now >= this.#askAt ? [...withheld, ...fresh] : withheld.filter(isUntried);
    if (due.length === 0) return;
    this.#askAt = now + ASK_MS;
    const start = (this.#turn++ * AT_ONCE) % due.length;
    const tasks = [...due.slice(start), ...due.slice(0, start)].slice(0, AT_ONCE);
    const found = await Promise.all(tasks.map((task) => this.#judge(scene, task, isLast)));
    if (isLast) await this.#count("last");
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
        ...(isLast &&
          !isOpen && { lookedAt: now, visits: this.#visits.mine.requests, shared: objection("shared") }),
      };
    });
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

  async #judge(scene: Scene, task: TaskRecord, isLast: boolean): Promise<Finding> {
    const { clock } = this.#context;
    const isWithheld = scene.withheld.includes(task);
    const isFirst = !this.#tried.has(task.id);
    const isThorough = isLast || isWithheld || (isFirst && !scene.probation.admitted.includes(task.id));
    this.#tried.add(task.id);
    let hasAnswered = false;
    const trials = checksOfService(scene.service.spec).flatMap((check) => {
      const trial = this.#trial(scene, task, check);
      // what may not speak HTTP is left alone in between
      const isHttp = trial.check.path !== "" && (check.isRoute || trial.before !== undefined);
      const askNew: Trial["askNew"] = async (count) => {
        const answers = await trial.askNew(count);
        hasAnswered ||= answers.some(({ status }) => status > 0);
        return answers;
      };
      return isHttp || isLast || isWithheld || scene.probation.waiting
        ? [{ ...trial, askNew, count: isHttp && isThorough ? SERIES : 1 }]
        : [];
    });
    const judge = isLast && followsUnproven(scene) ? compareWithUnproven : compare;
    const results = await Promise.all(trials.map((trial) => judge(trial, trial.count)));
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
    const isWorseForGood = lasts(this.#worseSince, "worse", isLast ? 0 : worseTimeout(scene, task));
    if (!isUnaskedForGood || !isWorseForGood) return { ...finding, kind: "undecided" };
    // one that has served beside old ones, or before, is not starting
    const hasServed = !isWithheld && (scene.old.length > 0 || scene.probation.earlier.includes(task.id));
    return result.kind === "starting" && hasServed ? { ...finding, kind: "worse" } : finding;
  }

  #trial({ view, service, probation, old }: Scene, task: TaskRecord, asked: Check): Trial {
    const before = probation.baseline?.answers[asked.name]?.answers;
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
      askOld: other && ask(other, earlierCheck(service, check)),
      before,
      isYoung: this.#context.clock.now() < task.runningSince + YOUNG_MS,
    };
  }

  async #keepCounting(): Promise<void> {
    while (this.#scene()) {
      await this.#count("early");
      await sleep(this.#context.clock, COUNT_MS);
    }
  }

  /** Counts follow each other, as each builds on the one before. */
  #count(look: "early" | "last"): Promise<void> {
    this.#counting = (this.#counting ?? Promise.resolve()).then(() => this.#countNow(look));
    return this.#counting;
  }

  async #countNow(look: "early" | "last"): Promise<void> {
    const scene = this.#scene();
    const checks = checksOfService(scene?.service.spec);
    if (!scene || scene.fresh.length === 0 || !checks.some(({ isRoute }) => isRoute)) return;
    const { view, probation, old, fresh } = scene;
    const counts = await this.#countsOf(view, [...old, ...fresh]);
    const isNew = (taskId: string) => fresh.some(({ id }) => id === taskId);
    // Until the proxies know of a new task, the counts of the old ones are from before.
    if (this.#visits.mine.requests === 0 && !fresh.some(({ id }) => counts.get(id)?.requests)) return;
    const visits = this.#visits;
    visits.add(counts, isNew);
    const { answers = {}, visits: before = NO_VISITS } = probation.baseline ?? {};
    const hadErrors = checks.some((check) =>
      answers[check.name]?.answers.some((answer) => check.isRoute && isError(answer, check, undefined)),
    );
    const isWorse =
      old.length > 0 ? visits.isWorseThanOld(look) : !hadErrors && visits.isWorseThanBefore(before, look);
    if (!isWorse) return;
    const others = old.length > 0 ? visits.old : sum(visits.old, before);
    const theirs = others.requests > 0 ? `; the old version: ${others.errors} of ${others.requests}` : "";
    const text = `answers visitors with errors (${visits.mine.errors} of ${visits.mine.requests} requests failed${theirs})`;
    await this.#store(() => ({ fault: { taskId: visits.worstTaskId, text } }));
  }

  async #countsOf(view: StoreView, tasks: TaskRecord[]): Promise<Map<string, Visits>> {
    const byNode = [...Map.groupBy(tasks, ({ nodeId }) => nodeId)].map(async ([nodeId, here]) => {
      const counts = await this.#nodes.countVisits(view.node(nodeId));
      return here.flatMap(({ id }): [string, Visits][] => (counts?.[id] ? [[id, counts[id]]] : []));
    });
    return new Map((await Promise.all(byNode)).flat());
  }

  /** Changes the record as it is now, unless the probation is decided. */
  async #store(change: (stored: Probation) => Partial<Probation>): Promise<void> {
    for (let stored = this.#scene()?.probation; stored; stored = this.#scene()?.probation) {
      const next = { ...stored, ...change(stored) };
      if (isDeepStrictEqual(next, stored)) return;
      try {
        return await this.#context.propose([write([PROBATIONS.put(next, stored.meta?.version)])]);
      } catch (error) {
        if (!isCreelError(error, "out_of_sequence")) throw error;
      }
    }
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
function worseTimeout({ view, service, probation, old }: Scene, task: TaskRecord): Millis {
  if (old.length > 0) return 0;
  const steps = view.of(DEPLOYMENTS).get(probation.deployment)?.steps ?? [];
  const isAlone = steps.every((step) => !step.changes || step.service === service.spec?.name);
  return isAlone && probation.baseline && !probation.admitted.includes(task.id)
    ? FROM_THE_START_MS
    : LASTING_MS;
}

function followsUnproven({ view, service, probation }: Scene): boolean {
  const deployment = view.of(DEPLOYMENTS).get(probation.deployment);
  return deployment !== undefined && wasUnproven(view, deployment, service.spec?.name ?? "");
}

const isRunning = (task: TaskRecord | undefined): boolean => task !== undefined && acceptsTraffic(task);

/** The same request for a task of the earlier version, whose route may lead to another port. */
function earlierCheck({ previousSpec }: Service, check: Check): Check {
  const { port, h2c } = checksOfService(previousSpec).find(({ name }) => name === check.name) ?? check;
  return { ...check, port, h2c };
}
