import type { EventEmitter } from "node:events";
import type { IncomingMessage } from "node:http";
import type { Readable } from "node:stream";
import { setTimeout as delay, setImmediate } from "node:timers/promises";
import { CreelError, Semaphore } from "@creel/shared";
import type { FastifyInstance } from "fastify";
import { JsonShape } from "./json-shape.ts";

/** The largest JSON body that is accepted, in bytes. */
const MAX_BODY = 10 << 20;
/** How much of a rejected body is read and discarded before the connection is closed. */
const MAX_DISCARDED = 256 << 20;
const BODY_TIMEOUT_MS = 30_000;
/** How long a connection stays open for the response to an incomplete body. */
const LINGER_MS = 1_000;

/** The memory budget for the bodies of all requests in progress. It fits the largest allowed body. */
const MAX_MEMORY = 128 << 20;
/** Estimates a body's memory: it is held as bytes, as text and as parsed values. */
const memoryOf = (bytes: number, values: number) => 3 * bytes + 100 * values;
/**
 * This much of each body is exempt from the budget, so that small requests are served while large ones
 * exhaust it.
 */
const FREE_MEMORY = 128 << 10;
let usedMemory = 0;
/** Larger bodies are parsed one at a time, each followed by an equally long pause for other work. */
const largeBodies = new Semaphore(1);
const MAX_PAUSE_MS = 100;

const tooLarge = () => new CreelError("body_too_large", { max: MAX_BODY });

/** Parses bodies of any content type as JSON. */
export function parseJsonBodies(app: FastifyInstance): void {
  const responses = new WeakMap<object, EventEmitter>();
  app.addHook("onRequest", (request, reply, done) => {
    responses.set(request, reply.raw);
    done();
  });
  app.removeAllContentTypeParsers();
  app.addContentTypeParser("*", (request, payload, done) => {
    readJson(payload, request.raw, responses.get(request)!).then((value) => done(null, value), done);
  });
}

/**
 * Reads a JSON body within the limits for size, shape, time and memory. It counts towards the memory budget
 * until `response` closes. The rest of a rejected body is read and discarded, up to a limit, because a client
 * that is still writing does not read the response.
 */
export function readJson(body: Readable, request: IncomingMessage, response: EventEmitter): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const shape = new JsonShape();
    let parts: Buffer[] = [];
    let size = 0;
    let held = 0;
    let refusal: unknown;
    const hold = (memory: number) => {
      usedMemory += memory - held;
      held = memory;
    };
    const refuse = (error: unknown) => {
      refusal ??= error;
      parts = [];
      hold(0);
    };
    const keep = (part: Buffer) => {
      if (size > MAX_BODY) throw tooLarge();
      shape.add(part);
      hold(Math.max(0, memoryOf(size, shape.values) - FREE_MEMORY));
      if (held > 0 && usedMemory > MAX_MEMORY) throw new CreelError("bodies_too_large");
      parts.push(part);
    };
    const finish = () => {
      clearTimeout(timer);
      body.off("data", onData).off("end", finish);
      if (held === 0) return settle();
      void largeBodies.run(async () => {
        const began = performance.now();
        settle();
        // a response may be an endless stream
        setTimeout(() => hold(0), BODY_TIMEOUT_MS).unref();
        // lets the route read the values before the pause is measured
        await setImmediate();
        await delay(Math.min(performance.now() - began, MAX_PAUSE_MS));
      });
    };
    const settle = () => {
      try {
        if (refusal) throw refusal;
        resolve(parse(Buffer.concat(parts.splice(0)).toString()));
      } catch (error) {
        body.resume();
        reject(error);
      }
    };
    const abandon = (error: unknown) => {
      refuse(error);
      setTimeout(() => request.socket.destroy(), LINGER_MS).unref();
      finish();
    };
    const onData = (part: Buffer) => {
      size += part.length;
      try {
        if (!refusal) keep(part);
      } catch (error) {
        refuse(error);
      }
      if (size > MAX_DISCARDED) abandon(refusal);
    };
    const timer = setTimeout(() => abandon(new CreelError("request_too_slow")), BODY_TIMEOUT_MS);
    if (Number(request.headers["content-length"]) > MAX_BODY) refuse(tooLarge());
    response.once("close", () => refuse(new CreelError("stopped", { what: "the request" })));
    body.on("data", onData).once("end", finish);
    body.once("error", (error) => {
      refuse(error);
      finish();
    });
  });
}

/** Parses JSON from a header or a parameter; undefined if it is empty. */
export function parseJson(source: string): unknown {
  new JsonShape().add(Buffer.from(source));
  return parse(source);
}

function parse(source: string): unknown {
  if (source.trim() === "") return undefined;
  try {
    return JSON.parse(source);
  } catch (error) {
    throw new CreelError("invalid_json", { message: (error as Error).message }, { cause: error });
  }
}
