import assert from "node:assert/strict";
import { ContainerSpec } from "@creel/shared/gen/engine/v1/container.ts";
import { Volume } from "@creel/shared/gen/engine/v1/engine.ts";
import { STACK_LABEL } from "@creel/shared/stack";
import { updateVolumeLabels } from "../src/tasks/volumes.ts";

type Labels = Record<string, string>;

describe("the labels of a volume that a task mounts", () => {
  const own = { [STACK_LABEL]: "shop" };
  /** Returns the labels that are applied to a volume with these existing labels. */
  async function set(labels: Labels, volumeLabels: Labels): Promise<Labels[]> {
    const calls: Labels[] = [];
    const engine = {
      findVolume: async (name: string) => Volume.fromPartial({ name, labels }),
      labelVolume: async (_name: string, given: Labels) => void calls.push(given),
    };
    const { mounts } = ContainerSpec.fromPartial({ mounts: [{ source: "data", volumeLabels }] });
    await updateVolumeLabels(engine, mounts);
    return calls;
  }

  it("follow the stack's file, except for labels reserved by Creel or Docker", async () => {
    const reserved = { "com.docker.volume.anonymous": "", "creel.path": "./x" };
    assert.deepEqual(await set({ ...own, team: "a" }, { ...own, ...reserved, team: "b" }), [{ team: "b" }]);
    assert.deepEqual(await set({ ...own, team: "a" }, { ...own, ...reserved, team: "a" }), []);
  });

  it("are unchanged if the volume or the mount does not belong to the stack", async () => {
    assert.deepEqual(await set({ [STACK_LABEL]: "other" }, { ...own, team: "b" }), []);
    assert.deepEqual(await set({}, { ...own, team: "b" }), []);
    assert.deepEqual(await set({}, { team: "b" }), []);
  });
});
