// Causes and problems of services whose replicas are members of their own cluster, for `creel why` and `creel status`.
import { maxOf, type WhyCause } from "@creel/shared";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { newCause, nodeName, taskName } from "../../../diagnostics/causes/format.ts";
import { checkResults, lacksAddress, unaddressedText } from "../../../diagnostics/causes/members.ts";
import {
  type DetectedProblem,
  type DiagnosticContext,
  serviceSubject,
} from "../../../diagnostics/causes/problem.ts";
import { memberNames, memberWaits, rosterOf } from "../../../orchestration/loops/member-stops.ts";
import { addressedTasks } from "../../../state/feature-state/mod.ts";
import { hasMemberCheck, hasMembers, passingMembers } from "../../../state/serving/members.ts";
import type { StoreView } from "../../../state/store/mod.ts";

/** Allows time for the members to elect a primary. */
const ALERT_DELAY_MS = 60_000;

/**
 * Lists the members that are waiting, and those that serve the service's address. With `nodeId`, lists only the waits on that
 * node.
 */
export function memberCauses(view: StoreView, service: Service, nodeId?: string): WhyCause[] {
  if (!hasMembers(service)) return [];
  const waits = memberWaits(view, service)
    .filter(({ task }) => nodeId === undefined || task.nodeId === nodeId)
    .map(({ task, text }) =>
      newCause("member-wait", view.time, text, { tasks: [taskName(view, task)], count: 1 }),
    );
  if (nodeId !== undefined || !hasMemberCheck(service)) return waits;
  if (lacksAddress(view, service))
    return [...waits, newCause("member-address", lastChange(view, service), unaddressedText(view, service))];
  const addressed = addressedTasks(view, service).map((task) => {
    const text = `${memberNames(service, [task.slot])} on ${nodeName(view, task.nodeId)} has the service's address`;
    return newCause("member-address", task.updatedAt, text);
  });
  const multiplePrimaries = describeMultiplePrimaries(view, service);
  return [
    ...waits,
    ...addressed,
    ...(multiplePrimaries ? [newCause("member-address", 0, multiplePrimaries)] : []),
  ];
}

/** Reports changes blocked by a missing member, a service address without a member, and multiple primaries. */
export function memberProblems({ view }: DiagnosticContext): DetectedProblem[] {
  return view
    .services()
    .filter(hasMembers)
    .flatMap((service) => {
      const Subject = serviceSubject(service);
      const since = lastChange(view, service);
      const common = { Subject, since, alertDelay: ALERT_DELAY_MS };
      const problems: DetectedProblem[] = [];
      const waits = memberWaits(view, service);
      if (waits[0])
        problems.push({
          ...common,
          ID: `members/${service.id}`,
          Kind: "member-waits",
          // A member that stays missing is reported separately.
          Severity: "pending",
          Summary: `${Subject.Name}: ${waits[0].text}`,
          causes: () => waits.slice(1).map(({ text }) => text),
        });
      const { healthy, missing } = rosterOf(view, service);
      const multiplePrimaries = describeMultiplePrimaries(view, service);
      const ofAddress = { ...common, ID: `address/${service.id}`, Kind: "member-address" } as const;
      if (lacksAddress(view, service) && healthy.length > 0)
        problems.push({
          ...ofAddress,
          Severity: "critical",
          Summary: `the address of ${Subject.Name} points to no member`,
          causes: () => [
            ...checkResults(view, service),
            ...(missing.length > 0 ? [`missing: ${memberNames(service, missing)}`] : []),
          ],
        });
      else if (multiplePrimaries)
        problems.push({
          ...ofAddress,
          Severity: "warning",
          Summary: `${Subject.Name} has several primaries`,
          causes: () => [multiplePrimaries],
        });
      return problems;
    });
}

function describeMultiplePrimaries(view: StoreView, service: Service): string | undefined {
  const slots = passingMembers(view, service).map(({ slot }) => slot);
  return service.spec.task.members?.hasPrimary && slots.length > 1
    ? `${memberNames(service, slots)} pass the check for the primary; only the first of them gets connections`
    : undefined;
}

function lastChange(view: StoreView, service: Service): number {
  return maxOf(
    view.recordsOfService(service.id).map(({ updatedAt }) => updatedAt),
    service.meta?.updatedAt ?? 0,
  );
}
