import { type Millis, sleep } from "@creel/shared";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  type Check,
  Page,
  type SiteWatch,
  type WatchedPage,
} from "@creel/shared/gen/cluster/v1/probation.ts";
import type { Deployment } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { contentOf, DEPLOYMENTS, hasEnded } from "@creel/shared/kinds/deployment";
import { SITE_WATCHES } from "@creel/shared/kinds/rollout";
import { policyOf } from "@creel/shared/policy";
import { Progress } from "../../causes/progress.ts";
import { acceptsTraffic, hasFailed, isJob, type StoreView, updatePlanOf } from "../../store/mod.ts";
import { isRecovering } from "../unrelated-failures.ts";
import { baselinePage } from "./baseline.ts";
import { isSettled } from "./judgement.ts";
import type { Nodes } from "./nodes.ts";
import { loadPage, type Site } from "./page.ts";
import { isBroken, mayBeStarting, pageRegression } from "./page-comparison.ts";
import { warningsOf } from "./page-trial.ts";
import { lostPort } from "./ports.ts";
import { type Probe, type ProbeContext, report } from "./probe.ts";
import { probedTask, siteOf } from "./site-map.ts";

const TICK_MS = 100;
const PAUSE_MS = 1_000;
/** How long an error must last: a gateway's, any other while a database may be starting, and one that began with the switch of traffic. */
const LASTING_MS = { gateway: 60_000, usual: 10_000, immediate: 2_000 };
/** How long a site may take to recover once the old tasks are ready, and how long those may take. */
const RECOVERY_MS = { site: 20_000, tasks: 30 * 60_000 };

export const pageKey = ({ name, path }: Check): string => `${name} ${path}`;

/** Whether another service's change may break the page. Its own is judged task by task. */
export function isExposed({ steps }: Deployment, page: WatchedPage): boolean {
  return steps.some(({ changes, service }) => changes && service !== page.service);
}

/** Undefined once nothing is left to probe. */
export function watchedDeployment(view: StoreView, watch: SiteWatch): Deployment | undefined {
  const deployment = view.of(DEPLOYMENTS).get(watch.deployment);
  return deployment && !watch.isOver && (!hasEnded(deployment) || deployment.undone) ? deployment : undefined;
}

interface Target {
  service: Service;
  check: Check;
  /** Absent if no task can be probed. */
  site: Site | undefined;
}

interface Loaded extends Target {
  before: Page;
  page: Page;
  regression: string | undefined;
}

/** Loads the sites of a stack before a deployment, during its probation, and after its rollback. */
export class SiteProbe implements Probe {
  readonly #first: SiteWatch;
  readonly #context: ProbeContext;
  readonly #nodes: Nodes;
  #checkAt = 0;
  #hasWorked = false;
  #failingSince: Millis | undefined;
  #restoredAt: Millis | undefined;

  constructor(watch: SiteWatch, context: ProbeContext, nodes: Nodes) {
    this.#first = watch;
    this.#context = context;
    this.#nodes = nodes;
  }

  async run(): Promise<void> {
    for (let watch = this.#read(); watch; watch = this.#read()) {
      const deployment = watchedDeployment(this.#context.view(), watch);
      if (!deployment) return;
      if (hasEnded(deployment)) await this.#checkRollback(watch, deployment);
      else if (!watch.hasBaseline) await this.#takeBaseline(watch);
      else if (deployment.state === "running" && deployment.steps.every(isSettled))
        await this.#check(watch, deployment);
      else this.#failingSince = undefined;
      await sleep(this.#context.clock, TICK_MS);
    }
  }

  #read(): SiteWatch | undefined {
    const watch = this.#context.view().of(SITE_WATCHES).get(this.#first.id);
    return watch?.deployment === this.#first.deployment && !this.#context.signal.aborted ? watch : undefined;
  }

  #report(findings: Partial<SiteWatch>): Promise<void> {
    return report(
      this.#context,
      SITE_WATCHES,
      () => this.#read(),
      () => findings,
    );
  }

  /** Undefined if the route is gone. */
  #targetOf(page: WatchedPage): Target | undefined {
    const view = this.#context.view();
    const service = view.serviceByName(page.service);
    const check = policyOf(service?.spec).checks.find((each) => pageKey(each) === page.check);
    const task = service && probedTask(view, service);
    return (
      service && check && { service, check, site: task && siteOf(view, this.#nodes, service, task, check) }
    );
  }

  async #takeBaseline(watch: SiteWatch): Promise<void> {
    const pages = watch.pages.map(async (page): Promise<WatchedPage> => {
      const { site, check } = this.#targetOf(page) ?? {};
      const before = site && (await baselinePage(site));
      // a published port need not speak HTTP
      return { ...page, before: check?.isRoute || before?.status ? before : undefined };
    });
    await this.#report({ pages: await Promise.all(pages), hasBaseline: true });
  }

