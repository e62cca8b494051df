import assert from "node:assert/strict";
import { board } from "../../acceptance/apps/board.ts";
import { gitea } from "../../acceptance/apps/gitea.ts";
import { eventsFor, parseSteps } from "../../acceptance/events/table.ts";
import { runAcceptance } from "../../acceptance/run.ts";

describe("an upgrade of someone else's image", function () {
  this.timeout(3_600_000);

  for (const [title, app, events] of [
    ["runs one Gitea at a time, and stops if it fails", gitea, "release,bad-release:failed-upgrade"],
    ["does not downgrade a Redis 8 that fails its health check", board, "bad-release:failed-upgrade"],
  ] as const)
    it(title, async () => {
      const steps = parseSteps(eventsFor(app, 1), events);
      const { failures } = await runAcceptance({ app, nodes: 1, steps, probation: "8s", busyMachine: true });
      assert.deepEqual(failures, []);
    });
});
