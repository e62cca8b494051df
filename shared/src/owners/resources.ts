import { createHash } from "node:crypto";
import { stackDomain } from "../stacks/stack.ts";

/** Whether a volume with this driver and these options has its data elsewhere than in a folder of its own. */
export function hasDriver(driver: string, options: Record<string, string>): boolean {
  return !["", "local"].includes(driver) || options.device !== undefined;
}

/** Tells whether two volumes have the same driver and options, without showing a password in those. */
export function driverDigest(driver: string, options: Record<string, string>): string {
  const sorted = Object.entries(options).sort(([a], [b]) => (a < b ? -1 : 1));
  const name = driver.replace(/:latest$/, "") || "local";
  return createHash("sha256")
    .update(JSON.stringify([name, sorted]))
    .digest("base64url");
}

/** Whether the DNS name is in the domain of a stack, and that is not this one. */
export function isInOtherDomain(name: string, stack: string | undefined): boolean {
  const plain = name.toLowerCase().replace(/(?<!\.)\.+$/, "");
  return (
    plain.endsWith(stackDomain("")) && !(stack && plain.endsWith(`.${stackDomain(stack.toLowerCase())}`))
  );
}

/** The bridge by which tasks reach the outside. Its containers do not reach each other. */
export const GATEWAY_BRIDGE = "creel_gwbridge";
