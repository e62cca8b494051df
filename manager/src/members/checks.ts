import { invalid } from "@creel/shared";
import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { MEMBERS_LABEL } from "@creel/shared/members";

/** Refuses members that could have no numbers, and returns warnings. */
export function checkMembers({ name, mode, task, update }: ServiceSpec): string[] {
  if (!task.members) return [];
  if (mode?.$case !== "replicated")
    throw invalid(
      `the label ${MEMBERS_LABEL} is for services with replicas, not for global services or jobs`,
    );
  return [
    ...(task.networks.length === 0 ? ["its members have no names without an overlay network"] : []),
    ...(update?.order === "start-first" || (update?.parallelism ?? 1) > 1
      ? ["its members are updated one at a time, and each stops first, whatever order and parallelism say"]
      : []),
  ].map((text) => `service ${name}: ${text}`);
}
