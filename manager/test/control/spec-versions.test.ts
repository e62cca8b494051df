import assert from "node:assert/strict";
import { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { SpecVersions } from "../../src/control/spec-versions.ts";
import { isSameServiceSpec } from "../../src/state/secrets-and-configs.ts";

describe("versions of specs", () => {
  it("allow an update after a change by the cluster itself, but not after another update", () => {
    const versions = new SpecVersions<Service>(isSameServiceSpec);
    const spec = (name: string, revision: number) => ({
      name,
      task: { container: { secrets: [{ id: "s", revision }] } },
    });
    let service: Service | undefined;
    const change = (version: number, of = service?.spec) => {
      const after = { ...Service.fromPartial({ id: "s", meta: { version } }), spec: of! };
      versions.changed(false, new Map([["s", { before: service, after }]]));
      service = after;
    };
    const versionFor = (version: number) => versions.toCurrent("s", version, service);
    const specOf = (name: string, revision: number) =>
      Service.fromPartial({ spec: spec(name, revision) }).spec;

    change(5, specOf("a", 1));
    assert.deepEqual([4, 5, 6].map(versionFor), [4, 5, 6]);
    change(9);
    assert.deepEqual([4, 5, 8, 9, 10].map(versionFor), [4, 9, 9, 9, 10]);
    change(10, specOf("a", 2));
    assert.deepEqual([4, 5].map(versionFor), [4, 10]);
    change(12, specOf("b", 2));
    assert.deepEqual([5, 9, 12].map(versionFor), [5, 9, 12]);
    change(20);
    assert.deepEqual([9, 12].map(versionFor), [9, 20]);
  });
});
