import assert from "node:assert/strict";
import { APPLICATIONS } from "../../acceptance/apps/all.ts";
import { guestbook, plain } from "../../acceptance/apps/guestbook.ts";
import { notes } from "../../acceptance/apps/notes.ts";
import { eventsFor, parseSteps } from "../../acceptance/events/table.ts";
import { KNOWN_FAILURES } from "../../acceptance/known-failures.ts";
import { runAcceptance } from "../../acceptance/run.ts";

/** Events that once showed a bug. The fix of a known failure moves its replay here. */
const FIXED = {
  "a built image and the latest uploads survive a power failure": [notes, "release,crash"],
  "PostgreSQL waits for its backup after node rm --force": [notes, "remove-lost-node", 3],
  "the replicas of a new stack share their uploads": [notes, "replicated-uploads", 3],
  "a prune leaves the volume that an update has dropped": [notes, "prune-left-volume"],
  "a database keeps its image when its tag moves": [notes, "newer-database-image"],
  "a rollback restores no rejected release, open site, old password or outdated volume": [
    notes,
    "rollback:cancelled,rollback:schedule,rollback:protection,rollback:password-and-volume",
  ],
  "a deployer previews a database with a continuous backup": [notes, "ci-preview"],
  "the generated workflows serve each pushed commit": [notes, "github-pushes,gitlab-pushes"],
  "tasks that do not listen get no connections": [
    plain,
    "server-dies,bad-release:localhost,wrong-target-port",
  ],
  "unusual but good releases stay": [plain, "release:metrics-first,release:debugger-off,restart:slow"],
  "a published port serves again after a reboot": [plain, "reboot"],
  "an API behind nginx is judged by its new tasks": [
    guestbook,
    "bad-release:wrong-redis-url,bad-release:wrong-target-port",
  ],
} as const;

describe("the acceptance suite finds", function () {
  this.timeout(3_600_000);

  for (const [subject, [app, events, nodes = 1]] of Object.entries(FIXED))
    it(`that ${subject}`, async () => {
      const steps = parseSteps(eventsFor(app, nodes), events);
      const { failures, known } = await runAcceptance({
        app,
        nodes,
        steps,
        probation: "5s",
        busyMachine: true,
      });
      assert.deepEqual([...failures, ...known], []);
    });

  for (const { subject, apps, replay } of KNOWN_FAILURES) {
    if (!replay) continue;
    it(`the known failure: ${subject}`, async () => {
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
