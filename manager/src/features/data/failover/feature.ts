import { invalid } from "@creel/shared";
import type { OperationsStarted } from "@creel/shared/api/cluster-volumes";
import type { FailoverStatus } from "@creel/shared/api/failover";
import { write } from "@creel/shared/kind";
import { FAILOVERS } from "@creel/shared/kinds/failover";
import { writable } from "../../../control/writes.ts";
import type { ManagerFeature } from "../../../feature.ts";
import { VolumeAdmin } from "../backups/admin.ts";
import { FailoverController } from "./controller.ts";
import { failoverGroups } from "./policy.ts";
import { failoverCauses, failoverProblems, failoverRisks, statusOf } from "./report.ts";
import { promotionOf } from "./restore.ts";
import { spareImages } from "./spare-images.ts";
/** Automatic failover of services with volumes. */
export const failover = {
  writes: [
    writable(FAILOVERS, () => {
      throw invalid("only the leader records a failover");
    }),
  ],
  controllers: (manager) => ({
    failover: new FailoverController(manager),
    "spare images": spareImages(),
  }),
  problems: ({ view, now }) => failoverProblems(view, now),
  serviceCauses: failoverCauses,
  risks: failoverRisks,
  serve: (manager) => ({
    /** Moves a service, or the volume of this name, to its standby copy. */
    async promote(name: string, acceptLoss: boolean): Promise<OperationsStarted> {
      const view = await manager.replica.linearizableView();
      return await new VolumeAdmin(manager).restore(promotionOf(view, name, acceptLoss));
    },
    async list(): Promise<FailoverStatus[]> {
      const view = await manager.replica.linearizableView();
      return failoverGroups(view).map((group) => statusOf(view, group, manager.clock.now()));
    },
    /** Clears the problems of a service's failovers, or of all. Returns their services. */
    async acknowledge(service?: string): Promise<string[]> {
      const all = (await manager.replica.linearizableView()).list(FAILOVERS);
      const found = all.filter(
        ({ serviceId, serviceName }) => !service || [serviceId, serviceName].includes(service),
      );
      if (service && found.length === 0) throw invalid(`service ${service} has no failover to acknowledge`);
      if (found.length > 0) await manager.control(write(found.map(({ id }) => FAILOVERS.remove(id))));
      return [...new Set(found.map(({ serviceName }) => serviceName))];
    },
  }),
} satisfies ManagerFeature;
