// Locally built images are in no registry. If only the failed node had one, the data would fail over but its service could not
// start.

import { compareIds, elapsed, messageOf } from "@creel/shared";
import type { ContainerSpec, Node, Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { StandbyStep } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { digestOf } from "@creel/shared/image-reference";
import { policyOf } from "@creel/shared/policy";
import type { Controller } from "../../../orchestration/controllers/controller.ts";
import { fitsSpec } from "../../../orchestration/scheduler/mod.ts";
import { acceptsTasks, isLive, isReady, type StoreView, stackOf } from "../../../state/store/mod.ts";
import { runVolumeStep } from "../../volume-inventory/steps.ts";
import { failoverGroups, usesFailover } from "./policy.ts";

const COPIES = 2;
const TICK_MS = 10_000;
/** Fetch again periodically, since the image may have been pruned. */
const REFETCH_MS = { fetched: 600_000, failed: 60_000 };
const TIMEOUT_MS = 1_800_000;

/** Keeps all images of a stack with failover on two nodes. */
export function spareImages(): Controller {
  const dueAt = new Map<string, number>();
  return {
    concerns: ({ services }) =>
      dueAt.size > 0
        ? services.size > 0
        : services.values().some(({ after }) => after && policyOf(after.spec).failover),
    async run({ view, peers, clock, signal, logger }) {
      const wanted = wantedCopies(view());
      for (const key of dueAt.keys()) if (!wanted.has(key)) dueAt.delete(key);
      for (const [key, { node, container }] of wanted) {
        if (elapsed(clock) < (dueAt.get(key) ?? -Infinity) || !isReady(view().node(node.id))) continue;
        const value = StandbyStep.fromPartial({ action: "prefetch", copy: {}, prefetch: [container] });
        try {
          await runVolumeStep(peers, node, { $case: "standby", value }, { signal, timeoutMs: TIMEOUT_MS });
          dueAt.set(key, elapsed(clock) + REFETCH_MS.fetched);
        } catch (error) {
          signal.throwIfAborted();
          logger.warn(
            { node: node.id, image: container.image, error: messageOf(error) },
            "cannot copy an image for a failover",
          );
          dueAt.set(key, elapsed(clock) + REFETCH_MS.failed);
        }
      }
      return usesFailover(view()) ? clock.now() + TICK_MS : undefined;
    },
  };
}

function wantedCopies(view: StoreView): Map<string, { node: Node; container: ContainerSpec }> {
  const ownerOf = (service: Service): string => stackOf(service) ?? service.id;
  const owners = new Set(failoverGroups(view).map(({ service }) => ownerOf(service)));
  const copies = view
    .services()
    .filter((service) => owners.has(ownerOf(service)))
    .flatMap(({ id, spec: { task } }) => {
      const used = new Set(
        view
          .recordsOfService(id)
          .filter(isLive)
          .map(({ nodeId }) => nodeId),
      );
      return view
        .nodes()
        .filter((node) => acceptsTasks(node) && fitsSpec(task, node) && digestOf(task.container.image))
        .sort((a, b) => Number(used.has(b.id)) - Number(used.has(a.id)) || compareIds(a.id, b.id))
        .slice(0, COPIES)
        .map((node) => ({ node, container: task.container }));
    });
  return new Map(copies.map((copy) => [`${copy.node.id} ${copy.container.image}`, copy]));
}
