import assert from "node:assert/strict";
import { seededRandom } from "@creel/shared";
import { ScaleChange } from "@creel/shared/gen/cluster/v1/objects.ts";
import { policyOf, type ScalingRule } from "@creel/shared/policy";
import {
  addReading,
  decide,
  EMPTY_LOAD_HISTORY,
  isUrgent,
  type Reading,
  type ScaleStatus,
} from "../../src/features/services/scaling/load/decide.ts";

const SEED = Number(process.env.CREEL_TEST_SEED ?? 1);
const MINUTE = 60_000;

/** A service whose replicas are ready at once. A load is given as the number of replicas that it needs. */
class Service implements ScaleStatus {
  readonly rule = policyOf({ labels: { "creel.scale.min": "2", "creel.scale.max": "40" } })
    .wantedScaling as ScalingRule;
  readonly changes: ScaleChange[] = [];
  replicas: number;
  now = 0;
  seen = EMPTY_LOAD_HISTORY;

  constructor(replicas = 2) {
    this.replicas = replicas;
  }

  run(ms: number, need: (now: number) => number, more: () => Partial<Reading> = () => ({})): void {
    for (const end = this.now + ms; this.now < end; ) {
      this.now += isUrgent(this.seen, this, this.now) ? 1_000 : 2_000;
      const loads = [{ kind: "requests" as const, total: 10 * need(this.now), target: 10 }];
      this.seen = addReading(
        this.seen,
        { at: this.now, loads, isComplete: true, saturated: 0, ...more() },
        this.rule,
      );
      const decision = decide(this.seen, this, this.now);
      if (!decision) continue;
      this.changes.push(
        ScaleChange.fromPartial({ ...decision, at: this.now, from: this.replicas, to: decision.replicas }),
      );
      this.replicas = decision.replicas;
    }
  }

  get numbers(): number[] {
    return this.changes.map(({ to }) => to);
  }
}

describe("the number of replicas for a load", () => {
  it("follows a tenfold load in one step within seconds, up to the maximum", () => {
    const service = new Service();
    service.run(MINUTE, () => 2);
    service.run(3_000, () => 20);
    assert.deepEqual(service.numbers, [20]);
    assert.deepEqual(service.changes[0]?.loads, [{ kind: "requests", total: 200, target: 10 }]);
    service.run(MINUTE, () => 500);
    assert.deepEqual(service.numbers, [20, 40]);
  });

  it("follows a small rise when it has lasted, and ignores one within the tolerance and a single peak", () => {
    const service = new Service(10);
    service.run(MINUTE, () => 10.9);
    service.run(2_000, () => 300);
    service.run(MINUTE, () => 10);
    service.run(6_000, () => 13);
    assert.deepEqual(service.numbers, []);
    service.run(10_000, () => 13);
    assert.deepEqual(service.numbers, [13]);
  });

  it("falls after five minutes, by half at most, and not below the minimum", () => {
    const service = new Service(20);
    service.run(MINUTE, () => 20);
    service.run(5 * MINUTE, () => 0);
    assert.deepEqual(service.numbers, []);
    service.run(10 * MINUTE, () => 0);
    assert.deepEqual(service.numbers, [10, 5, 2]);
    const [first, second] = service.changes.map(({ at }) => at);
    assert.ok(Number(second) - Number(first) >= 30_000);
  });

  it("does not fall during or soon after missing metrics, but rises if the available metrics require it", () => {
    const service = new Service(10);
    service.run(4 * MINUTE, () => 0);
    service.run(
      20 * MINUTE,
      () => 0,
      () => ({ isComplete: false }),
    );
    service.run(4 * MINUTE, () => 0);
    assert.deepEqual(service.numbers, []);
    service.run(
      4_000,
      () => 30,
      () => ({ isComplete: false }),
    );
    assert.deepEqual(service.numbers, [30]);
  });

  it("does not change on stale metrics", () => {
    for (const need of [0, 30]) {
      const service = new Service(10);
      let seen = EMPTY_LOAD_HISTORY;
      const loads = [{ kind: "requests" as const, total: 10 * need, target: 10 }];
      for (let at = 0; at <= 6 * MINUTE; at += 2_000)
        seen = addReading(seen, { at, loads, isComplete: true, saturated: 0 }, service.rule);
      assert.ok(decide(seen, service, 6 * MINUTE + 1_000));
      assert.equal(decide(seen, service, 6 * MINUTE + 7_000), undefined);
    }
  });

  it("meets a tenfold load in two steps while the replicas are saturated", () => {
    const service = new Service();
    // at a target of 70%, a saturated replica shows a need of 1.43
    const shown = (): number => Math.min(20, service.replicas / 0.7);
    service.run(MINUTE, () => 2);
    service.run(9_000, shown, () => ({ saturated: shown() < 20 ? service.replicas : 0 }));
    assert.deepEqual(service.numbers, [4, 20]);
  });

  it("is stable under oscillating and noisy load", () => {
    const random = seededRandom(SEED);
    for (const period of [10_000, MINUTE, 4 * MINUTE]) {
      const service = new Service();
      const need = (now: number): number => 10 + 6 * Math.sin((2 * Math.PI * now) / period) + random.next();
      service.run(20 * MINUTE, need);
      const settled = service.changes.length;
      service.run(120 * MINUTE, need);
      assert.ok(service.changes.length - settled <= 2, `seed ${SEED}, period ${period}: ${service.numbers}`);
      assert.ok(service.replicas >= 10 && service.replicas <= 19, `seed ${SEED}: ${service.numbers}`);
    }
  });

  it("waits longer after each scale-down that had to be reverted", () => {
    const service = new Service(4);
    // requests queue up as soon as a replica is missing
    service.run(90 * MINUTE, () => (service.replicas >= 4 ? 2.5 : 3.9));
    const downs = service.changes
      .filter(({ from, to }) => to < from)
      .map(({ at }) => Math.floor(at / MINUTE));
    assert.deepEqual(downs, [5, 15, 35, 75]);
  });
});
