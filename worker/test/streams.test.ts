import { strict as assert } from "node:assert";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createLogger, createPromiseClient, type PromiseClient } from "@creel/shared";
import {
  NodeStreamsClient,
  type NodeStreamsServer,
  NodeStreamsService,
} from "@creel/shared/gen/cluster/v1/control.ts";
import { LogRecord, SearchLogsRequest } from "@creel/shared/gen/engine/v1/logs.ts";
import { credentials, Server, ServerCredentials } from "@grpc/grpc-js";
import type { EngineClient } from "../src/engine/client.ts";
import { nodeStreams } from "../src/mod.ts";

describe("a search of logs, requested by a manager", () => {
  const dir = mkdtempSync(join(tmpdir(), "creel-streams-"));
  const address = `unix:${join(dir, "node.sock")}`;
  const server = new Server();
  let client: NodeStreamsClient;
  let calls: PromiseClient<NodeStreamsServer>;
  let answer: () => Promise<{ socket: string }>;
  let sockets = 0;

  const frame = (line: string) =>
    Buffer.from([LogRecord.LOG_RECORD_STDOUT, 0, 0, 0, 0, 0, 0, line.length, ...Buffer.from(line)]);

  /** A socket that sends these lines once, as those of the engine do. */
  async function socketWith(lines: string[]) {
    const socket = join(dir, `${sockets++}.sock`);
    const listener = createServer((connection) => {
      connection.end(Buffer.concat(lines.map(frame)));
      listener.close();
    });
    await once(listener.listen(socket), "listening");
    return { socket };
  }

  before(async () => {
    const containers = { searchLogs: () => answer() };
    const engine = { containers } as unknown as EngineClient;
    const logger = createLogger("fatal");
    server.addService(NodeStreamsService, {
      ...nodeStreams(
        engine,
        () => undefined,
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
    for await (const chunk of calls.searchLogs(SearchLogsRequest.create())) chunks.push(chunk.data);
    return Buffer.concat(chunks);
  };

  it("is relayed as the engine sends it", async () => {
    answer = () => socketWith(["one", "two"]);
    assert.deepEqual(await read(), Buffer.concat([frame("one"), frame("two")]));
  });

  it("ends with the error if it cannot be read", async () => {
    answer = async () => ({ socket: join(dir, "nobody.sock") });
    await assert.rejects(read(), { code: "internal", message: /could not open the log stream: .*ENOENT/ });
  });
});
