// Checks one page of one new task.
import type { Millis } from "@creel/shared";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Rollout } from "@creel/shared/gen/cluster/v1/probation.ts";
import { type Check, Page } from "@creel/shared/gen/cluster/v1/probation.ts";
import type { Deployment } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { policyOf } from "@creel/shared/policy";
import type { ReadyTasks } from "../../../../state/feature-state/mod.ts";
import type { StoreView, TaskRecord } from "../../../../state/store/mod.ts";
import { isRecovering, wasUnproven } from "../unrelated-failures.ts";
import { CLEAN_SERIES, Comparison } from "./comparison.ts";
import { INTERVAL_MS, type Site } from "./page.ts";
import { CHECK_HINT, isBroken, pageError, pageRegression, pageWarnings } from "./page-comparison.ts";
import { GRACE_MS, isUnusedPort, type ProbeContext } from "./probe.ts";
import { siteOf } from "./site-map.ts";

/** If a task's node does not respond for this long, the task gets traffic unchecked. */
const UNCHECKED_MS = 3_000;

/** A snapshot of a rollout. */
export interface RolloutState extends ReadyTasks {
  view: StoreView;
  service: Service;
  rollout: Rollout;
  deployment: Deployment;
}

export interface TaskCheckResult {
  /** "better": only the old version fails. "shared": both fail. "undecided": more samples are needed. */
  kind: "good" | "better" | "shared" | "unchecked" | "starting" | "undecided" | "worse";
  /** A message to be prefixed with the task's name. */
  text?: string | undefined;
}

export class TaskCheck {
  result: TaskCheckResult = { kind: "undecided" };
  /** The last response. */
  page: Page | undefined;
  readonly task: TaskRecord;
  readonly #context: ProbeContext;
  readonly #check: Check;
  #comparison: Comparison | undefined;
  #respondedAt: Millis;
  #fullyLoadedAt = -Infinity;

  constructor(context: ProbeContext, task: TaskRecord, check: Check) {
    this.#context = context;
    this.task = task;
    this.#check = check;
    this.#respondedAt = context.clock.now();
  }

  get hasPassed(): boolean {
    return !["starting", "undecided", "worse"].includes(this.result.kind);
  }

