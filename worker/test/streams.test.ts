import { strict as assert } from "node:assert";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { CreelError, createLogger, createPromiseClient, type PromiseClient } from "@creel/shared";
import {
  NodeStreamsClient,
  type NodeStreamsServer,
  NodeStreamsService,
} from "@creel/shared/gen/cluster/v1/control.ts";
import { LogsRequest } from "@creel/shared/gen/engine/v1/container.ts";
import { LogRecord } from "@creel/shared/gen/engine/v1/logs.ts";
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
  let container: string | undefined;
  let kept: string[];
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
    return { socket, raw: false };
  }

  beforeEach(() => {
    container = "container";
    kept = [];
  });
  before(async () => {
    const containers = { logs: () => answer(), searchLogs: () => socketWith(kept) };
    const engine = { containers } as unknown as EngineClient;
    const logger = createLogger("fatal");
    server.addService(NodeStreamsService, {
      ...nodeStreams(
        engine,
        "n1",
        () => container,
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
      chunks.push(chunk.data);
    return Buffer.concat(chunks);
  };

  it("comes from the retained logs if the container was removed in the meantime", async () => {
    kept = ["last words\n"];
    answer = async () => {
      container = undefined;
      throw new CreelError("no_such_container", { id: "container" });
    };
    assert.deepEqual(await read(), frame("last words\n"));
  });

  it("comes from the retained logs if the next task has reused the container in the meantime", async () => {
    kept = ["last words\n"];
    answer = () => {
      container = undefined;
      return socketWith([]);
    };
    assert.deepEqual(await read(), frame("last words\n"));
  });

  it("is sent once if the container was reused after it was read", async () => {
    kept = ["last words\n"];
    answer = () => {
      container = undefined;
      return socketWith(kept);
    };
    assert.deepEqual(await read(), frame("last words\n"));
  });

  it("is empty if the container was removed and no log is retained", async () => {
    answer = () => Promise.reject(new CreelError("no_such_container", { id: "container" }));
    assert.equal((await read()).length, 0);
  });

  it("ends with the error if it cannot be read", async () => {
    answer = async () => ({ socket: join(dir, "nobody.sock"), raw: false });
    await assert.rejects(read(), { code: "internal", message: /could not open the log stream: .*ENOENT/ });
  });
});
