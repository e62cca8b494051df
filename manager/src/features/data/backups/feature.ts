import { BACKUP_CONFIGS, BACKUP_RECORDS } from "@creel/shared/kinds/backups";
import type { ManagerFeature } from "../../../feature.ts";
import { VolumeAdmin } from "./admin.ts";
import { StreamController } from "./continuous/controller.ts";
import { RewindController } from "./lineage/controller.ts";
import { rewindProblems } from "./lineage/rewinds.ts";
import { unknownOriginRisks } from "./lineage/unknown-origin.ts";
import { dataWithoutBackups, detectBackupProblems, servicesOnHold } from "./status.ts";
import { volumeCauses } from "./why.ts";
import { BACKUP_WRITES } from "./writes.ts";

/** What is backed up, and what can be restored. Its requests store operations, which `volume-operations/` executes. */
export const backups = {
  writes: BACKUP_WRITES,
  controllers: () => ({
    "log streams": new StreamController(),
    rewinds: new RewindController(),
  }),
  serviceCauses: (view, service) =>
    volumeCauses(view, (instance) => instance?.services.includes(service) ?? false),
  // Problems with the cluster state backup are attributed to the managers.
  nodeCauses: (view, node) =>
    volumeCauses(view, (instance) => (instance ? instance.nodeId === node.id : node.manager !== undefined)),
  problems: ({ view, now }) => [...rewindProblems(view), ...detectBackupProblems(view, now)],
  risks: (view) => [...unknownOriginRisks(view), ...dataWithoutBackups(view)],
  servicesOnHold,
  serve: (manager) => new VolumeAdmin(manager),
  storedTimes: [
    { kind: BACKUP_CONFIGS, events: ["backedUpUntil", "verifiedUntil"] },
    { kind: BACKUP_RECORDS, events: ["at"] },
  ],
} satisfies ManagerFeature;
