import { clusterName } from "@creel/shared/compose-names";
import type { Model } from "../model.ts";

/** Names and labels of a stack's objects in the cluster. */
export interface StackNames {
  stack: string;
  /** Adds the stack's label. */
  labels(own?: Record<string, string>): Record<string, string>;
  /** The cluster's name for a key of the compose file. */
  of(kind: "networks" | "volumes" | "secrets" | "configs", key: string): string;
}

export { clusterName };

/** The name of a service's image. Without `image`, the built image is named after the service. */
export function imageName(stack: string, key: string, image: string | undefined): string {
  return (
    image ||
    clusterName(stack, key)
      .toLowerCase()
      .replace(/[_-]{2,}/g, "_")
  );
}

/** The name in the cluster of a network of the compose file. */
export function networkName(stack: string, key: string, { networks }: Model): string {
  return networks[key]?.name ?? (networks[key]?.external ? key : clusterName(stack, key));
}
