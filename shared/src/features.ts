import type { Node } from "./gen/creel/cluster/v1/objects.ts";

/**
 * What nodes can do that older releases cannot, each with the feature level from which they can. Nodes report their level in
 * their description; those that report none have level 0.
 */
export const FEATURES = {
  /** Managers store where the data of volumes is. */
  volumeRecords: 1,
} as const;

/** The level of this release. */
export const FEATURE_LEVEL = 1;

/** The managers that would not understand the feature's actions. */
export function managersWithout(feature: keyof typeof FEATURES, nodes: Node[]): Node[] {
  return nodes.filter(
    ({ manager, description }) => manager && (description?.featureLevel ?? 0) < FEATURES[feature],
  );
}
