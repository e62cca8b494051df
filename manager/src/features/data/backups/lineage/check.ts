// Compares data with its copies before any of them is overwritten or deleted. shared/src/data/lineage.ts has the table.
import { append, retryOutOfSequence } from "@creel/shared";
import type { Lineage } from "@creel/shared/gen/cluster/v1/lineage.ts";
import { write } from "@creel/shared/kind";
import { STANDBY_COPIES } from "@creel/shared/kinds/standby";
import { isRewound, relationTo } from "@creel/shared/lineage";
import type { ControllerContext } from "../../../../orchestration/controllers/controller.ts";
import { keptStandby } from "../../../../state/locations/mod.ts";
import { writersOf } from "../../../volume-inventory/labels.ts";
import type { Listing } from "../../../volume-inventory/steps.ts";
import { runVolumeStep } from "../../../volume-inventory/steps.ts";
import type { VolumeInstance } from "../../../volume-inventory/volume-instance.ts";
import { evidenceOf } from "./evidence.ts";
import { rewindWrites } from "./rewinds.ts";
import { unknownOriginWrites } from "./unknown-origin.ts";

const TIMEOUT_MS = 60_000;

export interface CheckOptions {
  /** Begins a new generation, for a copy that is being made. */
  advance?: boolean;
  /** Also reads the lineage of data that has no copy. */
  readsAll?: boolean;
  /** The writers have stopped. */
  isFinal?: boolean;
  listing?: Listing | undefined;
}

/**
 * Reads the lineage of one node's instances, by name. Keeps each standby copy that they do not descend from, and records
 * rewinds and unknown origins. Data that services only read has no lineage.
 */
export async function checkLineage(
  context: ControllerContext,
  instances: VolumeInstance[],
  { advance = false, readsAll = advance, isFinal = false, listing }: CheckOptions = {},
): Promise<Map<string, Lineage>> {
  const { peers, signal, view } = context;
  // A copy that is recorded during the step may be ahead of its result, so the evidence is collected first.
  const all = instances
    .map((instance) => ({ instance, evidence: evidenceOf(view(), instance, listing) }))
    .filter(
      ({ instance: { services, name }, evidence }) =>
        evidence.length > 0 || (readsAll && writersOf(services, name).length > 0),
    );
  if (!all[0]) return new Map();
  const node = view().requireNode(all[0].instance.nodeId);
  const places = all.map(({ instance: { name, createdAt }, evidence }) => ({
    name,
    createdAt,
    known: evidence.map(({ generation }) => generation),
  }));
  const step = { $case: "lineage", value: { places, advance, isFinal } } as const;
  const result = await runVolumeStep(peers, node, step, { signal, timeoutMs: TIMEOUT_MS });
  const lineages = new Map(Object.entries(result.lineages));
  for (const { instance, evidence } of all) {
    const lineage = lineages.get(instance.name);
    const newer = evidence.filter(({ generation }) => lineage && isRewound(lineage, generation));
    await retryOutOfSequence(async () => {
      const kept = evidence.flatMap(({ standby, generation }) => {
        const relation = relationTo(lineage, generation);
        const stored = view()
          .of(STANDBY_COPIES)
          .get(standby?.id ?? "");
        if (relation === "descends" || !stored || stored.generation !== standby?.generation) return [];
        const isChosen = (lineage?.chosenAt ?? 0) >= generation.time;
        const reason = relation === "unrelated" && !isChosen ? "unrelated" : "newer";
        return [STANDBY_COPIES.remove(stored.id, stored.meta?.version), keptStandby(stored, reason)];
      });
      const writes = [...kept, ...(lineage ? rewindWrites(view(), instance, lineage, newer) : [])];
      if (lineage) append(writes, unknownOriginWrites(view(), instance, lineage));
      if (writes.length > 0) await context.propose([write(writes)]);
    });
  }
  return lineages;
}
