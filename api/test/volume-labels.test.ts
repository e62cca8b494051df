import assert from "node:assert/strict";
import { Volume } from "@creel/shared/gen/engine/v1/engine.ts";
import { USED_LABEL } from "@creel/shared/volume-mounts";
import { toVolume } from "../src/handlers/volumes.ts";

describe("a volume in the API", () => {
  it("has only the labels that it would have in Docker, after a task has used it", () => {
    const shown = (labels: Record<string, string>) =>
      toVolume(Volume.fromPartial({ labels: { ...labels, [USED_LABEL]: "1 db 1" } })).Labels;
    assert.deepEqual([shown({}), shown({ team: "a" })], [null, { team: "a" }]);
  });
});
