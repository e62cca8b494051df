import assert from "node:assert/strict";
import { seededRandom } from "@creel/shared";
import type { Visits } from "@creel/shared/gen/cluster/v1/probation.ts";
import { Comparison } from "../../src/features/deployment/stacks/probes/comparison.ts";
import { compareVisits } from "../../src/features/deployment/stacks/probes/visits.ts";

const SEED = Number(process.env.CREEL_TEST_SEED ?? 1);

describe("the comparison of a new task with an old one", () => {
  /** Feeds it one pair of requests a second, from the new task's first error on. */
  function outcome(fails: (second: number) => boolean, oldFails?: () => boolean, graceMs = 0): string {
    const comparison = new Comparison(graceMs);
    for (let second = 0; ; second++) {
      const kind = comparison.add(second === 0 || fails(second), oldFails?.(), second * 1000);
      if (kind !== "undecided") return `${kind} after ${second} s`;
    }
  }
  const [always, never] = [() => true, () => false];
  const rows: [string, Parameters<typeof outcome>, string][] = [
    ["one error", [never, never], "good after 10 s"],
    ["only errors", [always, never], "worse after 2 s"],
    ["a third of errors", [(second) => second % 3 === 0, never], "worse after 15 s"],
    ["errors of both", [always, always], "shared after 0 s"],
    ["errors within the grace period", [(second) => second < 8, undefined, 10_000], "good after 17 s"],
    ["errors beyond the grace period", [always, undefined, 10_000], "worse after 10 s"],
  ];
  for (const [title, input, expected] of rows)
    it(`finds ${title} ${expected}`, () => assert.equal(outcome(...input), expected));

  it(`rarely blames it for errors that both have (seed ${SEED})`, () => {
    const random = seededRandom(SEED);
    for (const share of [0.01, 0.1, 0.3]) {
      const fails = (): boolean => random.next() < share;
      const blamed = Array.from({ length: 1000 }).filter(() => outcome(fails, fails).startsWith("worse"));
      assert.ok(blamed.length < 70, `${blamed.length} at ${share}`);
    }
  });
});

describe("the visits of a new version, with the old one out of rotation,", () => {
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
