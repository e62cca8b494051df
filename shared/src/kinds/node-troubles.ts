import { NodeTrouble, type Symptom, SymptomKind } from "../gen/creel/cluster/v1/node_troubles.ts";
import { defineKind } from "../kind.ts";

export const NODE_TROUBLES = defineKind("node-trouble", NodeTrouble);

/** Whether containers notice it. */
export function isOnOverlay({ kind }: Pick<Symptom, "kind">): boolean {
  return kind === SymptomKind.SYMPTOM_OVERLAY || kind === SymptomKind.SYMPTOM_LARGE_PACKETS;
}
