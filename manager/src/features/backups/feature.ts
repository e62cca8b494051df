import type { ManagerFeature } from "../../feature.ts";
import { workflowLoop } from "../../orchestration/runner/loop.ts";
import { VolumeAdmin } from "./admin.ts";
import { StreamController } from "./continuous/controller.ts";
import { RewindController } from "./lineage/controller.ts";
import { rewindProblems } from "./lineage/rewinds.ts";
import { VolumeController } from "./operations/controller.ts";
import { VOLUME_OPERATIONS } from "./operations/phases.ts";
import { dataWithoutBackups, detectBackupProblems, servicesOnHold } from "./status.ts";
import { volumeCauses } from "./why.ts";
import { BACKUP_WRITES } from "./writes.ts";

/** Backups, restores and moves of volumes. */
export const backups = {
  writes: BACKUP_WRITES,
  loops: ({ isDryRun }) => (isDryRun ? [] : [{ name: "volume holds", run: workflowLoop(VOLUME_OPERATIONS) }]),
  controllers: () => ({
    "volume operations": new VolumeController(),
    "log streams": new StreamController(),
    rewinds: new RewindController(),
  }),
  serviceCauses: (view, service) =>
    volumeCauses(view, (instance) => instance?.services.includes(service) ?? false),
  // Problems with the cluster state backup are attributed to the managers.
  nodeCauses: (view, node) =>
    volumeCauses(view, (instance) => (instance ? instance.nodeId === node.id : node.manager !== undefined)),
  problems: ({ view, now }) => [...rewindProblems(view), ...detectBackupProblems(view, now)],
  risks: dataWithoutBackups,
  servicesOnHold,
  serve: (manager) => new VolumeAdmin(manager),
} satisfies ManagerFeature;
