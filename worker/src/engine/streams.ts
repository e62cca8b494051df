import { connect, type Socket } from "node:net";
import { addAbortSignal, type Duplex } from "node:stream";
import { CreelError, type Logger, messageOf, toGrpc, unless } from "@creel/shared";
import { byteStream } from "@creel/shared/byte-stream";
import type {
  Chunk,
  NodeStreamsServer,
  TaskApiChunk,
  TaskLogsRequest,
} from "@creel/shared/gen/cluster/v1/control.ts";
import { LogRecord, SearchLogsRequest } from "@creel/shared/gen/engine/v1/logs.ts";
import { firstOf } from "@creel/shared/streams";
import { TASK_LABEL } from "@creel/shared/task-template";
import type { ServerWritableStream } from "@grpc/grpc-js";
import type { EngineClient } from "./client.ts";
import { CopyContainers } from "./copy-containers.ts";
import { framesOf } from "./frames.ts";

const FRAME_HEADER = 8;

/**
 * The gRPC service from which managers read the logs of this node's tasks, and through which they reach this node's REST API
 * for a task's container, or a volume's. `containerOf` finds containers of running tasks; `openApi` connects to that API.
 */
export function nodeStreams(
  client: EngineClient,
  nodeId: string,
  containerOf: (taskId: string) => string | undefined,
  logger: Logger,
  openApi: (container: string) => Promise<Duplex>,
): NodeStreamsServer {
  const copies = new CopyContainers(client, logger);
  void copies.cleanUp();
  async function openVolume(volume: string): Promise<Duplex> {
    const container = await copies.acquire(volume);
    try {
      return (await openApi(container)).once("close", () => void copies.release(volume));
    } catch (error) {
      await copies.release(volume);
      throw error;
    }
  }
  return {
    api(call) {
      call.once("data", ({ taskId, volume }: TaskApiChunk) => {
        call.pause();
        const connected = async () => {
          if (volume !== "") return await openVolume(volume);
          const container = containerOf(taskId);
          if (container === undefined) throw new CreelError("no_such_task", { id: taskId });
          return await openApi(container);
        };
        connected().then(
          (socket) => (call.cancelled ? socket.destroy() : join(byteStream(call), socket)),
          (error: unknown) => call.emit("error", toGrpc(error)),
        );
      });
    },
    searchLogs(call) {
      client.containers
        .searchLogs(call.request)
        .then((reply) => relay(reply, call))
        .then(
          () => call.end(),
          (error: unknown) => call.emit("error", toGrpc(error)),
        );
    },
    logs(call) {
      sendLogs(client, nodeId, containerOf, call).then(
        () => call.end(),
        (error: unknown) => {
          logger.debug(
            { task: call.request.taskId, error: messageOf(error) },
            "could not send a task's logs",
          );
          // destroying the stream would send no status, and the manager would wait for ever
          call.emit("error", toGrpc(error));
        },
      );
    },
  };
}

/** Streams the records of a search of this node's logs, until `signal` aborts. */
export async function* searchLogs(
  client: EngineClient,
  request: SearchLogsRequest,
  signal: AbortSignal,
): AsyncGenerator<{ data: Uint8Array }> {
  const socket = await open((await client.containers.searchLogs(request)).socket);
  try {
    for await (const data of addAbortSignal(signal, socket)) yield { data };
  } catch (error) {
    if (!signal.aborted) throw error;
  }
}

/** Copies bytes in both directions until both connections are closed. */
export function join(a: Duplex, b: Duplex): void {
  for (const [from, to] of [
    [a, b],
    [b, a],
  ] as const) {
    from.on("error", () => to.destroy());
    from.once("close", () => {
      // after a regular end, a slow reader still has to get what is buffered
      if (from.readableEnded && from.writableEnded) return;
      to.destroy();
    });
    from.pipe(to);
  }
}

/** Answers managers of 0.7.0, which ask for each task separately. */
async function sendLogs(
  client: EngineClient,
  nodeId: string,
  containerOf: (taskId: string) => string | undefined,
  call: ServerWritableStream<TaskLogsRequest, Chunk>,
): Promise<void> {
  const { taskId, options } = call.request;
  const id = containerOf(taskId) ?? (await findContainer(client, taskId));
  if (options === undefined) return;
  const reply = id && (await client.containers.logs({ ...options, id }).catch(unless("no_such_container")));
  if (reply && ((await relay(reply, call)) > 0 || call.cancelled || containerOf(taskId) === id)) return;
  // The log moves to the retained logs when the container is removed or reused, which can happen during this request.
  const tail = options.tail < 0 ? undefined : options.tail;
  const search = SearchLogsRequest.fromPartial({
    ...options,
    nodeId,
    selectors: [{ taskId }],
    tail,
    follow: false,
  });
  await relayLines((await client.containers.searchLogs(search)).socket, call);
}

/** Sends the lines that a search has found, in the format of a container's log with timestamps. */
async function relayLines(path: string, call: ServerWritableStream<unknown, Chunk>): Promise<void> {
  const cancelled = new AbortController();
  call.on("cancelled", () => cancelled.abort());
  let pieces: Buffer[] = [];
  for await (const [stream, piece, isLast] of framesOf(path, cancelled.signal)) {
    if (call.cancelled) return;
    if (stream !== LogRecord.LOG_RECORD_STDOUT && stream !== LogRecord.LOG_RECORD_STDERR) continue;
    pieces.push(piece);
    if (!isLast) continue;
    const data = Buffer.concat([Buffer.alloc(FRAME_HEADER), ...pieces]);
    data.writeUInt8(stream, 0);
    data.writeUInt32BE(data.length - FRAME_HEADER, 4);
    pieces = [];
    if (!call.write({ data, raw: false })) await firstOf(call, ["drain", "cancelled", "close"]);
  }
}

/** Sends what the engine writes to a socket, and returns the number of bytes. */
async function relay(
  { socket: path, raw }: { socket: string; raw: boolean },
  call: ServerWritableStream<unknown, Chunk>,
): Promise<number> {
  const socket = await open(path);
  call.on("cancelled", () => socket.destroy());
  if (call.cancelled) socket.destroy();
  for await (const data of socket) {
    if (!call.write({ data: data as Buffer, raw })) await firstOf(call, ["drain", "cancelled", "close"]);
    if (call.cancelled) break;
  }
  return socket.bytesRead;
}

async function findContainer(client: EngineClient, taskId: string): Promise<string | undefined> {
  const { containers } = await client.containers.list({ all: true, labels: { [TASK_LABEL]: taskId } });
  return containers[0]?.id;
}

function open(path: string): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const socket = connect(path);
    socket.once("connect", () => resolve(socket));
    socket.once("error", (error) =>
      reject(new CreelError("internal", { message: `could not open the log stream: ${error.message}` })),
    );
  });
}
