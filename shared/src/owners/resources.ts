import { createHash } from "node:crypto";
import { stackDomain } from "../docker/stack.ts";
import type { ContainerSpec } from "../gen/creel/cluster/v1/objects.ts";
import type { Mount } from "../gen/creel/engine/v1/container.ts";

/** Whether a volume is backed by a plugin or device, rather than by its own local directory. */
export function hasDriver(driver: string, options: Record<string, string>): boolean {
  return !["", "local"].includes(driver) || options.device !== undefined;
}

/** Whether a mount never modifies its volume. Files uploaded to the same target are written into it even if it is read-only. */
export function onlyReads({ sent }: ContainerSpec, { readOnly, target }: Mount): boolean {
  return readOnly && !sent?.files.some((files) => files.target === target);
}

/** A digest for comparing volumes' drivers and options without exposing passwords in the options. */
export function driverDigest(driver: string, options: Record<string, string>): string {
  const sorted = Object.entries(options).sort(([a], [b]) => (a < b ? -1 : 1));
  const name = driver.replace(/:latest$/, "") || "local";
  return createHash("sha256")
    .update(JSON.stringify([name, sorted]))
    .digest("base64url");
}

/** Whether the DNS name is in another stack's domain. */
export function isInOtherDomain(name: string, stack: string | undefined): boolean {
  const plain = name.toLowerCase().replace(/(?<!\.)\.+$/, "");
  return (
    plain.endsWith(stackDomain("")) && !(stack && plain.endsWith(`.${stackDomain(stack.toLowerCase())}`))
  );
}

/** The bridge for tasks' outbound traffic. Containers on it are isolated from each other. */
export const GATEWAY_BRIDGE = "creel_gwbridge";

/** Replaces that bridge for tasks without outgoing traffic. It is internal, and lets the node's proxy reach them. */
export const REHEARSAL_BRIDGE = "creel_rehearsal";
