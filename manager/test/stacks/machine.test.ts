import assert from "node:assert/strict";
import {
  decide,
  type Failure,
  type StackConditions,
} from "../../src/features/deployment/stacks/deployments/decision.ts";
import {
  type Capacity,
  type Conditions,
  type Phase,
  planForPhase,
  type State,
  transition,
} from "../../src/features/deployment/stacks/rollout/machine.ts";

const fault = (text: string) => ({ code: "exited", text }) as const;
const [regression, stuck, timedOut, urgent, fatal] = [
  "regression",
  "stuck",
  "timeout",
  "urgent",
  "paused",
].map(fault);

describe("the state machine of a service", () => {
  const TRANSITIONS: [State, Conditions, string][] = [
    ["waiting", { dependencies: "pending" }, "waiting"],
    ["waiting", { dependencies: "failed" }, "skipped"],
    ["waiting", { dependencies: "met" }, "due"],
    ["waiting", { dependencies: "met", work: "probation" }, "applied"],
    ["waiting", { dependencies: "met", work: "converge" }, "finishing"],
    ["waiting", { dependencies: "met", work: "none" }, "done"],
    ["due", { fatal }, "failed paused"],
    ["applied", {}, "due"],
    ["applied", { firstPhase: "baseline" }, "baseline"],
    ["baseline", { needsBaseline: true }, "baseline"],
    ["baseline", {}, "starting"],
    ["starting", { hasConverged: true }, "starting"],
    ["starting", { hasConverged: true, hasNothingToProve: true }, "done"],
    ["starting", { isReady: true, hasPassed: true }, "probation"],
    ["starting", { regression }, "aborting"],
    ["starting", { regression, canAbort: false }, "failed regression"],
    ["starting", { stuck }, "failed stuck"],
    ["starting", { stuck, wait: "WaitingForCapacity" }, "starting WaitingForCapacity"],
    ["starting", { stuck, wait: "WaitingForNode", timedOut }, "failed timeout"],
    ["starting", { urgent, wait: "WaitingForPort" }, "failed urgent"],
    ["probation", { isReady: true, timedOut }, "probation"],
    ["probation", { isReady: true, hasPassed: true }, "finishing"],
    ["probation", { isReady: true, hasPassed: true, regression }, "aborting"],
    ["probation", { hasPassed: true, timedOut }, "starting"],
    ["probation", { isReady: true, fatal }, "failed paused"],
    ["aborting", { isReady: true, hasPassed: true }, "aborting"],
    ["aborting", { fatal }, "failed paused"],
    ["aborting", { hasConverged: true, canAbort: false }, "failed failed during probation"],
    ["finishing", { isReady: true }, "finishing"],
    ["finishing", { hasConverged: true }, "done"],
    ["finishing", { regression }, "aborting"],
    ["finishing", { regression, canAbort: false }, "finishing"],
    ["finishing", { timedOut }, "failed timeout"],
  ];
  for (const [phase, conditions, expected] of TRANSITIONS)
    it(`goes from ${phase} to ${expected} by ${Object.keys(conditions).join(", ") || "itself"}`, () => {
      const next = transition(phase, { canAbort: true, ...conditions });
      const detail = next.cause?.text ?? next.wait;
      assert.equal([next.state, detail].filter(Boolean).join(" "), expected);
    });

  const ROOMY: Capacity = {
    traffic: "old",
    canOverlap: true,
    isOldComplete: true,
    isNewComplete: true,
    isOldBroken: false,
    mustDropOld: false,
  };
  const ORDERS: [Phase, Partial<Capacity>, traffic: string, keepsOld: boolean][] = [
    ["starting", {}, "old", true],
    ["starting", { isOldComplete: false }, "both", true],
    ["starting", { canOverlap: false }, "both", false],
    ["starting", { isOldBroken: true }, "new", false],
    ["starting", { traffic: "new" }, "new", true],
    ["probation", {}, "new", true],
    ["probation", { isNewComplete: false }, "both", true],
    ["probation", { mustDropOld: true }, "new", false],
    ["aborting", { traffic: "new" }, "old", true],
    ["finishing", { traffic: "new" }, "new", false],
    ["finishing", { traffic: "both" }, "both", false],
  ];
  for (const [phase, capacity, ...expected] of ORDERS)
    it(`sends traffic to ${expected[0]} in ${phase} with ${JSON.stringify(capacity)}`, () => {
      const { traffic, keepsOld } = planForPhase(phase, { ...ROOMY, ...capacity });
      assert.deepEqual([traffic, keepsOld], expected);
    });
});

describe("the decision for a stack", () => {
  const step = (state: "running" | "skipped", changes = true) => ({ steps: [{ state, changes }] });
  const failed = (change: Failure["change"], more: Partial<Failure> = {}) => ({
    failures: [{ service: "web", change, ...more }],
  });
  const DECISIONS: [Partial<StackConditions>, string][] = [
    [{}, "stop completed"],
    [step("running"), "continue in-progress"],
    [{ interruption: "cancelled" }, "roll-back cancelled"],
    [{ interruption: "rejected", isImmediate: true }, "stop rejected"],
    [{ ...failed("update"), ...step("running") }, "roll-back update-failed"],
    [failed("job", { othersFixSite: true }), "roll-back job-failed"],
    [failed("job", { isOptional: true }), "stop completed optional"],
    [{ ...failed("update", { othersFixSite: true }), ...step("running") }, "continue in-progress site-fixed"],
    [failed("update", { crashedBefore: true }), "stop partly-failed"],
    [failed("update", { continuesOnFailure: true }), "stop partly-failed"],
    [{ ...failed("create"), ...step("skipped") }, "roll-back dependency-failed"],
    [{ ...failed("none"), ...step("skipped", false) }, "stop partly-failed"],
  ];
  for (const [conditions, expected] of DECISIONS)
    it(`is ${expected} for ${JSON.stringify(conditions)}`, () => {
      const { action, reason, isolated } = decide({ steps: [], failures: [], ...conditions });
      assert.equal([action, reason, ...isolated.map((each) => each.reason)].join(" "), expected);
    });
});
