/** The result of one check of `creel doctor`. `missing`: required but absent; `poor`: works with limitations. */
export interface Finding {
  area:
    | "kernel"
    | "cgroups"
    | "ports"
    | "firewall"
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

/** The REST routes of `creel doctor`. */
export interface DoctorApi {
  /** Checks the kernel, control groups, ports, disk and clock of the daemon's machine. */
  "GET /creel/doctor": { response: { Findings: Finding[] } };
}
