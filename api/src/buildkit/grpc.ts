import type { EventEmitter } from "node:events";
import { type Logger, messageOf } from "@creel/shared";
import { firstOf } from "@creel/shared/streams";
import type { handleServerStreamingCall, handleUnaryCall, Metadata } from "@grpc/grpc-js";
import { toServiceError } from "./errors.ts";

/** The context of a gRPC call. `signal` aborts when the call is cancelled or its connection closes. */
export interface Caller {
  metadata: Metadata;
  signal: AbortSignal;
}

/** Adapts async functions to gRPC handlers. */
export class Handlers {
  readonly #logger: Logger;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  unary<Q, A>(handler: (request: Q, caller: Caller) => A | Promise<A>): handleUnaryCall<Q, A> {
    return (call, callback) => {
      const caller = callerOf(call);
      (async () => handler(call.request, caller))().then(
        (reply) => callback(null, reply),
        (error) => callback(this.#toError(call, caller, error)),
      );
    };
  }

  stream<Q, A>(handler: (request: Q, caller: Caller) => AsyncIterable<A>): handleServerStreamingCall<Q, A> {
    return async (call) => {
      const caller = callerOf(call);
      try {
        for await (const message of handler(call.request, caller)) {
          if (!call.write(message)) await firstOf(call, ["drain"], caller.signal);
          if (caller.signal.aborted) return;
        }
        call.end();
      } catch (error) {
        call.emit("error", this.#toError(call, caller, error));
      }
    };
  }

  #toError(call: { getPath(): string }, { signal }: Caller, error: unknown) {
    if (!signal.aborted)
      this.#logger.debug({ method: call.getPath(), error: messageOf(error) }, "build call failed");
    return toServiceError(error);
  }
}

function callerOf(call: EventEmitter & { metadata: Metadata }): Caller {
  const controller = new AbortController();
  call.on("cancelled", () => controller.abort());
  return { metadata: call.metadata, signal: controller.signal };
}
