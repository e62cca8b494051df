import { findProgram } from "@creel/shared/local-files";
import { type Finding, finding } from "./finding.ts";

const PURPOSES = { restic: "backed up or restored", rsync: "moved" };

/** Checks the programs that backups and moves of volumes need. */
export function checkPrograms(path = process.env.PATH ?? ""): Finding[] {
  return Object.entries(PURPOSES).map(([name, purpose]) => {
    const found = findProgram(name, path);
    const means = `on this machine, volumes cannot be ${purpose}: install the package ${name}`;
    return finding("programs", name, found !== undefined, found ?? "not installed", "poor", means);
  });
}
