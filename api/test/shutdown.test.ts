import assert from "node:assert/strict";
import { get } from "node:http";
import type { EngineBackend } from "../src/mod.ts";
import { startApi } from "./support.ts";

/** An engine that lists volumes only when `respond` is called. `requested` resolves when the list is requested. */
function slowEngine() {
  let onRequest = () => {};
  let respond = () => {};
  const requested = new Promise<void>((resolve) => {
    onRequest = resolve;
  });
  const engine = {
    engine: { info: () => Promise.reject(new Error("not used")) },
    volumes: {
      list: () => {
        onRequest();
        return new Promise((resolve) => {
          respond = () => resolve({ volumes: [], warnings: [] });
        });
      },
    },
  } as unknown as EngineBackend;
  return { engine, requested, respond: () => respond() };
}

/** Resolves when a stream has begun; `end` resolves when it ends. */
function stream(socketPath: string, path: string): Promise<{ end: Promise<void> }> {
  return new Promise((resolve, reject) => {
    get({ socketPath, path, agent: false }, (response) => {
      const end = new Promise<void>((ended) => response.once("close", ended));
      response.on("error", () => {}).resume();
      resolve({ end });
    }).on("error", reject);
  });
}

describe("shutdown of the API", () => {
  it("completes pending requests, ends streams and accepts no new connections", async () => {
    const { engine, requested, respond } = slowEngine();
    const api = await startApi(engine);
    const { end } = await stream(api.socket, "/events");
    const volumes = api.call("GET", "/volumes");
    await requested;
    const closed = api.close();
    await assert.rejects(api.call("GET", "/_ping"), { code: /ECONNREFUSED|ENOENT/ });
    respond();
    assert.equal((await volumes).status, 200);
    await Promise.all([end, closed]);
  });

  it("does not wait longer than the grace period", async () => {
    const { engine, requested } = slowEngine();
    const api = await startApi(engine);
    const volumes = assert.rejects(api.call("GET", "/volumes"), { code: "ECONNRESET" });
    await requested;
    await api.close(50);
    await volumes;
  });
});
