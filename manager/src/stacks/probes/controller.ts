import { messageOf } from "@creel/shared";
import { ROLLOUTS, SITE_WATCHES } from "@creel/shared/kinds/rollout";
import type { Controller, ControllerContext } from "../../controllers/controller.ts";
import { changesOf } from "../../store/mod.ts";
import type { Nodes } from "./nodes.ts";
import type { Probe } from "./probe.ts";
import { SiteProbe, watchedDeployment } from "./site-probe.ts";
import { probedRollout, TaskProbe } from "./task-probe.ts";

/** After a probe has failed. */
const RETRY_MS = 1_000;

/** Runs a probe for each rollout that has not passed, and one for the sites of each stack that is being deployed. */
export function probes(connect: (context: ControllerContext) => Nodes): Controller {
  /** By the id of a service, or of a deployment. */
  const running = new Map<string, Probe>();
  const start = (context: ControllerContext, id: string, create: (nodes: Nodes) => Probe): void => {
    if (running.has(id)) return;
    const { clock, logger, signal } = context;
    const nodes = connect(context);
    const probe = create(nodes);
    running.set(id, probe);
    const end = (pause: number): void => {
      running.delete(id);
      // the next deployment may have begun meanwhile
      if (!signal.aborted) clock.after(pause, () => context.wake());
    };
    probe.run().then(
      () => end(0),
      (error: unknown) => {
        if (!signal.aborted)
          logger.warn({ id, error: messageOf(error) }, "could not probe a deployment; retrying");
        end(RETRY_MS);
      },
    );
  };
  return {
    concerns: (changes) =>
      changesOf(ROLLOUTS, changes).length + changesOf(SITE_WATCHES, changes).length + changes.services.size >
        0 ||
      (running.size > 0 && changes.tasks.values().some(({ after }) => after && running.has(after.serviceId))),
    async run(context) {
      const view = context.view();
      for (const probe of running.values()) probe.wake?.();
      for (const rollout of view.of(ROLLOUTS).list())
        if (probedRollout(view, rollout.id))
          start(context, rollout.id, (nodes) => new TaskProbe(rollout, context, nodes));
      for (const watch of view.of(SITE_WATCHES).list())
        if (watchedDeployment(view, watch))
          start(context, watch.deployment, (nodes) => new SiteProbe(watch, context, nodes));
      return undefined;
    },
  };
}
