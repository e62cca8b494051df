import type { PolicyFact } from "@creel/shared/api/services";

/** `updates: stop-first (writes to volume data)` */
export function policyLine({ Name, Value, Reason, Guess }: PolicyFact): string {
  return `${Name}: ${Value} (${Guess ? "guess: " : ""}${Reason})`;
}

/** The warning about ineffective settings at the end of a deployment or plan. */
export function ineffectiveLines(settings: string[] = []): string[] {
  return settings.length === 0
    ? []
    : ["WARNING: these settings have no effect:", ...settings.map((text) => `  ${text}`)];
}
