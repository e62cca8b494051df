import assert from "node:assert/strict";
import { notes } from "../../acceptance/apps/notes.ts";
import { eventsFor, parseSteps } from "../../acceptance/events/table.ts";
import { runAcceptance } from "../../acceptance/run.ts";

describe("acceptance", function () {
  this.timeout(1_800_000);

  it("takes Django and PostgreSQL through a release by CI and a reboot", async () => {
    const app = { ...notes, files: ["compose.yaml", "compose.prod.yaml"] };
    const steps = parseSteps(eventsFor(app, 1), "ci-release,reboot");
    const { failures, known } = await runAcceptance({
      app,
      nodes: 1,
      steps,
      probation: "5s",
      busyMachine: true,
      // restic runs at a low priority, and takes minutes beside other tests.
      withoutBackups: true,
    });
    assert.deepEqual([...failures, ...known], []);
  });
});
