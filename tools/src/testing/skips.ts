import type { PackageName } from "./packages.ts";
import type { Stage } from "./stage.ts";

/** A stage, or one of its files, that cannot run on this machine. */
export interface Skip {
  name: string;
  reason: string;
}

/** Separates what can run from what cannot. `noContainers` is the reason why this machine cannot run containers. */
export function withoutSkipped(
  selected: Stage[],
  whyUnavailable: (need: PackageName) => string | undefined,
  noContainers?: string,
): { stages: Stage[]; skipped: Skip[] } {
  const skipped: Skip[] = [];
  const firstReason = (needs: PackageName[] = []): string | undefined =>
    needs.map(whyUnavailable).find(Boolean);
  const runs = (name: string, reason: string | undefined): boolean => {
    if (reason) skipped.push({ name, reason });
    return !reason;
  };
  const stages = selected.flatMap((stage) => {
    if (!runs(stage.name, (stage.root && noContainers) || firstReason(stage.needs))) return [];
    if (!stage.files) return [stage];
    const files = stage.files.filter((file) => runs(file, firstReason(stage.fileNeeds?.[file])));
    return files.length > 0 ? [{ ...stage, files }] : [];
  });
  return { stages, skipped };
}
