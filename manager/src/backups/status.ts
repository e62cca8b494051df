import { minOf } from "@creel/shared";
import type { Finding } from "../causes/finding.ts";
import type { StoreView } from "../store/mod.ts";
import { isActive, operationsIn, replacementOf, replacesData } from "../volumes/mod.ts";
import { backupProblems } from "./describe.ts";
import { allRecordedHoldings } from "./inventory.ts";

const MAX_CAUSES = 8;
/** Backups that fail for one reason do so one after the other. */
const PATIENCE_MS = 10_000;

/** All failed backups are one problem, as a repository that is away lets each of them fail. */
export function backupFindings(view: StoreView): Finding[] {
  const problems = backupProblems(view);
  if (problems.length === 0) return [];
  const more = problems.length > MAX_CAUSES ? [`and ${problems.length - MAX_CAUSES} more`] : [];
  return [
    {
      ID: "backups",
      Kind: "backup-failed",
      Severity: "warning",
      Subject: { Kind: "backups", ID: "", Name: "backups" },
      Summary: problems.length === 1 ? "a backup has failed" : `${problems.length} backups have failed`,
      since: minOf(problems.map(({ at }) => at)),
      patience: PATIENCE_MS,
      causes: () => [...problems.slice(0, MAX_CAUSES).map(({ text }) => text), ...more],
    },
  ];
}

/** The ids of the services that may stand still because a user moves or restores their volumes. */
export function servicesOnHold(view: StoreView): Set<string> {
  if (!operationsIn(view).some((operation) => isActive(operation) && replacesData(operation)))
    return new Set();
  const held = allRecordedHoldings(view).filter(({ name }) => replacementOf(view, name));
  return new Set(held.flatMap(({ services }) => services.map(({ id }) => id)));
}
