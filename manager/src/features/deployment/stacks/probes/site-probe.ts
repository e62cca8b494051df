import type { Millis } from "@creel/shared";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  type Check,
  Page,
  type SiteError,
  type SiteWatch,
  type WatchedPage,
} from "@creel/shared/gen/cluster/v1/probation.ts";
import type { Deployment } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { isHolding } from "@creel/shared/kinds/canary";
import { contentOf, DEPLOYMENTS, hasEnded } from "@creel/shared/kinds/deployment";
import { SITE_WATCHES } from "@creel/shared/kinds/rollout";
import { contextIn, policyOf } from "@creel/shared/policy";
import { Progress } from "../../../../diagnostics/causes/progress.ts";
import { readyTasks, updatePlanOf } from "../../../../state/feature-state/mod.ts";
import { fixedPorts, mayServePort } from "../../../../state/serving/ports.ts";
import {
  acceptsTraffic,
  conditionText,
  hasFailed,
  isJob,
  isUpdating,
  type StoreView,
} from "../../../../state/store/mod.ts";
import { dependenciesOf } from "../round.ts";
import { isRecovering } from "../unrelated-failures.ts";
import { type AuthFailure, authBaseline, authFailure, isAuthPage } from "./forward-auth.ts";
import { INTERVAL_MS } from "./page.ts";
import { isBroken, type LoadedPage, mayBeStarting, pageRegression, pageWarnings } from "./page-comparison.ts";
import {
  GRACE_MS,
  isChanging,
  isSettled,
  isUnusedPort,
  type ProbeContext,
  report,
  TICK_MS,
} from "./probe.ts";
import { probedTask, siteOf } from "./site-map.ts";
import { type Period, SiteVisits } from "./site-visits.ts";
import { readsOf, visitsOf, writesOf } from "./visits.ts";

/** How long a site may take to recover once the old tasks are ready, and how long those may take. */
const RECOVERY_MS = { site: 20_000, tasks: 30 * 60_000 };

export const pageKey = ({ name, path }: Check): string => `${name} ${path}`;

/** Whether another service may break the page. Changes to the page's own service are probed per task. */
export function isAffectedByOthers({ steps }: Deployment, page: WatchedPage): boolean {
  return isAuthPage(page) || steps.some((step) => isChanging(step) && step.service !== page.service);
}

/** The services whose sites failed before the deployment. */
export function brokenBefore(watch: SiteWatch | undefined): string[] {
  return (watch?.pages ?? [])
    .filter((page) => !isAuthPage(page))
    .filter(({ before }) => before && (before.loops || before.status === 0 || before.status >= 500))
    .map(({ service }) => service);
}

/** Undefined once nothing is left to probe, and while a canary waits. */
export function watchedDeployment(view: StoreView, watch: SiteWatch): Deployment | undefined {
  const deployment = view.of(DEPLOYMENTS).get(watch.deployment);
  if (isHolding(deployment)) return undefined;
  return deployment && !watch.isOver && (!hasEnded(deployment) || deployment.undone) ? deployment : undefined;
}

interface Loaded extends LoadedPage {
  before: Page;
  regression: string | undefined;
}

type Failure = Omit<AuthFailure, "regression"> & Pick<Loaded, "regression">;

/** Watches the sites of a stack before a deployment, during its probation, and after its rollback. */
export class SiteProbe {
  readonly #context: ProbeContext;
  readonly #visits = new Map<string, SiteVisits>();
  #checkAt = 0;
  #hasWorked = false;
  #failingSince: Millis | undefined;
  #restoredAt: Millis | undefined;
  /** How many restarted services did not listen at the last check; undefined until all services are ready. */
  #notListening: number | undefined;

  constructor(context: ProbeContext) {
    this.#context = context;
  }

