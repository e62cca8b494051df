import assert from "node:assert/strict";
import { type PolicySpec, policyOf } from "@creel/shared/policy";
import { admit } from "../../src/features/services/policy/admission.ts";
import { aService, aServiceSpec, aTaskSpec } from "../support/specs.ts";

const ruleOf = (spec: PolicySpec) => policyOf(spec).wantedScaling;
const ROUTE = { "creel.http.hosts": "shop.internal" };
const labelsOf = (text: string): Record<string, string> =>
  Object.fromEntries(text.split(" ").map((pair) => `creel.scale.${pair}`.split("=")));

describe("a scaling rule", () => {
  it("has defaults, and the service's labels win over those of its containers", () => {
    const task = { container: { labels: labelsOf("min=2 max=3") } };
    assert.deepEqual(ruleOf({ labels: labelsOf("max=10"), task }), {
      ...{ min: 2, max: 10, cpu: undefined, requests: 10, metric: undefined },
      ...{ downAfterMs: 300_000, idleMs: undefined },
    });
    const { max, requests, idleMs } = ruleOf({ labels: labelsOf("min=0") }) ?? {};
    assert.deepEqual([max, requests, idleMs], [1, undefined, 900_000]);
    assert.equal(ruleOf({ labels: labelsOf("max=4 cpu=70%") })?.requests, undefined);
  });

  it("is rejected with an error that names the invalid label", () => {
    const wrong = {
      "min=5 max=2": /min is 5, which is above the maximum of 2/,
      "min=2": /max is missing/,
      "max=0": /max must be a whole number from 1/,
      "min=-1 max=2": /min must be a whole number/,
      "max=1e3": /max must be a whole number/,
      "max=3 cpu=0.7": /cpu must be a percentage/,
      "max=3 requests=0": /requests must be a number above 0/,
      "max=3 idle=10m": /idle needs a minimum of 0/,
      "min=0 idle=soon": /idle must be a duration/,
      "max=3 down-after=1s": /down-after must be a duration from 5s to 1h/,
      "max=3 metric=http://other/queue metric.target=1": /metric must be a port of the tasks and a path/,
      "max=3 metric=:80/queue": /metric.target is missing/,
      "max=3 metric.target=5": /metric.target needs creel.scale.metric/,
      "max=3 metric=:80 metric.target=5 metric.combine=mean": /must be max or sum/,
      "maximum=3": /unknown label creel.scale.maximum/,
    };
    for (const [text, message] of Object.entries(wrong))
      assert.throws(
        () => admit(aServiceSpec("web", 1, { labels: { ...ROUTE, ...labelsOf(text) } }), undefined),
        message,
      );
  });

  it("must be compatible with its service", () => {
    const check = (text: string, more = {}, labels = {}) =>
      admit(aServiceSpec("web", 1, { labels: { ...labelsOf(text), ...labels }, ...more }), undefined);
    const mounting = (source: string, readOnly = false) => ({
      task: aTaskSpec({ container: { mounts: [{ type: "volume", source, target: "/data", readOnly }] } }),
    });
    assert.throws(() => check("min=0"), /has no route, so no request could wake it/);
    assert.throws(() => check("max=3"), /has no route, so its requests cannot be counted/);
    assert.throws(() => check("max=3 cpu=70%", { mode: { $case: "global", value: {} } }), /mode replicated/);
    assert.throws(
      () => check("max=3 cpu=100%", { task: aTaskSpec({ limits: { nanoCpus: 1e9 } }) }),
      /below 100%/,
    );
    for (const volume of ["data", "data-{{.Task.Slot}}"])
      assert.throws(() => check("max=2 cpu=70%", mounting(volume)), /scales between 0 and 1 at most/);
    assert.doesNotThrow(() => check("min=0 max=1", mounting("data"), ROUTE));
    assert.doesNotThrow(() => check("max=2 cpu=70%", mounting("data", true)));
    assert.doesNotThrow(() => check("max=2 cpu=70%", mounting("data"), { "creel.volumes": "anywhere" }));
  });

  it("does not block updates of a service whose labels an earlier release accepted", () => {
    const spec = aServiceSpec("web", 1, { labels: labelsOf("hint=large") });
    admit({ ...spec }, aService("w", spec));
    assert.equal(policyOf(spec).scaling, undefined);
    const other = { ...spec, labels: labelsOf("hint=small") };
    assert.throws(() => admit(other, aService("w", spec)), /unknown label/);
  });
});
