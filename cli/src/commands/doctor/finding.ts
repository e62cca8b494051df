import type { Finding } from "@creel/shared/api/doctor";

export type { Finding };

/** Makes a finding: ok, or else `status` with what it means. */
export function finding(
  area: Finding["area"],
  name: string,
  isWell: boolean,
  found: string,
  status: "poor" | "missing",
  means: string,
): Finding {
  return isWell ? { area, name, status: "ok", found, means: "" } : { area, name, status, found, means };
}
