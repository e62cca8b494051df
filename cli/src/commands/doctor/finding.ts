/** The result of one check. `missing`: required but absent; `poor`: works with limitations. */
export interface Finding {
  area:
    | "kernel"
    | "cgroups"
    | "ports"
    | "disk"
    | "programs"
    | "clock"
    | "versions"
    | "daemon"
    | "nodes"
    | "paths";
  name: string;
  status: "ok" | "poor" | "missing" | "unknown";
  found: string;
  /** The consequence and what to do about it; empty if the status is ok. */
  means: string;
}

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
