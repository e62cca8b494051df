import assert from "node:assert/strict";
import { seededRandom } from "@creel/shared";
import { type Answer, Check, Outcome, type Visits } from "@creel/shared/gen/cluster/v1/probation.ts";
import { type Ask, compare, SERIES, type Trial } from "../../src/stacks/probes/comparison.ts";
import { compareVisits } from "../../src/stacks/probes/visits.ts";

const SEED = Number(process.env.CREEL_TEST_SEED ?? 1);
const status = (code: number): Answer => ({ outcome: Outcome.OUTCOME_ANSWERED, status: code });
const silence = (outcome: Outcome): Answer => ({ outcome, status: 0 });
const ROUTE = Check.fromPartial({ path: "/", port: 80, isRoute: true });
const PORT = { ...ROUTE, isRoute: false };

/** A task that gives these answers in turn. */
function answering(...answers: Answer[]): Ask {
  let asked = 0;
  return async (count) => Array.from({ length: count }, () => answers[asked++ % answers.length]!);
}

describe("the comparison of a new task with an old one", () => {
  const ok = status(200);
  const once = () => answering(status(500), ...Array.from({ length: 999 }, () => ok));
  const rows: [string, Ask, Partial<Trial>, string][] = [
    ["both answer", answering(ok), {}, "good"],
    ["a redirect instead of a page", answering(status(302)), {}, "good"],
    ["one error", once(), {}, "good"],
    ["a third of errors", answering(ok, ok, status(500)), {}, "worse"],
    ["a page that is gone", answering(status(404)), {}, "worse"],
    ["a host that the program refuses", answering(status(400)), {}, "worse"],
    ["a page that is forbidden", answering(status(403)), {}, "worse"],
    ["a page that asks for a login", answering(status(401)), {}, "good"],
    ["a limit of requests", answering(ok, status(429)), {}, "good"],
    ["a published port that refuses Creel's host", answering(status(400)), { check: PORT }, "good"],
    [
      "a page that never was",
      answering(status(404)),
      { askOld: answering(status(404)), before: [status(404)] },
      "good",
    ],
    ["no answer", answering(silence(Outcome.OUTCOME_TIMEOUT)), {}, "worse"],
    ["errors of both", answering(status(500)), { askOld: answering(status(500)) }, "shared"],
    [
      "errors that the old one had, and is gone",
      answering(status(500)),
      { askOld: undefined, before: [status(500)] },
      "shared",
    ],
    [
      "errors that the old one did not have, and is gone",
      answering(status(500)),
      { askOld: undefined },
      "worse",
    ],
    [
      "errors of the old one alone",
      answering(ok),
      { askOld: answering(status(500)), before: [status(500)] },
      "better",
    ],
    ["503 soon after its start", answering(status(503)), { isYoung: true }, "starting"],
    ["503 for long", answering(status(503)), {}, "worse"],
    [
      "a published port that is not open yet",
      answering(silence(Outcome.OUTCOME_REFUSED)),
      { check: PORT },
      "starting",
    ],
    [
      "a new server that speaks no HTTP",
      answering(silence(Outcome.OUTCOME_CLOSED)),
      { check: PORT, askOld: undefined, before: undefined },
      "good",
    ],
    ["a node that does not answer", async () => [], {}, "unasked"],
  ];
  for (const [title, askNew, more, kind] of rows) {
    it(`finds ${title} ${kind}`, async () => {
      const trial: Trial = {
        check: ROUTE,
        askNew,
        askOld: answering(ok),
        before: [ok],
        isYoung: false,
        ...more,
      };
      assert.equal((await compare(trial, SERIES)).kind, kind);
    });
  }
});

describe("the visits of a new version, with the old one on standby,", () => {
  const visits = (requests: number, errors: number, more: Partial<Visits> = {}): Visits => ({
    requests,
    errors,
    ...more,
  });
  const before = visits(1000, 0, { writes: 100 });
  const rows: [string, mine: Visits, old: Visits, isCertain: boolean | undefined][] = [
    ["blame it for a page that only it fails", visits(100, 6), visits(6, 0, { before }), true],
    ["only suspect it if the old one has had no visitors", visits(100, 6), visits(6, 0), false],
    ["do not blame it for an outage of both", visits(500, 300), visits(280, 270, { before }), undefined],
    ["do not blame it before the old one was tried", visits(10, 10), visits(0, 0, { before }), undefined],
    [
      "blame it for rare writes that all fail",
      visits(9000, 5, { writes: 5, writeErrors: 5 }),
      visits(6, 0, { writes: 6, before }),
      true,
    ],
  ];
  for (const [title, mine, old, isCertain] of rows)
    it(title, () => assert.equal(compareVisits([mine], [old], "early")?.isCertain, isCertain));

  it(`hardly ever blame it for errors that both have, and always if it fails a third (seed ${SEED})`, () => {
    const random = seededRandom(SEED);
    const fails = (counts: Visits, share: number): boolean => {
      const isError = random.next() < share;
      counts.requests++;
      counts.errors += Number(isError);
      return isError;
    };
    const isBlamed = (myShare: number, oldShare: number): boolean => {
      const [mine, old, before] = [visits(0, 0), visits(0, 0), visits(0, 0)];
      for (let i = 0; i < 200; i++) fails(before, oldShare);
      for (let look = 0; look < 80; look++) {
        for (let i = 0; i < 10; i++) if (fails(mine, myShare)) fails(old, oldShare);
        if (compareVisits([mine], [{ ...old, before }], look === 79 ? "last" : "early")?.isCertain)
          return true;
      }
      return false;
    };
    const blamed = (mine: number, old: number) =>
      Array.from({ length: 200 }).filter(() => isBlamed(mine, old)).length;
    for (const share of [0.01, 0.05, 0.3]) assert.ok(blamed(share, share) <= 12, `${share}`);
    assert.equal(blamed(1 / 3, 0.02), 200);
  });
});
