import { InvalidArgumentError } from "commander";

/** Parses a share of the visitors into percent. The sign is required, since 1 could also mean all visitors, or one replica. */
export function parseShare(text: string): number {
  const percent = Number.parseFloat(text);
  if (!/^\d{1,3}(\.\d{1,2})?%$/.test(text) || percent > 100)
    throw new InvalidArgumentError("expected a share of the visitors from 0% to 100% (10%, 0.5%)");
  return percent;
}
