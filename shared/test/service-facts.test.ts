import assert from "node:assert/strict";
import { ServiceSpec } from "../src/gen/creel/cluster/v1/objects.ts";
import { factsIn, labelsFor } from "../src/policy/facts.ts";

describe("a service's facts", () => {
  it("are stored as the labels that stored services have", () => {
    const facts = {
      runOf: "web",
      containerName: "www",
      project: "shop",
      preStartOf: "db",
      isImpliedJob: true,
      addresses: ["10.0.0.5", "fd00::5"],
    };
    const labels = {
      "creel.run": "web",
      "creel.container-name": "www",
      "creel.project": "shop",
      "creel.implied-job": "true",
      "creel.pre-start": "db",
      "creel.addresses": "10.0.0.5,fd00::5",
    };
    assert.deepEqual(labelsFor(facts), labels);
    const spec = ServiceSpec.fromPartial({ labels });
    assert.deepEqual(factsIn(spec.labels), facts);
    const bytes = ServiceSpec.encode(spec).finish();
    assert.deepEqual(factsIn(ServiceSpec.decode(bytes).labels), facts);
  });
});
