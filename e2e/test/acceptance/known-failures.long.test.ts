import assert from "node:assert/strict";
import { APPLICATIONS } from "../../acceptance/apps/all.ts";
import { eventsFor, parseSteps } from "../../acceptance/events/table.ts";
import { KNOWN_FAILURES } from "../../acceptance/known-failures.ts";
import { runAcceptance } from "../../acceptance/run.ts";

describe("the acceptance suite finds the known failure", function () {
  this.timeout(3_600_000);

  for (const { subject, apps, replay } of KNOWN_FAILURES) {
    if (!replay) continue;
    it(subject, async () => {
      const app =
        APPLICATIONS.find(({ name }) => name === apps[0]) ?? assert.fail(`no application ${apps[0]}`);
      const { nodes = 1, events } = replay;
      const steps = parseSteps(eventsFor(app, nodes), events);
      const { failures, known } = await runAcceptance({ app, nodes, steps, probation: "20s" });
      assert.deepEqual(failures, []);
      assert.ok(known.has(subject), "it no longer occurs: remove it from known-failures.ts");
    });
  }
});
