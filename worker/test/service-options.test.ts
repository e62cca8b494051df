import assert from "node:assert/strict";
import { SERVICE_OPTIONS } from "@creel/shared/api/service-options";
import { NodeDescription, Task } from "@creel/shared/gen/cluster/v1/objects.ts";
import { containerSpec } from "../src/tasks/spec.ts";

const STORED = { flag: true, bytes: 1024, text: "a", numbers: "0-1", devices: [{ hostPath: "/dev/fuse" }] };

function containerWith(container: object): object {
  const task = Task.fromPartial({ id: "t1", spec: { container } });
  const networks = { ingress: new Set<string>(), internal: new Set<string>() };
  return containerSpec({ task, nodeId: "n1", node: NodeDescription.create() }, networks);
}

describe("the table of a service's options", () => {
  for (const { name, stored, type, choice } of SERVICE_OPTIONS)
    it(`${name} is applied by this release's workers`, () => {
      assert.notDeepEqual(containerWith({ [stored]: choice?.values[0] ?? STORED[type] }), containerWith({}));
    });
});
