import { strict as assert } from "node:assert";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { CreelError, createLogger, createPromiseClient, type PromiseClient } from "@creel/shared";
import {
  NodeStreamsClient,
  type NodeStreamsServer,
  NodeStreamsService,
} from "@creel/shared/gen/cluster/v1/control.ts";
import { LogsRequest } from "@creel/shared/gen/engine/v1/container.ts";
import { credentials, Server, ServerCredentials } from "@grpc/grpc-js";
import type { EngineClient } from "../src/engine/client.ts";
import { nodeStreams } from "../src/mod.ts";

describe("a task's log, requested by a manager", () => {
  const dir = mkdtempSync(join(tmpdir(), "creel-streams-"));
  const address = `unix:${join(dir, "node.sock")}`;
  const server = new Server();
  let client: NodeStreamsClient;
  let calls: PromiseClient<NodeStreamsServer>;
  let answer: () => Promise<{ socket: string; raw: boolean }>;

  before(async () => {
    const engine = { containers: { logs: () => answer() } } as unknown as EngineClient;
    const logger = createLogger("fatal");
    server.addService(NodeStreamsService, {
      ...nodeStreams(
        engine,
        "n1",
        () => "container",
        logger,
        () => Promise.reject(new Error("none")),
      ),
    });
    await new Promise<void>((resolve, reject) => {
      server.bindAsync(address, ServerCredentials.createInsecure(), (error) =>
        error ? reject(error) : resolve(),
      );
    });
    client = new NodeStreamsClient(address, credentials.createInsecure());
    calls = createPromiseClient(client, NodeStreamsService, "the node", 0);
  });
  after(() => {
    client.close();
    server.forceShutdown();
    rmSync(dir, { recursive: true });
  });

  const read = async () => {
    const chunks = [];
    for await (const chunk of calls.logs({ taskId: "task", options: LogsRequest.create() }))
      chunks.push(chunk);
    return chunks;
  };

  it("is empty when the container was removed in the meantime", async () => {
    answer = () => Promise.reject(new CreelError("no_such_container", { id: "container" }));
    assert.deepEqual(await read(), []);
  });

  it("ends with the error if it cannot be read", async () => {
    answer = async () => ({ socket: join(dir, "nobody.sock"), raw: false });
    await assert.rejects(read(), { code: "internal", message: /could not open the log stream: .*ENOENT/ });
  });
});
