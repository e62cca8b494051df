import { durationParts } from "@creel/shared/duration";
import { quote } from "../../values/go-format.ts";
import { syntaxError } from "../error.ts";

/** The maximum of Go's `time.Duration`: 292 years. */
const MAX = 2 ** 63;

/** Reads a duration like `1m30s`. Returns nanoseconds. */
export function parseDuration(text: string): number {
  const [, sign, amount = ""] = /^([-+]?)(.*)$/s.exec(text)!;
  if (amount === "0") return 0;
  const parts = durationParts(amount);
  if (!parts) throw syntaxError(`invalid duration ${quote(text)}: write it like 30s or 1m30s`);
  let total = 0;
  for (const { unit, nanos } of parts) {
    if (unit === "") throw syntaxError(`missing unit in duration ${quote(text)}: write it like 30s or 1m30s`);
    // Docker rejects days and weeks
    if (nanos === undefined || unit === "d" || unit === "w")
      throw syntaxError(`unknown unit ${quote(unit)} in duration ${quote(text)}: use ms, s, m or h`);
    total += nanos;
  }
  if (total >= MAX) throw syntaxError(`the duration ${quote(text)} is too long`);
  return Math.trunc(sign === "-" ? -total : total);
}
