import type { Settings } from "./settings.ts";
import type { PolicySpec } from "./spec.ts";

/** How the kernel chooses the task for a new connection to a published port or a virtual IP. */
export type BalanceMethod = "round-robin" | "sticky" | "local";

/** Resolves the label `creel.balance`. */
export function resolveBalance(settings: Settings, { endpoint }: PolicySpec): BalanceMethod {
  if (endpoint?.mode === "dnsrr") settings.unused("creel.balance", "has no virtual IP (endpoint mode dnsrr)");
  return settings.get("creel.balance") ?? "round-robin";
}
