import { invalid } from "@creel/shared";
import type { ApiContext } from "../context.ts";

/** The entitlement for `RUN --security=insecure`. */
export const INSECURE = "security.insecure";

/** Rejects entitlements that this node does not grant. */
export function checkEntitlements({ allowInsecureBuilds }: ApiContext, entitlements: string[]): void {
  const granted = ["network.host", ...(allowInsecureBuilds ? [INSECURE] : [])];
  const refused = entitlements.find((name) => !granted.includes(name));
  if (refused === undefined) return;
  throw invalid(
    `granting entitlement ${refused} is not allowed: builds can get network.host, and ${INSECURE} if creeld has --allow-insecure-builds`,
  );
}
