import assert from "node:assert/strict";
import { seededRandom } from "@creel/shared";
import { JobStatus } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Schedule } from "@creel/shared/policy";
import { withSchedule } from "../src/features/services/jobs/schedules.ts";
import { rewound } from "../src/state/clock/rewind.ts";

describe("after a clock was set back", () => {
  it("stored times keep their distances, and those of the past stay", () => {
    assert.deepEqual(
      [...rewound([100, 8_000, 8_050, 8_200], 1_000, 7_200)],
      [
        [8_200, 999],
        [8_050, 850],
        [8_000, 800],
      ],
    );
  });

  it("stored times keep their order, however close they are to the present", () => {
    const random = seededRandom(Number(process.env.CREEL_TEST_SEED ?? 1));
    for (let i = 0; i < 200; i++) {
      const times = Array.from({ length: 100 }, (_, n) => 950 + n).filter(() => random.next() < 0.7);
      const table = rewound(times, 1_000, 40);
      const after = times.map((time) => table.get(time) ?? time);
      assert.ok(
        after.every((time, n) => time < (after[n + 1] ?? 1_000)),
        after.join(),
      );
    }
  });

  const at = (time: string) => Date.parse(`2026-03-01T${time}Z`);
  for (const [title, pattern, now, expected] of [
    ["a daily job does not repeat the run that it has made early", "0 3 * * *", "01:10", "03:00"],
    ["an hourly job follows the new time", "0 * * * *", "01:10", "01:10"],
    ["a frequent job waits out a small step", "* * * * *", "03:07", "03:10"],
  ] as const)
    it(title, () => {
      const runs = [{ iteration: 1, scheduledAt: at("03:00") }];
      const status = JobStatus.fromPartial({
        schedule: { times: `${pattern} UTC`, handledUntil: at("03:10"), runs },
      });
      const schedule = { pattern, timeZone: "UTC" } as Schedule;
      const next = withSchedule(status, schedule, at(now));
      assert.equal(next.schedule?.handledUntil, at(expected));
      assert.equal(withSchedule(next, schedule, at(now)), next);
    });
});
