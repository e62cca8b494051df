import assert from "node:assert/strict";
import { Task } from "@creel/shared/gen/cluster/v1/objects.ts";
import { ContainerSpec } from "@creel/shared/gen/engine/v1/container.ts";
import { Volume } from "@creel/shared/gen/engine/v1/engine.ts";
import { STACK_LABEL } from "@creel/shared/stack";
import { volumeFacts } from "../src/engine/volume-facts.ts";
import type { TaskEnvironment } from "../src/tasks/environment.ts";
import { labelUsedVolumes } from "../src/tasks/places.ts";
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

describe("a node reports a volume as used", () => {
  async function mount(volume: Volume, source: string, serviceLabels: Labels = {}): Promise<string[]> {
    const engine = {
      findVolume: async () => volume,
      labelVolume: async (_name: string, given: Labels) => void Object.assign(volume.labels, given),
    };
    const spec = { container: { mounts: [{ type: "volume", source, target: "/data" }] } };
    await labelUsedVolumes(
      { engine } as unknown as TaskEnvironment,
      Task.fromPartial({ serviceId: "db", meta: { createdAt: 5 }, serviceLabels, spec }),
    );
    return Object.keys(volumeFacts([volume]).used);
  }
  const aVolume = (fields: Partial<Volume> = {}) =>
    Volume.fromPartial({ name: "data", driver: "local", createdNanos: "1", ...fields });

  it("once a task has mounted it as its data, but not a volume that inherits its labels", async () => {
    const volume = aVolume();
    assert.deepEqual(volumeFacts([volume]).used, {});
    await mount(volume, "data");
    assert.deepEqual(volumeFacts([volume]).used, { data: { serviceId: "db", since: 5 } });
    assert.deepEqual(volumeFacts([{ ...volume, createdNanos: "2" }]).used, {});
  });

  it("not if it is a cache, is made for each task, or has its files elsewhere", async () => {
    assert.deepEqual(await mount(aVolume(), "data", { "creel.volumes": "anywhere" }), []);
    assert.deepEqual(await mount(aVolume(), "tmp-{{.Task.ID}}"), []);
    assert.deepEqual(await mount(aVolume({ options: { device: ":/share" } }), "data"), []);
  });
});
