import assert from "node:assert/strict";
import { CreelError } from "@creel/shared";
import { ControlReply, ControlRequest } from "@creel/shared/gen/cluster/v1/control.ts";
import type { PlannedCluster } from "../../src/backend/backend.ts";
import type { ImageContext } from "../../src/images/image-digest.ts";
import { limitedControl } from "../../src/roles/limited-control.ts";
import { TwoTeams } from "./cluster.ts";

describe("a deployer's new object", () => {
  it("is not reported as refused if only its owner cannot be recorded", async () => {
    const { view } = new TwoTeams().scope;
    const cluster: PlannedCluster = {
      view: async () => view,
      async control({ kind }) {
        if (kind?.$case === "writeObjects") throw new CreelError("no_leader");
        return ControlReply.fromPartial({ id: "created" });
      },
    };
    const value = { spec: { name: "shop_new" } };
    const request = ControlRequest.fromPartial({ kind: { $case: "createSecret", value } });
    await assert.rejects(
      limitedControl(
        cluster,
        {} as ImageContext,
        { name: "ci", role: "deployer", stacks: ["shop"] },
        request,
      ),
      /the outcome is unknown/,
    );
  });
});
