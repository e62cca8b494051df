// The compiler checks the types here: `satisfies` fails if a type has become wider.
import assert from "node:assert/strict";
import * as codecs from "../src/gen/codecs/creel/cluster/v1/objects.ts";
import { DispatcherMessage, DispatcherService } from "../src/gen/creel/cluster/v1/dispatcher.ts";
import { Service } from "../src/gen/creel/cluster/v1/objects.ts";
import { Preview } from "../src/gen/creel/cluster/v1/previews.ts";

describe("the generated types", () => {
  it("use ts-proto's codecs unchanged", () => {
    assert.equal(Service, codecs.Service);
  });

  it("have required fields, also behind a method, a oneof and a list", () => {
    const { responseSerialize, responseDeserialize } = DispatcherService.session;
    const value = { specs: [{ container: { image: "web" } }] };
    const { kind } = responseDeserialize(
      responseSerialize(DispatcherMessage.fromPartial({ kind: { $case: "assignments", value } })),
    );
    assert.ok(kind?.$case === "assignments");
    assert.deepEqual(kind.value.specs.map((spec) => spec.container.image) satisfies string[], ["web"]);
  });

  it("have unions of literals, which stay strings on the wire", () => {
    // @ts-expect-error: a state that only a later release could write
    const bytes = Preview.encode(Preview.fromPartial({ state: "later" })).finish();
    assert.equal(Preview.decode(bytes).state satisfies "active" | "removing", "later");
  });
});
