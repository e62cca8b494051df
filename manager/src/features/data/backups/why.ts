import type { WhyCause } from "@creel/shared";
import { BACKUP_RECORDS, LOG_STREAMS, OPERATIONS } from "@creel/shared/kinds/backups";
import { newCause } from "../../../diagnostics/causes/format.ts";
import { failsOver, replacementOf, replacementText, restoreOffer } from "../../../state/locations/mod.ts";
import type { StoreView } from "../../../state/store/mod.ts";
import { allInstances } from "../../volume-inventory/instances.ts";
import type { VolumeInstance } from "../../volume-inventory/volume-instance.ts";
import { streamProblems } from "./continuous/status.ts";
import { describeOperation } from "./describe.ts";
import { backupFailures } from "./problems.ts";

/**
 * Causes for `creel why` on the matching volumes: moves and restores in progress, restore advice for lost data, and failed
 * backups.
 */
export function volumeCauses(
  view: StoreView,
  matches: (instance: VolumeInstance | undefined) => boolean,
): WhyCause[] {
  if (view.of(OPERATIONS).size + view.of(BACKUP_RECORDS).size + view.of(LOG_STREAMS).size === 0) return [];
  const instances = allInstances(view).filter(matches);
  const operations = new Set(instances.flatMap(({ name }) => replacementOf(view, name) ?? []));
  const lost = instances.filter(
    ({ name, state }) => state !== "present" && state !== "unknown" && !replacementOf(view, name),
  );
  return [
    ...[...operations].map((operation) => {
      const text = `${replacementText(view, operation)}: ${describeOperation(view, operation).Message}`;
      return newCause("volume-operation", operation.phaseSince, text);
    }),
    ...lost.flatMap(({ name, copy }) => {
      const offer = copy && !failsOver(view, name, copy) && restoreOffer(view, name, copy);
      return offer
        ? newCause("volume-lost", 0, `if the data of volume ${name} is permanently lost, ${offer}`)
        : [];
    }),
    ...[...backupFailures(view), ...streamProblems(view)]
      .filter(({ instance }) => matches(instance))
      .map(({ at, text }) => newCause("backup-failed", at, text)),
  ];
}
