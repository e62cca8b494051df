import type { Round, Violation } from "../observation.ts";
import { availability } from "./availability.ts";
import { canaries, withoutEndedCanary } from "./canaries.ts";
import { keptRoom, renaming } from "./capacity.ts";
import { data } from "./data.ts";
import type { Checker, Report } from "./facts.ts";
import { placement } from "./placement.ts";
import { protections } from "./protections.ts";
import { releases } from "./releases.ts";
import { replacements } from "./replacements.ts";
import { requests } from "./requests.ts";

/** The numbers with which the names of the checks begin. */
export const GUARANTEES: string[] = ["1", "2", "3", "4", "5", "6", "7", "8", "9"];

/** Judges each round of a history by what its users have asked for. It shares no code with the managers. */
export class Oracle {
  /** How often each guarantee applied. */
  readonly checked = new Map<string, number>();
  readonly #canaries = canaries();
  readonly #checkers: Checker[] = [
    replacements(),
    placement,
    availability,
    releases(),
    data(),
    protections(),
    requests,
    keptRoom(),
    renaming(),
  ];

  check(round: Round): Violation[] {
    const violations: Violation[] = [];
    const report: Report = (check, detail, isStillTrue) => {
      const [guarantee = ""] = check.split("-");
      this.checked.set(guarantee, (this.checked.get(guarantee) ?? 0) + 1);
      if (detail) violations.push({ check, detail, ...(isStillTrue && { isStillTrue }) });
    };
    this.#canaries(round, report);
    const compared = withoutEndedCanary(round);
    for (const checker of this.#checkers) checker(compared, report);
    return violations;
  }
}
