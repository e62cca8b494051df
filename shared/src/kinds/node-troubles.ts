import { NodeTrouble, type Symptom, SymptomKind } from "../gen/creel/cluster/v1/node_troubles.ts";
import { defineKind } from "../kind.ts";

export const NODE_TROUBLES = defineKind("node-trouble", NodeTrouble);

/** Whether containers notice it. */
export function isOnOverlay({ kind }: Pick<Symptom, "kind">): boolean {
  const { SYMPTOM_OVERLAY, SYMPTOM_LARGE_PACKETS, SYMPTOM_ENCRYPTED } = SymptomKind;
  return kind === SYMPTOM_OVERLAY || kind === SYMPTOM_LARGE_PACKETS || kind === SYMPTOM_ENCRYPTED;
}

/** The UDP port of encrypted networks, as the engine derives it from that of VXLAN. */
export function tunnelPort(dataPathPort: number): number {
  return dataPathPort === 65535 ? dataPathPort - 1 : dataPathPort + 1;
}
