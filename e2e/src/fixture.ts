import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Disk, mountDisk } from "../../tools/src/lab/disk.ts";
import { Lab, type LabOptions } from "../../tools/src/lab/lab.ts";
import { assertNothingLeft, tracesOf } from "./lab-leaks.ts";

// For every `creel` that a test starts. Tests of the probation itself give --probation.
process.env.CREEL_PROBATION = "1s";

/** A lab that the tests of one `describe` share; `lab` is set in the `before` hook. */
export interface Fixture {
  lab: Lab;
}

/**
 * Registers mocha hooks that create a lab before the tests, and end it after them. Then nothing of it may be left on
 * this machine: processes, mounts, namespaces, cgroups, interfaces, files. With `disk`, the lab is on that file system.
 */
export function useLab(options: Partial<Omit<LabOptions, "dir">> & { disk?: Disk } = {}): Fixture {
  const fixture = {} as Fixture;
  const nodes = options.nodes ?? 3;
  let dir = "";
  let unmount = () => {};
  globalThis.before(async function () {
    this.timeout(Math.max(120_000, nodes * 10_000));
    dir = mkdtempSync(join(tmpdir(), "ce-"));
    if (options.disk) unmount = mountDisk(dir, options.disk);
    fixture.lab = await Lab.up({ dir, managers: Math.min(3, nodes), join: true, ...options, nodes });
  });
  globalThis.after(async function () {
    this.timeout(Math.max(60_000, nodes * 5_000));
    const kept = process.env.CREEL_KEEP !== undefined;
    if (kept) return console.log(`lab kept in ${dir}`);
    const traces = fixture.lab && tracesOf(fixture.lab);
    await fixture.lab?.down();
    unmount();
    rmSync(dir, { recursive: true, force: true });
    if (traces) await assertNothingLeft(traces);
  });
  return fixture;
}
