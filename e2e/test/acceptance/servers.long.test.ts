import assert from "node:assert/strict";
import { notes } from "../../acceptance/apps/notes.ts";
import { eventsFor, parseSteps } from "../../acceptance/events/table.ts";
import { runAcceptance } from "../../acceptance/run.ts";

describe("acceptance on a Debian 13 server with the package", function () {
  this.timeout(3_600_000);

  it("takes Django and PostgreSQL through a release, a reboot and a power cut", async () => {
    const app = { ...notes, files: ["compose.yaml", "compose.prod.yaml"] };
    const { failures, known } = await runAcceptance({
      app,
      nodes: 1,
      debian: 13,
      steps: parseSteps(eventsFor(app, 1, true), "release,reboot,crash"),
      probation: "5s",
      busyMachine: true,
      withoutBackups: true,
    });
    assert.deepEqual([...failures, ...known], []);
  });
});
