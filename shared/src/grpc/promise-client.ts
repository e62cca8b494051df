import {
  type Client,
  type ClientReadableStream,
  type handleServerStreamingCall,
  type handleUnaryCall,
  Metadata,
  type MethodDefinition,
} from "@grpc/grpc-js";
import type { CreelError } from "../errors/error.ts";
import { fromGrpc } from "../errors/grpc.ts";

/** Options of one call. */
export interface CallOptions {
  signal?: AbortSignal;
  timeoutMs?: number;
}

/** A gRPC client for a generated `XServer`: unary calls return promises, server streams async iterables. */
export type PromiseClient<Server> = {
  [M in keyof Server as string extends M
    ? never
    : number extends M
      ? never
      : M]: Server[M] extends handleUnaryCall<infer Q, infer A>
    ? (request: Q, options?: CallOptions) => Promise<A>
    : Server[M] extends handleServerStreamingCall<infer Q, infer A>
      ? (request: Q, options?: CallOptions) => AsyncIterable<A>
      : never;
};

type Translate = (error: unknown) => CreelError;
type Method = MethodDefinition<unknown, unknown>;

/**
 * Creates a client of one service over `client`. Calls reject with Creel's errors, into which `translate`
 * converts gRPC's; `target` names the server in them. Unary calls time out after `timeoutMs` (default:
 * `defaultTimeoutMs`). Streams end when their reader stops or `signal` aborts.
 */
export function createPromiseClient<Server>(
  client: Client,
  service: Record<string, unknown>,
  target: string,
  defaultTimeoutMs: number,
  translate: Translate = (error) => fromGrpc(error, target),
): PromiseClient<Server> {
  const calls: Record<string, unknown> = {};
  for (const [name, definition] of Object.entries(service)) {
    const method = definition as Method;
    calls[name] = method.responseStream
      ? (request: unknown, options: CallOptions = {}) =>
          serverStream(client, method, request, options, translate)
      : (request: unknown, options: CallOptions = {}) =>
          unary(client, method, request, { timeoutMs: defaultTimeoutMs, ...options }, translate);
  }
  return calls as PromiseClient<Server>;
}

function unary(client: Client, method: Method, request: unknown, options: CallOptions, translate: Translate) {
  return new Promise<unknown>((resolve, reject) => {
    const call = client.makeUnaryRequest(
      method.path,
      method.requestSerialize,
      method.responseDeserialize,
      request,
      new Metadata(),
      deadline(options),
      (error, reply) => {
        options.signal?.removeEventListener("abort", cancel);
        if (error) reject(translate(error));
        else resolve(reply);
      },
    );
    const cancel = () => call.cancel();
    if (options.signal?.aborted) cancel();
    else options.signal?.addEventListener("abort", cancel);
  });
}

async function* serverStream(
  client: Client,
  method: Method,
  request: unknown,
  options: CallOptions,
  translate: Translate,
): AsyncGenerator<unknown> {
  const call = client.makeServerStreamRequest(
    method.path,
    method.requestSerialize,
    method.responseDeserialize,
    request,
    new Metadata(),
    deadline(options),
  ) as ClientReadableStream<unknown>;
  const cancel = () => call.cancel();
  options.signal?.addEventListener("abort", cancel);
  if (options.signal?.aborted) cancel();
  try {
    yield* call;
  } catch (error) {
    if (options.signal?.aborted) return;
    throw translate(error);
  } finally {
    options.signal?.removeEventListener("abort", cancel);
    call.on("error", () => {});
    call.cancel();
  }
}

function deadline({ timeoutMs }: CallOptions): { deadline?: number } {
  return timeoutMs ? { deadline: Date.now() + timeoutMs } : {};
}
