import assert from "node:assert/strict";
import type { OWN_CONTAINER_FIELDS, ServiceContainer } from "@creel/shared/api/service-spec";
import {
  fromServiceContainer,
  keepOwnContainerFields,
  toServiceContainer,
} from "../src/map/service-container.ts";

describe("Creel's own fields of a service's container", () => {
  const own: Pick<ServiceContainer, keyof typeof OWN_CONTAINER_FIELDS> = {
    Privileged: true,
    Devices: [{ PathOnHost: "/dev/fuse", PathInContainer: "/dev/f", CgroupPermissions: "r" }],
    ShmSize: 1024,
    CpusetMems: "0-1",
    PidMode: "host",
    IpcMode: "host",
    UnmaskPaths: true,
  };
  const updated = (sent: ServiceContainer) => {
    const container = fromServiceContainer(sent);
    keepOwnContainerFields(container, sent, fromServiceContainer({ Image: "a", User: "me", ...own }));
    return toServiceContainer(container, false, []);
  };

  it("outlast an update that omits them, unlike Docker's", () => {
    assert.deepEqual(updated({ Image: "b" }), { Image: "b", Isolation: "default", ...own });
  });

  it("are removed by null", () => {
    const nulls = Object.fromEntries(Object.keys(own).map((name) => [name, null]));
    assert.deepEqual(updated({ Image: "b", ...nulls }), { Image: "b", Isolation: "default" });
  });
});
