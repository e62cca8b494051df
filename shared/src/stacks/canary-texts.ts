// The texts about a canary that the command line, the dashboard and the managers share.
import type { Canary, CanaryService, VersionFigures } from "../api/canaries.ts";

/** Whether the canary has neither been promoted nor ended. */
export function isOpen(canary: Canary | undefined): canary is Canary & { State: "starting" | "holding" } {
  return canary?.State === "starting" || canary?.State === "holding";
}

/** Such as "gets 10% of the visitors". It follows the canary's name. */
export function shareText({ State, Percent, ServedPercent, PromotedBy }: Canary): string {
  const had = ServedPercent === undefined ? "before it had visitors" : `at ${ServedPercent}% of the visitors`;
  if (State === "promoted") return `was promoted${PromotedBy ? ` by ${PromotedBy}` : ""} ${had}`;
  if (State === "ended") return `ended ${had}`;
  if (ServedPercent === undefined) return `is starting, and will get ${Percent}% of the visitors`;
  return `gets ${ServedPercent}% of the visitors${State === "starting" ? `, and will get ${Percent}%` : ""}`;
}

/** One version of a service. A figure is "unknown" if it was not measured, and "-" if there was no request to take it from. */
export interface VersionRow {
  service: string;
  version: "old" | "new";
  requests: string;
  errors: string;
  median: string;
  p95: string;
}

/** The old and the new version of each service. */
export function versionRows(services: CanaryService[]): VersionRow[] {
  return services.flatMap(({ Name: service, Old, New }): VersionRow[] => [
    { service, version: "old", ...figureTexts(Old) },
    { service, version: "new", ...figureTexts(New) },
  ]);
}

function figureTexts(figures: VersionFigures | undefined): Omit<VersionRow, "service" | "version"> {
  if (!figures) return { requests: "unknown", errors: "unknown", median: "unknown", p95: "unknown" };
  const { Requests, Errors, MedianMs, P95Ms } = figures;
  if (Requests === 0) return { requests: "0", errors: "-", median: "-", p95: "-" };
  return {
    requests: String(Requests),
    errors: `${Errors} (${rounded((100 * Errors) / Requests)}%)`,
    median: latencyText(MedianMs),
    p95: latencyText(P95Ms),
  };
}

/** Keeps two significant digits of a small value, so that a rare error is not shown as 0%. */
const rounded = (value: number): number => (value < 10 ? Number(value.toPrecision(2)) : Math.round(value));

function latencyText(ms: number | undefined): string {
  if (ms === undefined) return "unknown";
  return ms < 1000 ? `${rounded(ms)}ms` : `${rounded(ms / 1000)}s`;
}

/** Such as "shop_worker waits for the promotion: it has no route". */
export function waitingLines({ Waiting }: Pick<Canary, "Waiting">): string[] {
  return Waiting.map(({ Name, Reason }) => `${Name} waits for the promotion: it ${Reason}`);
}
