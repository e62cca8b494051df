import assert from "node:assert/strict";
import { ContainerSpec } from "../src/gen/creel/cluster/v1/objects.ts";
import { hostAccessOf, removeHostAccess } from "../src/services/host-access.ts";

describe("the options that give root on a node", () => {
  it("are named with their values in a stored container", () => {
    const container = ContainerSpec.fromPartial({
      privileged: true,
      devices: [{ hostPath: "/dev/sda" }],
      pidMode: "host",
      ipcMode: "private",
      runOptions: { deviceCgroupRules: ["b 8:* r"], cgroupnsMode: "private", runtime: "runc", cpuShares: 2 },
    });
    assert.deepEqual(hostAccessOf(container), [
      "privileged",
      "device /dev/sda",
      "pid=host",
      "device-cgroup-rule b 8:* r",
      "runtime=runc",
    ]);
    assert.deepEqual(hostAccessOf(ContainerSpec.fromPartial({})), []);
  });

  it("are the only ones that are removed from a request", () => {
    const RunOptions = { UtsMode: "host", CgroupnsMode: "private" };
    const container = { Image: "a", UnmaskPaths: true, PidMode: "host", IpcMode: "private", RunOptions };
    assert.deepEqual(removeHostAccess(container), ["pid", "security_opt", "uts"]);
    assert.deepEqual(container, { Image: "a", IpcMode: "private", RunOptions: { CgroupnsMode: "private" } });
  });
});
