import assert from "node:assert/strict";
import { Task } from "@creel/shared/gen/cluster/v1/objects.ts";
import { ContainerSpec } from "@creel/shared/gen/engine/v1/container.ts";
import { checkLimits } from "../src/tasks/limits.ts";

describe("a volume that is granted read-only", () => {
  const engine = { findVolume: async () => undefined };
  const taskWith = (...targets: string[]) =>
    Task.fromPartial({
      limits: { onlyRead: ["media"] },
      spec: { container: { sent: { files: targets.map((target) => ({ target })) } } },
    });
  const container = () =>
    ContainerSpec.fromPartial({
      mounts: ["media", "own"].map((source) => ({
        type: "volume",
        source,
        target: `/${source}`,
        readOnly: true,
      })),
    });

  it("is not populated from the image", async () => {
    const spec = container();
    await checkLimits(engine, taskWith("/own"), spec);
    assert.deepEqual(
      spec.mounts.map(({ noCopy }) => noCopy),
      [true, false],
    );
  });

  it("gets no sent files", async () => {
    await assert.rejects(checkLimits(engine, taskWith("/media"), container()), /granted read-only/);
  });
});
