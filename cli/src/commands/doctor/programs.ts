import { spawnSync } from "node:child_process";
import { dirname } from "node:path";
import { findProgram } from "@creel/shared/local-files";
import { RESTIC_MINORS, resticMinor, resticProblem } from "@creel/shared/repository";
import { checkResult, type Finding } from "./check-result.ts";

const PURPOSES = { restic: "backed up or restored", rsync: "moved" };

/** Checks the programs that backups and moves of volumes need. */
export function checkPrograms(path = process.env.PATH ?? "", bundled = dirname(process.execPath)): Finding[] {
  return Object.entries(PURPOSES).map(([name, purpose]) => {
    // Creel's packages bundle restic next to the Node.js binary.
    const found = findProgram(name, `${bundled}:${path}`);
    if (name === "restic" && found) return checkRestic(found);
    const means = `on this machine, volumes cannot be ${purpose}: install the package ${name}`;
    return checkResult("programs", name, found !== undefined, found ?? "not installed", "poor", means);
  });
}

function checkRestic(path: string): Finding {
  const version = spawnSync(path, ["version"], { encoding: "utf8", timeout: 30_000 }).stdout ?? "";
  const problem = resticProblem(version);
  const means = problem
    ? `on this machine, volumes cannot be ${PURPOSES.restic}: ${problem}`
    : `Creel is tested with restic up to 0.${RESTIC_MINORS.newest}: check your backups with creel backup verify`;
  return checkResult(
    "programs",
    "restic",
    !problem && resticMinor(version) <= RESTIC_MINORS.newest,
    `${path} ${version.split(" ")[1] ?? ""}`.trimEnd(),
    "poor",
    means,
  );
}
