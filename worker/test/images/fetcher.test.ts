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

  const fetcherOf = (images: object) =>
    new ImageFetcher({
      client: { images } as unknown as EngineClient,
      nodes: { list: async () => [] },
      transfers: new TransferTracker(systemClock),
      socketDir,
      registry: () => undefined,
      clock: systemClock,
      random: systemRandom,
      logger: createLogger("fatal"),
    });

  it("asks the engine and the registry once for replicas that start together, and again for a later one", async () => {
    const calls: string[] = [];
    const digest = `sha256:${"1".repeat(64)}`;
    const fetcher = fetcherOf({
      async inspect() {
        calls.push("inspect");
        return { repoDigests: [`registry.internal/app@${digest}`] };
      },
      async resolve() {
        calls.push("resolve");
        return { digest };
      },
    });
    const request = { ref: "registry.internal/app:1", auth: undefined, onlyNodes: false };
    const ensure = () => fetcher.ensure(request, new AbortController().signal);
    assert.deepEqual(await Promise.all([ensure(), ensure(), ensure()]), [true, true, true]);
    assert.deepEqual(calls, ["inspect", "resolve"]);
    await ensure();
    assert.equal(calls.length, 4);
  });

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
    const fetcher = fetcherOf(images);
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
