import { invalid } from "../errors/error.ts";
import type { Settings } from "./settings.ts";
import type { PolicySpec } from "./spec.ts";

/** A preference for the nodes that run another service of the stack, or for those that do not. */
export interface Affinity {
  kind: "near" | "away";
  /** As written in the label. */
  name: string;
}

/** Resolves the affinity labels. Throws if they contradict each other. */
export function resolveAffinities(settings: Settings, { mode }: PolicySpec): Affinity[] {
  const near = new Set(settings.get("creel.affinity.near"));
  const away = new Set(settings.get("creel.affinity.away"));
  const [both] = near.intersection(away);
  if (both) throw invalid(`the labels creel.affinity.near and creel.affinity.away both name ${both}`);
  if (mode?.$case === "global" || mode?.$case === "globalJob") {
    for (const label of ["creel.affinity.near", "creel.affinity.away"] as const)
      settings.unused(label, "runs on every node");
    return [];
  }
  return [
    ...[...near].map((name): Affinity => ({ kind: "near", name })),
    ...[...away].map((name): Affinity => ({ kind: "away", name })),
  ];
}
