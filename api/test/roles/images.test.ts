import assert from "node:assert/strict";
import { CreelError, type ErrorCode } from "@creel/shared";
import { claimImageName, type NamesContext } from "../../src/roles/images.ts";
import { TwoTeams } from "./cluster.ts";

describe("a deployer's new image name", () => {
  function take(name: string, registryError: ErrorCode, silent: string[] = []): Promise<void> {
    const resolve = () => Promise.reject(new CreelError(registryError, { message: "no" }));
    const context = {
      cluster: { findImages: async () => ({ found: [], silent }), control: async () => {} },
      engine: { images: { list: async () => ({ images: [] }), resolve } },
      registry: () => ({}),
      audit: { read: async () => ({ Entries: [] }) },
    };
    return claimImageName(new TwoTeams().scope, context as unknown as NamesContext, name);
  }

  it("is refused while a manager or its registry might have it", async () => {
    await assert.rejects(take("shop-api", "registry_not_found", ["m2"]), /m2 did not respond/);
    await assert.rejects(take("shop/api", "registry_rate_limited"), { code: "registry_rate_limited" });
  });

  it("is free if nobody has it, in a cluster without a registry, and always in the form STACK_NAME", async () => {
    await take("shop-api", "registry_not_found");
    await take("shop-api", "registry_unavailable");
    await take("shop_api", "registry_rate_limited", ["m2"]);
  });
});
