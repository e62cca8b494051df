import type { Finding } from "@creel/shared/api/doctor";

export type { Finding };

/**
 * Builds a check result. `found` is the observed value. If the check did not pass, `status` is its severity ("poor" warns,
 * "missing" fails) and `means` gives the impact or remedy.
 */
export function checkResult(
  area: Finding["area"],
  name: string,
  passed: boolean,
  found: string,
  status: "poor" | "missing",
  means: string,
): Finding {
  return passed ? { area, name, status: "ok", found, means: "" } : { area, name, status, found, means };
}
