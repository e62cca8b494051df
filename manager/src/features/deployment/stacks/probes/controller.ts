// The one loop that probes all deployments.
import { messageOf, minOf } from "@creel/shared";
import { DEPLOYMENTS } from "@creel/shared/kinds/deployment";
import { ROLLOUTS, SITE_WATCHES } from "@creel/shared/kinds/rollout";
import type { Controller, ControllerContext } from "../../../../orchestration/controllers/controller.ts";
import { hasChangesOf } from "../../../../state/store/mod.ts";
import type { ProbeClient } from "./nodes.ts";
import { PageLoader } from "./page.ts";
import { type ProbeContext, TICK_MS } from "./probe.ts";
import { SiteProbe, watchedDeployment } from "./site-probe.ts";
import { probedRollout, TaskProbe } from "./task-probe.ts";

const RETRY_MS = 1_000;

/** The leader's in-memory probe state for a deployment. A new leader starts over. */
interface Probes {
  context: ProbeContext;
  tasks: Map<string, TaskProbe>;
  sites?: SiteProbe;
}

/**
 * Checks each rollout's tasks and live traffic, and each stack's sites. Checks run concurrently, so a slow one delays no other.
 */
export function probes(connect: (context: ControllerContext) => ProbeClient): Controller {
  let deployments = new Map<string, Probes>();
  const busy = new Set<string>();
  let tickAt = 0;
  return {
    concerns: (changes) =>
      hasChangesOf(changes, ROLLOUTS, SITE_WATCHES) ||
      changes.services.size > 0 ||
      (deployments.size > 0 && changes.tasks.size + changes.objects.size > 0),
    async run(context) {
      const { clock, logger, signal } = context;
      const view = context.view();
      const startedAt = clock.now();
      const probationEnds = view
        .list(DEPLOYMENTS)
        .map(({ probationUntil }) => probationUntil)
        .filter((until) => until > startedAt);
      const start = (probe: string, check: () => Promise<unknown>): void => {
        if (busy.has(probe)) return;
        busy.add(probe);
        const release = (): void => {
          busy.delete(probe);
          const hasEnded = probationEnds.some((until) => until <= clock.now());
          if (hasEnded || context.view().index !== view.index) context.wake();
        };
        check().then(release, (error: unknown) => {
          if (signal.aborted) return;
          logger.warn({ probe, error: messageOf(error) }, "could not probe a deployment; retrying");
          clock.after(RETRY_MS, release);
        });
      };
      const known = deployments;
      deployments = new Map();
      const create = (): Probes => ({
        context: { ...context, nodes: connect(context), pages: new PageLoader(clock) },
        tasks: new Map(),
      });
      const probesOf = (id: string): Probes =>
        deployments.getOrInsertComputed(id, () => known.get(id) ?? create());

      const isTick = clock.now() >= tickAt;
      if (isTick) tickAt = clock.now() + TICK_MS;
      for (const { id, deployment } of view.list(ROLLOUTS)) {
        const state = probedRollout(view, id);
        if (!state) continue;
        const own = probesOf(deployment);
        const probe = own.tasks.getOrInsertComputed(id, () => new TaskProbe(own.context));
        start(`${deployment} tasks of ${id}`, () => probe.checkTasks(state));
        if (isTick) start(`${deployment} visitors of ${id}`, () => probe.checkVisitors(state, "early"));
      }
      for (const watch of view.list(SITE_WATCHES)) {
        const deployment = watchedDeployment(view, watch);
        if (!deployment) continue;
        const own = probesOf(deployment.id);
        own.sites ??= new SiteProbe(own.context);
        const { sites } = own;
        start(`${deployment.id} sites`, () => sites.check(watch, deployment));
      }
      return deployments.size > 0 ? minOf([tickAt, ...probationEnds]) : undefined;
    },
  };
}
