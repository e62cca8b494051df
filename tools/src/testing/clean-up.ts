// Removes the processes and labs that a run of tests has left. Runs as root, with the run's folder.
import { removeTreeSync } from "../../../shared/src/host/remove-tree.ts";
import { killAll, Lab } from "../lab/lab.ts";
import { readState } from "../lab/state.ts";
import { labsOf, processesOf } from "../lab/test-run.ts";

const [run] = process.argv.slice(2);
if (run === undefined) throw new Error("name the folder of a run");

/** One failure must not leave the other labs running. */
async function attempt(what: string, work: () => Promise<void>): Promise<void> {
  try {
    await work();
  } catch (error) {
    console.error(`creel: cannot remove ${what}: ${(error as Error).message}`);
    process.exitCode = 1;
  }
}

// First the processes, so that none creates another lab.
await attempt("the tests' processes", () => killAll(() => processesOf(run)));
for (const { dir } of labsOf(run).filter(({ id, dir }) => readState(dir)?.id === id))
  await attempt(`the lab in ${dir}`, async () => {
    await Lab.open(dir).down();
    removeTreeSync(dir);
    console.error(`Removed the lab in ${dir}, which a test had left.`);
  });
removeTreeSync(run);
