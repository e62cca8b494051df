import { strict as assert } from "node:assert";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { CreelError } from "@creel/shared";
import { EngineService, InfoReply } from "@creel/shared/gen/engine/v1/engine.ts";
import { Server, ServerCredentials, type UntypedServiceImplementation } from "@grpc/grpc-js";
import { connectEngine, type EngineClient } from "../src/engine/client.ts";

describe("the engine's client", () => {
  const dir = mkdtempSync(join(tmpdir(), "creel-client-"));
  const socket = join(dir, "engine.sock");
  const server = new Server();
  let client: EngineClient;
  const { info, events } = EngineService;

  before(async () => {
    // an engine that implements two calls; the stream sends nothing
    const old: UntypedServiceImplementation = {
      info: (_call: unknown, answer: (error: null, reply: InfoReply) => void) =>
        answer(null, InfoReply.fromPartial({ cpus: 2 })),
      events: () => {},
    };
    server.addService({ info, events }, old);
    await new Promise<void>((resolve, reject) => {
      server.bindAsync(`unix:${socket}`, ServerCredentials.createInsecure(), (error) =>
        error ? reject(error) : resolve(),
      );
    });
    client = connectEngine(socket);
  });
  after(() => {
    client.close();
    server.forceShutdown();
    rmSync(dir, { recursive: true });
  });

  it("reports that the engine is of an older release", async () => {
    const call = client.containers.list({ all: true, labels: {} });
    await assert.rejects(call, { code: "peer_outdated", status: 501, message: /older version/ });
  });

  it("fails calls and streams during a suspension, except health checks, and works again afterwards", async () => {
    const following = (async () => {
      for await (const _ of client.engine.events({ sinceSeq: 0 })) assert.fail("nothing is sent");
    })();
    await client.engine.info({});
    client.suspend(new CreelError("engine_unresponsive", { pid: 1, seconds: 10 }));
    await assert.rejects(following, { code: "engine_unresponsive" });
    await assert.rejects(client.engine.info({}), { code: "engine_unresponsive", status: 503 });
    await client.ready(60_000);
    client.resume();
    assert.equal((await client.engine.info({})).cpus, 2);
  });

  it("ends a stream without an error when its reader cancels it", async () => {
    const stop = new AbortController();
    const following = (async () => {
      for await (const _ of client.engine.events({ sinceSeq: 0 }, { signal: stop.signal })) assert.fail();
    })();
    await client.engine.info({});
    stop.abort();
    await following;
  });
});
