import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { CHECK_FAILURES } from "@creel/shared/members";
import { memberNames } from "../../orchestration/loops/member-stops.ts";
import { addressedTasks, wantedReplicas } from "../../state/feature-state/mod.ts";
import { hasMemberCheck } from "../../state/serving/members.ts";
import { acceptsTraffic, type StoreView } from "../../state/store/mod.ts";

const RESULTS: Record<number, string> = {
  [CHECK_FAILURES.timeout]: "timed out",
  [CHECK_FAILURES.notStarted]: "cannot be started",
  126: "exits with code 126: the command is not executable",
  127: "exits with code 127: command not found in the image",
};
const MAX_RESULTS = 5;

/** Whether the service should have members, but none passes the check that assigns the service's address. */
export function lacksAddress(view: StoreView, service: Service): boolean {
  return (
    hasMemberCheck(service) && wantedReplicas(view, service) > 0 && addressedTasks(view, service).length === 0
  );
}

/** The check results of the healthy members, one line per exit code. */
export function checkResults(view: StoreView, service: Service): string[] {
  const healthy = view.recordsOfService(service.id).filter(acceptsTraffic);
  return [...Map.groupBy(healthy, ({ checkExit }) => checkExit)]
    .slice(0, MAX_RESULTS)
    .map(([exit, tasks]) => {
      const result = exit === undefined ? "has not run yet" : (RESULTS[exit] ?? `exits with code ${exit}`);
      const slots = tasks.map(({ slot }) => slot).sort((a, b) => a - b);
      return `the check of ${memberNames(service, slots)} ${result}`;
    });
}

/** Why no member has the address. */
export function unaddressedText(view: StoreView, service: Service): string {
  return `no member has the service's address: ${checkResults(view, service).join("; ") || "none is healthy"}`;
}
