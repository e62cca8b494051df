import { createHash } from "node:crypto";
import type { Model } from "../model.ts";

/** Names and labels of a stack's objects in the cluster. */
export interface StackNames {
  stack: string;
  /** Adds the stack's label. */
  labels(own?: Record<string, string>): Record<string, string>;
  /** The cluster's name for a key of the compose file. */
  of(kind: "networks" | "volumes" | "secrets" | "configs", key: string): string;
}

const MAX_NAME = 63;

/** The name in the cluster of a service or network. It has to be a DNS label, which a key of a compose file need not be. */
export function clusterName(stack: string, key: string): string {
  const name = `${stack}_${key}`;
  if (name.length <= MAX_NAME && /^[\w-]*[a-zA-Z0-9]$/.test(name)) return name;
  const suffix = `-${createHash("sha256").update(name).digest("hex").slice(0, 6)}`;
  return name.replaceAll(".", "-").slice(0, MAX_NAME - suffix.length) + suffix;
}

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
