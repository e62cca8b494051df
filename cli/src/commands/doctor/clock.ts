import { existsSync, readdirSync, readFileSync } from "node:fs";
import { checkResult, type Finding } from "./check-result.ts";

const TIME_DAEMONS = new Set(["chronyd", "ntpd", "systemd-timesyn", "openntpd", "ptp4l", "phc2sys"]);
/** Certificates are backdated by an hour, which is therefore the maximum tolerable clock skew. */
export const TOLERANCE_MS = 60 * 60_000;

/** Checks that the clock is synchronized. */
export function checkClock(now = Date.now()): Finding[] {
  const source = findTimeSource();
  return [
    checkResult(
      "clock",
      "kept in time",
      source !== undefined,
      source ?? "no time service found",
      "poor",
      "certificates and tokens require synchronized clocks: run chrony or systemd-timesyncd",
    ),
    checkResult(
      "clock",
      "date",
      now > Date.UTC(2025, 0, 1),
      new Date(now).toISOString(),
      "missing",
      "set the clock: certificates would not be valid",
    ),
  ];
}

/** Checks that this computer's clock agrees with the daemon's. `daemonDate`: from a response of the daemon. */
export function checkDaemonClock(daemonDate: number | undefined, now = Date.now()): Finding[] {
  if (daemonDate === undefined) return [];
  const difference = Math.abs(now - daemonDate);
  return [
    checkResult(
      "clock",
      "daemon's clock",
      difference < TOLERANCE_MS,
      difference < 2000 ? "agrees" : `${Math.round(difference / 1000)} s off`,
      "missing",
      "nodes with clock skew reject each other's certificates",
    ),
  ];
}

function findTimeSource(): string | undefined {
  if (existsSync("/run/systemd/timesync/synchronized")) return "systemd-timesyncd";
  if (existsSync("/sys/class/ptp/ptp0") && existsSync("/dev/ptp_kvm")) return "the hypervisor's clock";
  for (const pid of readdirSync("/proc").filter((name) => /^\d+$/.test(name))) {
    try {
      const name = readFileSync(`/proc/${pid}/comm`, "utf8").trim();
      if (TIME_DAEMONS.has(name)) return name;
    } catch {
      // the process has exited
    }
  }
  return undefined;
}
