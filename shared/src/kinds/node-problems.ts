import { NodeProblem, type Symptom, SymptomKind } from "../gen/creel/cluster/v1/node_problems.ts";
import { defineKind } from "./kind.ts";

export const NODE_PROBLEMS = defineKind("node-trouble", NodeProblem);

/** Whether the symptom affects overlay traffic between containers. */
export function isOverlaySymptom({ kind }: Pick<Symptom, "kind">): boolean {
  const { SYMPTOM_OVERLAY, SYMPTOM_LARGE_PACKETS, SYMPTOM_ENCRYPTED } = SymptomKind;
  return kind === SYMPTOM_OVERLAY || kind === SYMPTOM_LARGE_PACKETS || kind === SYMPTOM_ENCRYPTED;
}

/** Whether the symptom concerns the machine's disk, CPU or clock, rather than the network. */
export function isMachineSymptom({ kind }: Pick<Symptom, "kind">): boolean {
  const { SYMPTOM_SLOW_DISK, SYMPTOM_STARVED, SYMPTOM_CLOCK } = SymptomKind;
  return kind === SYMPTOM_SLOW_DISK || kind === SYMPTOM_STARVED || kind === SYMPTOM_CLOCK;
}

/** The UDP port of encrypted networks, derived from the VXLAN port as in the engine. */
export function tunnelPort(dataPathPort: number): number {
  return dataPathPort === 65535 ? dataPathPort - 1 : dataPathPort + 1;
}
