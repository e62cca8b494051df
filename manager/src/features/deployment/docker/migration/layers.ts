// Transfers the containers' writable layers. See worker/src/docker/layers.ts.

import { messageOf } from "@creel/shared";
import type { LayerStep, Migration } from "@creel/shared/gen/cluster/v1/docker.ts";
import type { ProcedureStep } from "../../../base/procedures/procedure.ts";
import { replacedAt } from "../../../data/volume-operations/move-and-restore.ts";
import { plansOf, runInDocker, settleAllOrThrow } from "./work.ts";

const containersOf = (data: Migration) =>
  plansOf(data).flatMap((plan) => plan.containers.filter(({ layer }) => layer));

/** A step that applies `action` to every container's layer. */
export function layerStep(
  action: LayerStep["action"],
  applies: (data: Migration) => boolean = () => true,
): ProcedureStep<Migration> {
  return {
    name: `layers-${action}`,
    applies: (data) => applies(data) && containersOf(data).length > 0,
    async perform(round, io) {
      const { data, procedure } = round;
      const images = plansOf(data).flatMap((plan) => plan.images);
      const suffix = replacedAt(procedure.meta?.createdAt ?? 0);
      const outcome = {
        isForward: data.direction === "forward",
        isRollback: data.failure !== "",
        redeploys: data.redeploys,
      };
      const work = containersOf(data).map((container) => {
        const image = images.find(({ id }) => id === container.layer?.imageId)?.digest ?? "";
        const value = { action, container, image, suffix, ...outcome };
        return runInDocker(round, io, container.nodeId, { $case: "layer", value });
      });
      try {
        return { warnings: (await settleAllOrThrow(work)).flatMap(({ warnings }) => warnings) };
      } catch (error) {
        if (action !== "release") throw error;
        return { warnings: [`A node may have kept a copy of a container's files: ${messageOf(error)}`] };
      }
    },
  };
}
