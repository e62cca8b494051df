import assert from "node:assert/strict";
import { setImmediate } from "node:timers/promises";
import { Answer } from "@creel/shared/gen/cluster/v1/probation.ts";
import { INTERVAL_MS, PageLoader, type Site } from "../../src/features/deployment/stacks/probes/page.ts";
import { HandClock } from "../support/hand-clock.ts";

/** Takes two baselines of one page at once. Returns the status of each, and how many pauses it waited for. */
async function twoBaselines(statuses: number[], mustReload = false): Promise<string[]> {
  const clock = new HandClock();
  const pages = new PageLoader(clock);
  const site: Site = {
    key: "task",
    url: new URL("http://shop.internal/"),
    send: async () => Answer.fromPartial({ status: statuses.shift() }),
    senderFor: () => undefined,
  };
  let pauses = 0;
  const results = [pages.baseline(site), pages.baseline(site, mustReload)].map((loading) =>
    loading.then((page) => `${page?.status} after ${pauses}`),
  );
  for (; pauses < 5; pauses++) {
    await setImmediate();
    clock.advance(INTERVAL_MS);
  }
  return await Promise.all(results);
}

describe("the baseline of a page", () => {
  it("is loaded once for the site's probe and the rollout's, so that neither waits", async () => {
    assert.deepEqual(await twoBaselines([200, 404]), ["200 after 0", "200 after 0"]);
  });

  it("is loaded again after another service has changed", async () => {
    assert.deepEqual(await twoBaselines([200, 404], true), ["200 after 0", "404 after 1"]);
  });

  it("is not shared if it is an error", async () => {
    assert.deepEqual(await twoBaselines([404, 200]), ["404 after 0", "200 after 1"]);
  });
});