  /** Loads the page once. `isLast`: the probation is over. */
  async run(state: RolloutState, isLast: boolean): Promise<void> {
    const { clock, pages } = this.#context;
    const before = this.#before(state);
    const isHttp = this.#isHttp(state);
    // a published port may not speak HTTP, so it gets a single request
    const isDue = isHttp || (!before && (this.page ? !this.hasPassed : isLast));
    if (!isDue || this.#check.path === "" || isUnusedPort(state.view.record(this.task.id), this.#check)) {
      this.result = { kind: "good" };
      return;
    }
    if (this.result.kind === "good" && clock.now() < this.#fullyLoadedAt + INTERVAL_MS) return;
    const withAssets = isHttp && (isLast || !this.hasPassed);
    const site = this.#siteOn(state, this.task);
    const page = await (this.hasPassed
      ? pages.monitor(site, withAssets, state.deployment.probationUntil)
      : pages.load(site, withAssets));
    if (!page) {
      this.result = { kind: clock.now() < this.#respondedAt + UNCHECKED_MS ? "undecided" : "unchecked" };
      return;
    }
    this.page = page;
    this.result = await this.#evaluate(state, page, isLast);
    this.#respondedAt = clock.now();
    if (withAssets) this.#fullyLoadedAt = clock.now();
  }

  async warnings(state: RolloutState): Promise<string[]> {
    const { page } = this;
    if (!page || !(this.#isHttp(state) || page.status === 500)) return [];
    const loaded = { service: state.service, check: this.#check, before: this.#before(state), page };
    return await pageWarnings({ ...loaded, site: this.#siteOn(state, this.task) }, this.#context.pages);
  }

  async #evaluate(state: RolloutState, page: Page, isLast: boolean): Promise<TaskCheckResult> {
    const { view, service, rollout, deployment, old, withheld } = state;
    const { clock, pages } = this.#context;
    const [task, check, before] = [this.task, this.#check, this.#before(state)];
    const wasBroken = before !== undefined && isBroken(check, before);
    const neverWorked = !before || wasBroken;
    // In the final check, errors of an old version that never passed a probation do not excuse the new version's.
    const isStrict = isLast && wasUnproven(view, deployment, service.spec.name);
    const errorOf = (loaded: Page): string | undefined =>
      errorIn(state, check, loaded, isStrict && wasBroken ? undefined : before);
    const text = errorOf(page);
    const isWithheld = withheld.some(({ id }) => id === task.id);
    // Prefer an old task on the same node, so that node problems affect both alike.
    const oldTask = isStrict ? undefined : (old.find(({ nodeId }) => nodeId === task.nodeId) ?? old[0]);
    const needsOld = oldTask && (text || this.#comparison || wasBroken);
    const oldPage = needsOld
      ? await pages.load(this.#siteOn(state, oldTask), page.missing.length > 0)
      : undefined;
    const oldFails = oldPage && errorOf(oldPage) !== undefined;

    if (!text && !this.#comparison) {
      if (wasBroken && (oldFails ?? page.status < 400)) return { kind: "better" };
      if (!isWithheld || (await this.#passesSeries(state))) return { kind: "good" };
    }
    if (text && !oldFails) {
      if (!oldPage && wasBroken && !isStrict) return { kind: "shared", text };
      const isGuess = policyOf(service.spec).checkPath === undefined;
      if (isGuess && neverWorked && !oldPage && page.isHealthy && page.status > 0)
        return { kind: wasBroken ? "shared" : "good", text };
      const hasServed = !isWithheld && (old.length > 0 || rollout.earlier.includes(task.id));
      const isYoung = clock.now() < task.runningSince + GRACE_MS.startup;
      const isStarting = page.status === 0 ? !check.isRoute : isYoung && [502, 503].includes(page.status);
      if ((isStarting && !hasServed) || (!oldPage && isRecovering(view, deployment, clock.now())))
        return { kind: "starting", text };
    }
    const comparison = this.#comparison ?? new Comparison(clock.now() + (oldPage ? 0 : graceOf(state, task)));
    const kind = comparison.add(text !== undefined, oldFails, clock.now());
    this.#comparison = kind === "undecided" ? comparison : undefined;
    const hint = neverWorked || (page.status >= 400 && page.status < 500) ? CHECK_HINT : "";
    return { kind, text: kind === "worse" ? `${text} (${comparison.text})${hint}` : text };
  }

  /**
   * Sends a burst to detect intermittent errors before the task gets traffic. The burst may cause errors itself, so they only
   * start a comparison.
   */
  async #passesSeries({ view }: RolloutState): Promise<boolean> {
    const { id, nodeId } = this.task;
    const responses = await this.#context.nodes.probe(view.node(nodeId), id, this.#check, CLEAN_SERIES - 1);
    return responses.every(({ status }) => status === 503 || (status > 0 && status < 500));
  }

  /** Without a page, the baseline may still have its status. */
  #before({ rollout: { baseline } }: RolloutState): Page | undefined {
    const response = baseline?.answers[this.#check.name]?.answers[0];
    return baseline?.pages[this.#check.name] ?? (response && Page.fromPartial({ status: response.status }));
  }

  #isHttp(state: RolloutState): boolean {
    return this.#check.isRoute || Boolean(this.#before(state)?.status);
  }

  #siteOn({ view, service }: RolloutState, task: TaskRecord): Site {
    return siteOf(view, this.#context.nodes, service, task, this.#check);
  }
}

function errorIn(
  { service, deployment }: RolloutState,
  check: Check,
  page: Page,
  before?: Page,
): string | undefined {
  // a rollback is wanted even if its release lacked assets
  if (before && !isBroken(check, before))
    return pageRegression(check, page, before, deployment.rollbackTo === 0);
  // A probe lacks a published port's host name, and the headers that a route's rules and logins add. That may misdirect it.
  const isLikeVisitor =
    check.isRoute &&
    policyOf(service.spec).routes.every(({ rules, basicAuth }) => !rules && basicAuth === "");
  return before || isLikeVisitor || page.location === "" ? pageError(check, page, before) : undefined;
}

/** Without an old task to compare with, errors may be those of a database that is starting. */
function graceOf({ deployment: { steps }, service, rollout }: RolloutState, task: TaskRecord): Millis {
  const isAlone = steps.every((step) => !step.changes || step.service === service.spec.name);
  return isAlone && rollout.baseline && !rollout.admitted.includes(task.id) ? 0 : GRACE_MS.usual;
}
