import { invalid, Semaphore } from "@creel/shared";
import type { NodeFailure } from "@creel/shared/api/failover";
import type { ManagerFeature } from "../../../feature.ts";
import { isDown } from "../../../state/store/mod.ts";
import { nodeName } from "../../../state/task-texts.ts";
import { imagesOnlyOn } from "./images.ts";
import { impactOf } from "./impact.ts";
import { simulateNodeFailure } from "./simulation.ts";

const MAX_QUEUED = 16;

/** Simulates the failure of a node and reports its impact. */
export const whatIf = {
  serve({ replica, clock, peers, rehearse }) {
    const semaphore = new Semaphore(1, MAX_QUEUED);
    return {
      /** For one node, or for each that is not down. */
      nodeFailures: (nodeId?: string): Promise<NodeFailure[]> =>
        semaphore.run(async () => {
          await replica.linearizableView();
          const [store, now] = [replica.fork(), clock.now()];
          const view = store.view();
          if (nodeId && isDown(view.node(nodeId)))
            throw invalid(`${nodeName(view, nodeId)} is down already: see creel status`);
          const failures: NodeFailure[] = [];
          for (const node of view.nodes().filter((each) => (nodeId ? each.id === nodeId : !isDown(each)))) {
            const after = await simulateNodeFailure(view, rehearse(store.fork()), node, now);
            after.lostImages = await imagesOnlyOn(peers, view, node);
            failures.push(impactOf(view, node, after, now));
          }
          return failures.sort((a, b) => a.Node.localeCompare(b.Node, "en", { numeric: true }));
        }),
    };
  },
} satisfies ManagerFeature;
