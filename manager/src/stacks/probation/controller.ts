import { messageOf } from "@creel/shared";
import { PROBATIONS } from "@creel/shared/kinds/probation";
import type { NodeConnector } from "@creel/shared/tls";
import type { Controller } from "../../controllers/controller.ts";
import { changesOf, probationOf } from "../../store/mod.ts";
import { NodeConnections } from "./nodes.ts";
import { Watch } from "./watch.ts";

/** After a watch has failed. */
const RETRY_MS = 1_000;

/** Keeps a {@link Watch} for each service on probation. */
export function probations(peers: NodeConnector): Controller {
  /** By the ids of their services. */
  const watches = new Map<string, Watch>();
  return {
    concerns: (changes) =>
      changesOf(PROBATIONS, changes).length > 0 ||
      changes.services.size > 0 ||
      (watches.size > 0 && changes.tasks.values().some(({ after }) => after && watches.has(after.serviceId))),
    async run(context) {
      const { clock, logger, signal } = context;
      const view = context.view();
      for (const watch of watches.values()) watch.wake();
      for (const { id } of view.of(PROBATIONS).list()) {
        const service = view.service(id);
        const probation = service && probationOf(view, service);
        if (!probation || probation.passed || probation.fault || watches.has(id)) continue;
        const nodes = new NodeConnections(peers, logger);
        const watch = new Watch(probation, context, nodes);
        watches.set(id, watch);
        const end = (pause: number) => {
          nodes.close();
          watches.delete(id);
          // the next deployment may have put the service on probation again
          if (!signal.aborted) clock.after(pause, () => context.wake());
        };
        watch.run().then(
          () => end(0),
          (error: unknown) => {
            if (!signal.aborted)
              logger.warn({ service: id, error: messageOf(error) }, "could not watch a probation; retrying");
            end(RETRY_MS);
          },
        );
      }
      return undefined;
    },
  };
}
