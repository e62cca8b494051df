import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { CreelError, createLogger, systemClock, systemRandom } from "@creel/shared";
import { removeTreeSync } from "@creel/shared/remove-tree";
import type { EngineClient } from "../../src/engine/client.ts";
import { ImageFetcher } from "../../src/images/fetcher.ts";
import { TransferTracker } from "../../src/images/transfer-tracker.ts";

describe("the image fetcher", () => {
  let socketDir: string;
  before(() => {
    socketDir = mkdtempSync(join(tmpdir(), "creel-pull-"));
  });
  after(() => removeTreeSync(socketDir));

  it("starts a new pull instead of joining a cancelled one", async () => {
    const started = Promise.withResolvers<void>();
    let pulls = 0;
    const images = {
      inspect: () => Promise.reject(new CreelError("no_such_image")),
      async *pull(_: unknown, { signal }: { signal: AbortSignal }) {
        started.resolve();
        if (++pulls === 1) await once(signal, "abort");
        yield {};
      },
    };
    const fetcher = new ImageFetcher({
      client: { images } as unknown as EngineClient,
      nodes: { list: async () => [] },
      transfers: new TransferTracker(systemClock),
      socketDir,
      registry: () => undefined,
      clock: systemClock,
      random: systemRandom,
      logger: createLogger("fatal"),
    });
    const request = { ref: "app:1", auth: undefined, onlyNodes: false };
    const abort = new AbortController();
    const first = fetcher.ensure(request, abort.signal);
    await started.promise;
    abort.abort();
    await assert.rejects(first, { code: "stopped" });

    await fetcher.ensure(request, new AbortController().signal);
    assert.equal(pulls, 2);
  });
});
