import assert from "node:assert/strict";
import type { ServiceVerdict, VerdictQuery, Verdicts } from "@creel/shared/api/verdicts";
import { clientClock } from "../src/clock.ts";
import { countText, failureText } from "../src/commands/service/progress.ts";
import { followVerdicts } from "../src/live/verdicts.ts";
import { findRegression } from "../src/machines/services.ts";
import type { Client } from "../src/rest/client.ts";

const verdict = (more: Partial<ServiceVerdict> = {}): ServiceVerdict => ({
  ID: "s",
  Name: "web",
  Kind: "service",
  State: "converged",
  Desired: 2,
  Ready: 2,
  Completed: 0,
  ...more,
});

/** The first verdict that ends the waiting. */
async function outcome(client: object, query: VerdictQuery = {}): Promise<ServiceVerdict | undefined> {
  const withClock = { ...client, clock: clientClock } as Client;
  for await (const { Services } of followVerdicts(withClock, query, new AbortController().signal, {
    warn: assert.fail,
  }))
    if (Services[0]?.State !== "converging") return Services[0];
  return undefined;
}

describe("following the managers' verdicts", () => {
  it("resumes after a lost connection, with the original start time", async () => {
    const asked: VerdictQuery[] = [];
    async function* lines(_: string, { query }: { query: VerdictQuery }): AsyncGenerator<Verdicts> {
      const State = asked.push(query) === 1 ? "converging" : "converged";
      yield { Services: [verdict({ State })], Since: 7 };
    }
    assert.equal((await outcome({ lines }))?.State, "converged");
    assert.deepEqual(
      asked.map(({ since }) => since),
      [undefined, 7],
    );
  });

  it("stops an upgrade for a service that regressed, but not for one that was already broken", () => {
    assert.equal(findRegression([verdict()], [verdict()]), undefined);
    assert.match(
      findRegression([verdict()], [verdict({ State: "converging", Ready: 1 })])!,
      /has 1 of its 2 tasks/,
    );
    assert.match(findRegression([verdict()], [verdict({ State: "stuck" })])!, /has not converged again/);
    const broken = verdict({ State: "stuck", Ready: 1 });
    assert.equal(findRegression([broken], [broken]), undefined);
  });
});

describe("the text of a verdict", () => {
  it("counts running and completed tasks", () => {
    assert.equal(countText(verdict({ Desired: 1, Ready: 1 })), "1 of 1 task running");
    assert.equal(
      countText(verdict({ Kind: "job", State: "converging", Desired: 4, Ready: 1, Completed: 3 })),
      "3 of 4 tasks done, 1 running",
    );
  });

  it("gives the cause of a failure", () => {
    const UpdateFailure = { Rollback: false, Message: "m" };
    assert.equal(failureText(verdict({ State: "paused", UpdateFailure })), "service update paused: m");
    const Cause = { Code: "starting", Text: "no suitable node" } as const;
    assert.equal(
      failureText(verdict({ State: "stuck", Cause })),
      "service web cannot converge: no suitable node",
    );
  });
});
