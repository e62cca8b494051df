import { strict as assert } from "node:assert";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { isDeepStrictEqual, promisify } from "node:util";
import { CreelError, toGrpc } from "@creel/shared";
import { Container, ListContainersReply } from "@creel/shared/gen/engine/v1/container.ts";
import { type ContainersServer, ContainersService } from "@creel/shared/gen/engine/v1/engine.ts";
import { Server, ServerCredentials } from "@grpc/grpc-js";
import { connectEngine, type EngineClient } from "../src/engine/client.ts";

const ALL = { all: true, labels: {} };
const PART_BYTES = 1 << 20;

const containersOf = (count: number, label = "") =>
  Array.from({ length: count }, (_, i) =>
    Container.fromPartial({ id: String(i).padStart(64, "0"), mergedLabels: { label } }),
  );
const encode = (containers: Container[]) => Buffer.from(ListContainersReply.encode({ containers }).finish());

describe("the engine's list of containers", () => {
  let dir: string;
  let server: Server;
  let client: EngineClient;
  const serve = (handlers: Partial<ContainersServer>) =>
    server.addService(ContainersService, handlers as ContainersServer);
  const serveInParts = (encoded: Buffer) =>
    serve({
      listInParts: (call) => {
        for (let at = 0; at < encoded.length; at += PART_BYTES)
          call.write({ data: encoded.subarray(at, at + PART_BYTES) });
        call.end();
      },
    });

  beforeEach(async () => {
    dir = mkdtempSync(join(tmpdir(), "creel-lists-"));
    const socket = join(dir, "engine.sock");
    server = new Server();
    await promisify(server.bindAsync.bind(server))(`unix:${socket}`, ServerCredentials.createInsecure());
    client = connectEngine(socket);
  });
  afterEach(() => {
    client.close();
    server.forceShutdown();
    rmSync(dir, { recursive: true });
  });

  it("may be larger than a message, with or without a filter", async () => {
    const containers = containersOf(70, "x".repeat(1_000_000));
    serveInParts(encode(containers));
    for (const labels of [{}, { label: "" }] as Record<string, string>[]) {
      const listed = await client.containers.list({ all: true, labels });
      // not deepEqual, whose report would be as large
      assert.ok(isDeepStrictEqual(listed.containers, containers));
    }
  });

  it("may be empty", async () => {
    serveInParts(encode([]));
    assert.deepEqual(await client.containers.list(ALL), { containers: [] });
  });

  describe("is an error, and not a shorter list", () => {
    /** The first part ends between two containers, so that it would be a valid list. */
    const afterFirstPart = (then: (call: Parameters<ContainersServer["listInParts"]>[0]) => void) =>
      serve({ listInParts: (call) => void call.write({ data: encode(containersOf(2)) }, () => then(call)) });

    it("if the engine fails after the first part", async () => {
      afterFirstPart((call) => call.emit("error", toGrpc(new CreelError("no_such_container"))));
      await assert.rejects(client.containers.list(ALL), { code: "no_such_container" });
    });

    it("if the engine exits", async () => {
      afterFirstPart(() => server.forceShutdown());
      await assert.rejects(client.containers.list(ALL), CreelError);
    });

    it("if the engine stalls", async () => {
      afterFirstPart(() => {});
      await assert.rejects(client.containers.list(ALL, { timeoutMs: 200 }), { code: "timeout" });
    });

    it("if the caller cancels it", async () => {
      const stop = new AbortController();
      afterFirstPart(() => stop.abort());
      await assert.rejects(client.containers.list(ALL, { signal: stop.signal }), /Cancelled/);
    });
  });
});
