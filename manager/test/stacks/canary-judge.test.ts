import assert from "node:assert/strict";
import { seededRandom } from "@creel/shared";
import { judgeCanary } from "../../src/features/deployment/stacks/probes/canary-judge.ts";

const CHECK_SECONDS = 10;
const WINDOW_CHECKS = 600 / CHECK_SECONDS;
const DAY = 86_400;

interface Traffic {
  perSecond: number;
  share: number;
  /** The error rate of a version at a time. */
  rate(version: "old" | "canary", second: number): number;
}

/** Judges the last ten minutes of random traffic again and again. Returns when the canary is rolled back. */
function rollback(seed: number, seconds: number, { perSecond, share, rate }: Traffic) {
  const random = seededRandom(seed);
  const none = () => ({ old: { requests: 0, errors: 0 }, canary: { requests: 0, errors: 0 } });
  const [window, parts] = [none(), [] as ReturnType<typeof none>[]];
  for (let second = CHECK_SECONDS; second <= seconds; second += CHECK_SECONDS) {
    const part = none();
    for (let i = 0; i < perSecond * CHECK_SECONDS; i++) {
      const version = random.next() < share ? "canary" : "old";
      part[version].requests++;
      if (random.next() < rate(version, second)) part[version].errors++;
    }
    const expired = parts.push(part) > WINDOW_CHECKS ? parts.shift() : undefined;
    for (const version of ["old", "canary"] as const)
      for (const key of ["requests", "errors"] as const)
        window[version][key] += part[version][key] - (expired?.[version][key] ?? 0);
    if (judgeCanary(window)) return { second, errors: window.canary.errors };
  }
  return undefined;
}

describe("the judge of a canary", () => {
  const seeds = Array.from({ length: 20 }, (_, i) => i + 1);

  for (const share of [0.01, 0.1, 0.5])
    it(`keeps a canary of ${share * 100}% for three days that is as flaky as the old version`, () => {
      for (const [seed, rate] of [0.001, 0.01, 0.05, 0.3].entries())
        assert.equal(rollback(seed, 3 * DAY, { perSecond: 2, share, rate: () => rate }), undefined);
    });

  it("keeps a canary through outages that both versions share", () => {
    const rate: Traffic["rate"] = (_, second) => (second % 1_800 < 60 ? 1 : 0.01);
    assert.equal(rollback(1, DAY, { perSecond: 10, share: 0.01, rate }), undefined);
  });

  it("rolls a broken canary of 1% back within a few requests, beside 1% of errors", () => {
    const rate: Traffic["rate"] = (version) => (version === "canary" ? 1 : 0.01);
    for (const seed of seeds) {
      const end = rollback(seed, 600, { perSecond: 10, share: 0.01, rate });
      assert.ok(end && end.second <= 180 && end.errors <= 10, JSON.stringify(end));
    }
  });

  it("rolls back a canary that fails one request in ten, or that breaks after an hour", () => {
    const partly: Traffic["rate"] = (version) => (version === "canary" ? 0.1 : 0.01);
    const late: Traffic["rate"] = (version, second) => (version === "canary" && second > 3_600 ? 1 : 0.01);
    for (const seed of seeds) {
      assert.ok(rollback(seed, 600, { perSecond: 10, share: 0.1, rate: partly }));
      const second = rollback(seed, 3_720, { perSecond: 10, share: 0.1, rate: late })?.second;
      assert.ok(second && second > 3_600);
    }
  });

  it("does not blame the canary for an outage right after its share was raised", () => {
    const atShare = { requests: 100, errors: 50 };
    const [canary, old] = [110, 10_000].map((requests) => ({ requests, errors: 50, atShare }));
    assert.equal(judgeCanary({ canary: canary!, old: old! }), undefined);
  });

  it("needs more than a few errors, and an old version to compare with", () => {
    const judge = (errors: number, requests: number) =>
      judgeCanary({ canary: { requests: errors, errors }, old: { requests, errors: 0 } });
    assert.equal(judge(4, 100_000), undefined);
    assert.equal(judge(100, 0), undefined);
    assert.equal(
      judge(5, 500),
      "returns errors to visitors (5 of 5 requests failed; the old version: 0 of 500)",
    );
  });
});
