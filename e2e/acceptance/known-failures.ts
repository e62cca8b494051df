// Bugs of Creel that the suite finds and that are not fixed yet. They are printed, but do not fail a run. A fix removes its entry.
import type { Invariant } from "./invariants.ts";

/** A violation, and where it happened. */
export interface Finding {
  app: string;
  events: string[];
  invariant: Invariant;
  message: string;
}

export interface KnownFailure {
  subject: string;
  apps: string[];
  event: RegExp;
  /** The violation that shows the bug. */
  symptom: [Invariant, RegExp];
  /** Accepted only in a step that also has the symptom. */
  consequences?: [Invariant, RegExp][];
  /** Events that always show it with the first of `apps`, by default on one node. A long test runs them. */
  replay?: { events: string; nodes?: number };
}

export const KNOWN_FAILURES: KnownFailure[] = [];

/** The subject of the known failure that explains one of a step's findings. */
export function knownAs(finding: Finding, ofStep: Finding[], list = KNOWN_FAILURES): string | undefined {
  const is = ({ invariant, message }: Finding, pattern: [Invariant, RegExp]): boolean =>
    invariant === pattern[0] && pattern[1].test(message);
  return list.find(
    ({ apps, event, symptom, consequences = [] }) =>
      apps.includes(finding.app) &&
      finding.events.some((name) => event.test(name)) &&
      ofStep.some((each) => is(each, symptom)) &&
      [symptom, ...consequences].some((pattern) => is(finding, pattern)),
  )?.subject;
}