  async #load(pages: WatchedPage[], deployment: Deployment, withAssets: boolean): Promise<Loaded[]> {
    const loads = pages.map(async (each): Promise<Loaded[]> => {
      const [target, before] = [this.#targetOf(each), each.before];
      if (!target || !before) return [];
      const tasks = this.#context.view().recordsOfService(target.service.id);
      const hasCrashed =
        !tasks.some(acceptsTraffic) &&
        tasks.some((task) => hasFailed(task) && task.updatedAt >= deployment.startedAt);
      const page = hasCrashed
        ? Page.fromPartial({})
        : target.site && (await loadPage(target.site, withAssets));
      if (!page) return [];
      return [
        {
          ...target,
          before,
          page,
          regression: pageRegression(target.check, page, before, deployment.rollbackTo === 0),
        },
      ];
    });
    return (await Promise.all(loads)).flat();
  }

  async #check(watch: SiteWatch, deployment: Deployment): Promise<void> {
    const { clock, view } = this.#context;
    const [now, until] = [clock.now(), deployment.probationUntil];
    const isLast = until > 0 && now >= until;
    if (watch.error?.isFinal || (isLast && watch.passedAt >= until)) return;
    if (now < this.#checkAt && (!isLast || watch.error)) return;
    const pages = watch.pages.filter((page) => isExposed(deployment, page));
    const loaded = await this.#load(
      pages,
      deployment,
      isLast || !this.#hasWorked || watch.error !== undefined,
    );
    this.#checkAt = clock.now() + PAUSE_MS;
    const broken = loaded.find(({ regression }) => regression);
    if (broken) {
      if (this.#failingSince === undefined || isRecovering(view(), deployment, now)) this.#failingSince = now;
      const cause = await this.#lostPort(deployment, broken);
      const patience = mayBeStarting(broken.page) && !cause ? LASTING_MS.gateway : this.#patience(deployment);
      const { service, text } = errorOf(broken);
      const error = {
        service,
        text: cause ? `${text} (${cause})` : text,
        isFinal: now >= this.#failingSince + patience,
      };
      return await this.#report({ error, isFixed: false });
    }
    [this.#hasWorked, this.#failingSince] = [true, undefined];
    const isFixed = loaded.some(
      ({ check, before, page }) => isBroken(check, before) && !isBroken(check, page),
    );
    const ending = isLast && { passedAt: now, warnings: await lastWarnings(loaded, deployment) };
    await this.#report({ error: undefined, isFixed, ...ending });
  }

  /** A gateway that has not changed still calls the old port, so waiting will not help. */
  async #lostPort({ steps }: Deployment, { service, page }: Loaded): Promise<string | undefined> {
    const view = this.#context.view();
    const changed = steps.flatMap((step) => (step.changes && view.serviceByName(step.service)) || []);
    if (!mayBeStarting(page) || changed.some(({ id }) => id === service.id)) return undefined;
    return await lostPort(
      view,
      this.#nodes,
      changed.filter(({ spec }) => policyOf(spec).checks.length === 0),
    );
  }

  #patience({ steps, content }: Deployment): Millis {
    const view = this.#context.view();
    const { services } = contentOf(view, content);
    const needed = services.flatMap(({ dependsOn }) => dependsOn.map(({ service }) => service));
    // the project's own code that nothing depends on, unlike a database that nobody has named in depends_on
    const workers = services.filter(
      ({ spec, ownImage }) => ownImage && !needed.includes(spec.name) && policyOf(spec).checks.length === 0,
    );
    const hasRestarted = steps
      .filter(({ service }) => !workers.some(({ spec }) => spec.name === service))
      .flatMap(({ changes, service }) => (changes && view.serviceByName(service)) || [])
      .some((service) => !isJob(service) && !updatePlanOf(view, service).startFirst);
    return hasRestarted || this.#hasWorked ? LASTING_MS.usual : LASTING_MS.immediate;
  }

  async #checkRollback(watch: SiteWatch, deployment: Deployment): Promise<void> {
    const [view, now] = [this.#context.view(), this.#context.clock.now()];
    const isRestored = deployment.steps
      .flatMap(({ state, service }) => (state === "undone" && view.serviceByName(service)) || [])
      .map((service) => new Progress(view, service, now))
      .every((slots) => slots.outdated.length === 0 && slots.readyFor(0) >= slots.wanted);
    if (now < this.#checkAt || (!isRestored && now < deployment.endedAt + RECOVERY_MS.tasks)) return;
    this.#restoredAt ??= now;
    const loaded = await this.#load(watch.pages, deployment, true);
    const worse = loaded.find(({ regression }) => regression);
    const broken = worse ?? loaded.find(({ check, page }) => isBroken(check, page));
    this.#checkAt = now + PAUSE_MS;
    if (!worse || now >= this.#restoredAt + RECOVERY_MS.site)
      await this.#report({ error: broken && { ...errorOf(broken), isFinal: true }, isOver: true });
  }
}

function errorOf({ service: { spec }, regression }: Loaded): { service: string; text: string } {
  return { service: spec.name, text: `${spec.name} ${regression ?? "fails as before"}` };
}

/** A service with new tasks gets its warnings from their probe. */
async function lastWarnings(loaded: Loaded[], { steps }: Deployment): Promise<string[]> {
  const warnings = loaded
    .filter(({ service }) => !steps.some((step) => step.service === service.spec.name && step.wasOnProbation))
    .map(async ({ site, ...each }) =>
      site
        ? warningsOf({ ...each, site, before: isBroken(each.check, each.page) ? undefined : each.before })
        : [],
    );
  return (await Promise.all(warnings)).flat();
}
