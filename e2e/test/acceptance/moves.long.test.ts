import assert from "node:assert/strict";
import { notes } from "../../acceptance/apps/notes.ts";
import { eventsFor, parseSteps } from "../../acceptance/events/table.ts";
import { runAcceptance } from "../../acceptance/run.ts";

describe("PostgreSQL on three nodes", function () {
  this.timeout(3_600_000);

  it("keeps every write through a volume move and a drain", async () => {
    const steps = parseSteps(eventsFor(notes, 3), "move-volume,drain");
    const { failures, known } = await runAcceptance({
      app: notes,
      nodes: 3,
      steps,
      probation: "1s",
      busyMachine: true,
    });
    assert.deepEqual([...failures, ...known], []);
  });
});
