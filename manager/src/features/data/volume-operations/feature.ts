import { OPERATIONS } from "@creel/shared/kinds/backups";
import type { ManagerFeature } from "../../../feature.ts";
import { asFinishedOperation, isActive } from "../../../state/locations/mod.ts";
import { workflowLoop } from "../../../workflows/loop.ts";
import { VolumeController } from "./controller.ts";
import { VOLUME_OPERATIONS } from "./phases.ts";

/** Executes the stored operations on volumes: backups, restores, moves and promotions of standby copies. */
export const volumeOperations = {
  loops: ({ isDryRun }) => (isDryRun ? [] : [{ name: "volume holds", run: workflowLoop(VOLUME_OPERATIONS) }]),
  controllers: () => ({ "volume operations": new VolumeController() }),
  storedTimes: [{ kind: OPERATIONS, events: ["phaseSince", "stoppedAt"] }],
  // An operation that was in progress at the time of the backup fails, so that it does not run again.
  restoreRecord(object) {
    const operation = object.kind === OPERATIONS.name ? OPERATIONS.decode(object.value) : undefined;
    if (!operation || !isActive(operation)) return object;
    const message = "the cluster was restored from a backup of that time";
    const failed = asFinishedOperation(operation, false, message, operation.phaseSince);
    return { ...object, value: OPERATIONS.put(failed).value };
  },
} satisfies ManagerFeature;
