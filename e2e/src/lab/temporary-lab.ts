import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Disk, mountDisk } from "../../../tools/src/lab/disk.ts";
import { Lab, type LabOptions } from "../../../tools/src/lab/lab.ts";
import { assertNothingLeft, tracesOf } from "../inspect/lab-leaks.ts";

// Applies to every `creel` that a test starts. Tests of the probation itself pass --probation.
process.env.CREEL_PROBATION = "1s";

/** A lab that the tests of one `describe` share; `lab` is set in the `before` hook. */
export interface Fixture {
  lab: Lab;
}

/** With `disk`, the lab is on that file system. */
export type FixtureOptions = Partial<Omit<LabOptions, "dir">> & { disk?: Disk };

/** A lab in a temporary folder. */
export interface TemporaryLab extends Fixture {
  /** Removes the lab, and asserts that it leaves no processes, mounts, namespaces, cgroups, interfaces or files. */
  remove(): Promise<void>;
}

/** Starts a lab: by default, a cluster of three managers. */
export async function startLab({ nodes = 3, disk, ...options }: FixtureOptions): Promise<TemporaryLab> {
  const dir = mkdtempSync(join(tmpdir(), "ce-"));
  const unmount = disk && mountDisk(dir, disk);
  const removeFolder = (): void => {
    unmount?.();
    rmSync(dir, { recursive: true, force: true });
  };
  const lab = await Lab.up({ dir, nodes, managers: Math.min(3, nodes), join: true, ...options }).catch(
    (error) => {
      removeFolder();
      throw error;
    },
  );
  const remove = async (): Promise<void> => {
    if (process.env.CREEL_KEEP !== undefined) return console.log(`lab kept in ${dir}`);
    const traces = tracesOf(lab);
    await lab.down();
    removeFolder();
    await assertNothingLeft(traces);
  };
  return { lab, remove };
}
