import { minOf } from "@creel/shared";
import type { ManagerFeature } from "../../../feature.ts";
import type { Loop } from "../../../orchestration/loops/loop.ts";
import { rosterOf } from "../../../orchestration/loops/member-stops.ts";
import { hasMembers } from "../../../state/serving/members.ts";
import { memberCauses, memberProblems } from "./describe.ts";

/** Wakes the loops when a member has settled, so that the next member can be changed. */
const turns: Loop = (view, _changed, { now }) => {
  const rosters = view
    .services()
    .filter(hasMembers)
    .map((service) => rosterOf(view, service))
    .filter(({ pendingStops, settledAt }) => pendingStops.length > 0 && settledAt > now);
  return { actions: [], wakeAt: minOf(rosters.map(({ settledAt }) => settledAt)) };
};

/** Replicas that form a cluster of their own. The rule that the core's loops obey is in loops/member-stops.ts. */
export const members = {
  checkService: ({ name, task }) =>
    task.members && task.networks.length === 0
      ? [`service ${name}: its members have no DNS names without an overlay network`]
      : [],
  loops: () => [{ name: "member turns", run: turns }],
  serviceCauses: memberCauses,
  nodeCauses: (view, node) => view.services().flatMap((service) => memberCauses(view, service, node.id)),
  problems: memberProblems,
} satisfies ManagerFeature;
