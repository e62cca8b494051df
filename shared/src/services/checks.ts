import { type Answer, type Check, Outcome } from "../gen/creel/cluster/v1/probation.ts";

/** Describes a failed readiness check as a phrase that follows the task's name: "responds to GET / with 500". */
export function describeCheckResponse({ port, path }: Check, { outcome, status }: Answer): string {
  const on = port === 0 ? "" : ` on port ${port}`;
  if (outcome === Outcome.OUTCOME_ANSWERED) return `responds to GET ${path} with ${status}`;
  if (outcome === Outcome.OUTCOME_REFUSED) return `accepts no connections${on}`;
  if (outcome === Outcome.OUTCOME_TIMEOUT)
    return `accepts connections${on}, but does not respond to GET ${path}`;
  return `closes the connection${on} without responding to GET ${path}`;
}