  async check(watch: SiteWatch, deployment: Deployment): Promise<void> {
    const [now, until] = [this.#context.clock.now(), deployment.probationUntil];
    const isReady = deployment.state === "running" && deployment.steps.every(isSettled);
    const isLast = until > 0 && now >= until;
    const isUrgent = isReady && (this.#notListening === undefined || (isLast && !watch.error));
    if (now < this.#checkAt && !isUrgent) return;
    this.#checkAt = now + (isReady || hasEnded(deployment) ? INTERVAL_MS : TICK_MS);
    let results: Partial<SiteWatch> = {};
    if (hasEnded(deployment)) results = await this.#checkRollback(watch, deployment);
    else if (!isReady || !watch.hasBaseline) {
      [this.#failingSince, this.#notListening] = [undefined, undefined];
      const period = affectsVisitors(this.#context.view(), deployment) ? "changing" : "before";
      await this.#countVisits(watch, deployment, period);
      if (!watch.hasBaseline) results = await this.#takeBaseline(watch);
    } else if (!watch.error?.isFinal && !(isLast && watch.passedAt >= until))
      results = await this.#checkRelease(watch, deployment, isLast);
    await report(this.#context, SITE_WATCHES, watch, results);
  }

  /** Undefined if the route is gone, or has `creel.check=none`. */
  #targetOf(page: WatchedPage): Omit<LoadedPage, "page" | "before"> | undefined {
    const view = this.#context.view();
    const service = view.serviceByName(page.service);
    const check = policyOf(service?.spec).checks.find(
      (each) => each.path !== "" && pageKey(each) === page.check,
    );
    if (!service || !check) return undefined;
    const task = probedTask(view, service);
    if (isUnusedPort(task, check)) return undefined;
    return { service, check, site: task && siteOf(view, this.#context.nodes, service, task, check) };
  }

  async #takeBaseline(watch: SiteWatch): Promise<Partial<SiteWatch>> {
    const pages = watch.pages.map(async (page): Promise<WatchedPage> => {
      if (isAuthPage(page)) return { ...page, before: await authBaseline(this.#context, page) };
      const { site, check } = this.#targetOf(page) ?? {};
      const before = site && (await this.#context.pages.baseline(site));
      // a published port need not speak HTTP
      return { ...page, before: check?.isRoute || before?.status ? before : undefined };
    });
    return { pages: await Promise.all(pages), hasBaseline: true };
  }

  async #load(pages: WatchedPage[], deployment: Deployment, withAssets: boolean): Promise<Loaded[]> {
    const until = this.#failingSince === undefined ? deployment.probationUntil : 0;
    const loads = pages.map(async (each): Promise<Loaded[]> => {
      const [target, before] = [this.#targetOf(each), each.before];
      if (!target || !before) return [];
      const tasks = this.#context.view().recordsOfService(target.service.id);
      const hasCrashed =
        !tasks.some(acceptsTraffic) &&
        tasks.some((task) => hasFailed(task) && task.updatedAt >= deployment.startedAt);
      const page = hasCrashed
        ? Page.fromPartial({})
        : target.site && (await this.#context.pages.monitor(target.site, withAssets, until));
      if (!page) return [];
      const regression = pageRegression(target.check, page, before, deployment.rollbackTo === 0);
      return [{ ...target, before, page, regression }];
    });
    return (await Promise.all(loads)).flat();
  }

  async #checkRelease(
    watch: SiteWatch,
    deployment: Deployment,
    isLast: boolean,
  ): Promise<Partial<SiteWatch>> {
    const [view, now] = [this.#context.view(), this.#context.clock.now()];
    const restarted = restartedServices(view, deployment);
    const notListening = restarted.filter((service) => !isListening(view, service)).length;
    const isDisturbed = isRecovering(view, deployment, now);
    const wasStarting =
      notListening !== this.#notListening || (restarted.length > 0 && this.#failingSince !== undefined);
    this.#notListening = notListening;
    const pages = watch.pages.filter((page) => isAffectedByOthers(deployment, page));
    const [visits, loaded, auth] = await Promise.all([
      this.#countVisits(watch, deployment, isDisturbed || wasStarting ? "changing" : "after"),
      this.#load(pages, deployment, isLast || !this.#hasWorked || this.#failingSince !== undefined),
      Promise.all(pages.filter(isAuthPage).map((page) => authFailure(this.#context, deployment, page))),
    ]);
    const broken: Failure | undefined = loaded.find(({ regression }) => regression) ?? auth.find(Boolean);
    if (broken) {
      if (this.#failingSince === undefined || isDisturbed) this.#failingSince = now;
      const cause =
        broken.cause ?? (mayBeStarting(broken.page) ? movedPort(view, deployment, broken.service) : "");
      const isImmediate = !this.#hasWorked && restarted.every((each) => isOwnWorker(view, deployment, each));
      let graceMs = isImmediate ? GRACE_MS.immediate : GRACE_MS.usual;
      if (mayBeStarting(broken.page) && !cause) graceMs = GRACE_MS.startup;
      return { error: errorOf(broken, now >= this.#failingSince + graceMs, cause), isFixed: false };
    }
    [this.#hasWorked, this.#failingSince] = [true, undefined];
    const error = visits.errors.find(({ isFinal }) => isFinal) ?? visits.errors[0];
    const isFixed = loaded.some(
      ({ check, before, page }) => isBroken(check, before) && !isBroken(check, page),
    );
    if (error || !isLast) return { error, isFixed: isFixed && !error };
    // a service with new tasks gets its warnings from their probe
    const warnings = loaded
      .filter(({ service }) => !hasRollout(deployment, service))
      .map((each) => (isBroken(each.check, each.page) ? { ...each, before: undefined } : each))
      .map((each) => pageWarnings(each, this.#context.pages));
    return {
      error,
      isFixed,
      passedAt: now,
      warnings: [visits.warnings, ...(await Promise.all(warnings))].flat(),
    };
  }

  /** Compares live traffic errors on each route that another service's change may break. */
  async #countVisits(
    watch: SiteWatch,
    deployment: Deployment,
    period: Period,
  ): Promise<{ errors: SiteError[]; warnings: string[] }> {
    const [view, now] = [this.#context.view(), this.#context.clock.now()];
    const sites = view
      .servicesOfStack(deployment.stack)
      .filter((each) => policyOf(each.spec).routes.length > 0);
    const tasks = sites.flatMap(({ id }) => view.recordsOfService(id).filter(acceptsTraffic));
    const counts = [...(await visitsOf(view, this.#context.nodes, tasks))];
    const [errors, warnings]: [SiteError[], string[]] = [[], []];
    const backends = changedServices(view, deployment).filter((each) => !isOwnWorker(view, deployment, each));
    for (const site of sites) {
      const { name } = site.spec;
      const needed = dependenciesOf(contentOf(view, deployment.content), name);
      const mayNeed = ({ spec }: Service): boolean =>
        spec.name !== name && (needed.size === 1 || needed.has(spec.name));
      // The site's own rollout is more accurate, since it compares both versions.
      if (hasRollout(deployment, site) && !backends.some(mayNeed)) continue;
      const isStarting = restartedServices(view, deployment).some(
        (each) => mayNeed(each) && !isListening(view, each),
      );
      const isUnknown = backends.some((each) => mayNeed(each) && isUnobserved(view, each));
      const backend = isUnknown ? "unknown" : isStarting ? "starting" : "listening";
      const wasBroken = brokenBefore(watch).includes(name);
      const own = counts.filter(([id]) => view.record(id)?.serviceId === site.id);
      for (const [kind, part] of Object.entries({ readsOf, writesOf })) {
        const visits = this.#visits.getOrInsertComputed(`${name} ${kind}`, () => new SiteVisits());
        visits.add(
          own.map(([id, count]) => [id, part(count)]),
          period,
          now,
        );
        const found = visits.evaluate(now, backend, wasBroken);
        if (found?.kind === "unclear") warnings.push(`WARNING: service ${name} ${found.text}`);
        else if (found)
          errors.push({ service: name, text: `${name} ${found.text}`, isFinal: found.kind === "final" });
      }
    }
    return { errors, warnings };
  }

  async #checkRollback(watch: SiteWatch, deployment: Deployment): Promise<Partial<SiteWatch>> {
    const [view, now] = [this.#context.view(), this.#context.clock.now()];
    const isRestored = deployment.steps
      .flatMap(({ state, service }) => (state === "undone" && view.serviceByName(service)) || [])
      .map((service) => new Progress(view, service, now))
      .every((slots) => slots.outdated.length === 0 && slots.readyFor(0) >= slots.wanted);
    if (!isRestored && now < deployment.endedAt + RECOVERY_MS.tasks) return {};
    this.#restoredAt ??= now;
    const loaded = await this.#load(watch.pages, deployment, true);
    const worse = loaded.find(({ regression }) => regression);
    const broken = worse ?? loaded.find(({ check, page }) => isBroken(check, page));
    if (worse && now < this.#restoredAt + RECOVERY_MS.site) return {};
    return { error: broken && errorOf(broken, true), isOver: true };
  }
}

function errorOf(
  { service: { spec }, regression = "fails as before" }: Failure,
  isFinal: boolean,
  cause = "",
): SiteError {
  return { service: spec.name, text: `${spec.name} ${regression}${cause && ` (${cause})`}`, isFinal };
}

const hasRollout = ({ steps }: Deployment, { spec }: Service): boolean =>
  steps.some((step) => step.service === spec.name && step.wasOnProbation);

const changedServices = (view: StoreView, { steps }: Deployment): Service[] =>
  steps
    .flatMap((step) => (isChanging(step) && view.serviceByName(step.service)) || [])
    .filter((each) => !isJob(each));

/** The services that had no running task for a while. */
const restartedServices = (view: StoreView, deployment: Deployment): Service[] =>
  changedServices(view, deployment).filter((each) => !updatePlanOf(view, each).startFirst);

/** Whether a new version serves, or an old one is being stopped. The errors of that outage must not excuse later ones. */
function affectsVisitors(view: StoreView, deployment: Deployment): boolean {
  const stopping = restartedServices(view, deployment).filter(isUpdating);
  return (
    deployment.steps.some((step) => isChanging(step) && isSettled(step)) ||
    stopping.some((each) => !isOwnWorker(view, deployment, each))
  );
}

/** Whether a task does not report its listening sockets. */
const isUnobserved = (view: StoreView, service: Service): boolean =>
  readyTasks(view, service).fresh.some(({ listeners }) => !listeners);

const isListening = (view: StoreView, service: Service): boolean =>
  readyTasks(view, service).fresh.some(({ listeners }) => listeners?.open.length);

/**
 * Whether the service is a worker built from the project's code. A third-party image may be a database missing from depends_on.
 */
function isOwnWorker(view: StoreView, { content }: Deployment, { spec }: Service): boolean {
  const { services } = contentOf(view, content);
  const isOwn = services.some((each) => each.spec.name === spec.name && each.ownImage);
  return isOwn && policyOf(spec, contextIn(services, spec.name)).role.kind === "worker";
}

/**
 * Describes an internal service that no longer listens on its old ports. An unchanged gateway still calls them, so waiting is
 * futile.
 */
function movedPort(view: StoreView, deployment: Deployment, gateway: Service): string | undefined {
  const changed = changedServices(view, deployment);
  if (changed.some(({ id }) => id === gateway.id)) return undefined;
  for (const service of changed.filter(({ spec }) => policyOf(spec).checks.length === 0)) {
    const { old, fresh } = readyTasks(view, service);
    const [task, ports] = [fresh[0], old.flatMap((each) => fixedPorts(service, each))];
    if (task && ports[0] && !ports.some((port) => mayServePort(task, port)))
      return `${service.spec.name} ${conditionText({ task, port: ports[0] })}`;
  }
  return undefined;
}
