import { OPERATIONS } from "@creel/shared/kinds/backups";
import type { ManagerFeature } from "../../feature.ts";
import { workflowLoop } from "../../workflows/loop.ts";
import { VolumeController } from "./controller.ts";
import { VOLUME_OPERATIONS } from "./phases.ts";

/** Executes the stored operations on volumes: backups, restores, moves and promotions of standby copies. */
export const volumeOperations = {
  loops: ({ isDryRun }) => (isDryRun ? [] : [{ name: "volume holds", run: workflowLoop(VOLUME_OPERATIONS) }]),
  controllers: () => ({ "volume operations": new VolumeController() }),
  storedTimes: [{ kind: OPERATIONS, events: ["phaseSince", "stoppedAt"] }],
} satisfies ManagerFeature;
