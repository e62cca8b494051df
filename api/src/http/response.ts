import { randomBytes } from "node:crypto";
import type { ServerResponse } from "node:http";
import { CreelError, invalid, isCreelError, messageOf } from "@creel/shared";
import { MAX_API_VERSION } from "@creel/shared/api/system";
import type { FastifyError } from "fastify";
import type { ApiContext } from "../context.ts";

/** Longer paths are truncated in the log. */
const MAX_LOGGED_PATH = 512;
/** Errors may quote user input, so longer ones are truncated. */
const MAX_ERROR_TEXT = 2_000;

/** Headers that describe the server, for every response. */
export function serverHeaders({ facts }: ApiContext): Record<string, string> {
  return {
    "api-version": MAX_API_VERSION,
    "docker-experimental": "false",
    ostype: "linux",
    server: `Creel/${facts.version} (linux)`,
  };
}

const processId = randomBytes(4).toString("hex");
let requests = 0;

/** An id for one request, for the response's header `X-Request-Id` and for the log. */
export function newRequestId(): string {
  requests = (requests + 1) >>> 0;
  return processId + requests.toString(16).padStart(8, "0");
}

/** Counts a request in the metrics and logs it. `route` is the pattern, `startedAt` a time of `performance.now()`. */
export function recordRequest(
  { logger, metrics }: ApiContext,
  request: { id: string; method: string; url: string; route: string; status: number; startedAt: number },
): void {
  const { id, method, url, route, status, startedAt } = request;
  const ms = performance.now() - startedAt;
  metrics.request(method, route, status, ms / 1000);
  logger.debug({ request: id, method, path: pathOf(url), status, ms: Math.round(ms) }, "request");
}

/**
 * Calls `listener` once, when a response is complete or its client has disconnected. The status is 0 if none
 * was sent.
 */
export function onceAnswered(response: ServerResponse, listener: (status: number) => void): void {
  const answered = () => {
    response.off("finish", answered).off("close", answered);
    listener(response.headersSent ? response.statusCode : 0);
  };
  response.once("finish", answered).once("close", answered);
  if (response.destroyed) answered();
}

/** The path for the log, without the query, which may contain secrets. */
export function pathOf(url: string): string {
  return url.split("?")[0].slice(0, MAX_LOGGED_PATH);
}

/** Creel's error for anything that a route throws. */
export function toCreelError(error: unknown): CreelError {
  if (isCreelError(error)) return error;
  const { statusCode, message } = error as FastifyError;
  if (statusCode !== undefined && statusCode < 500) {
    return invalid(message, error);
  }
  return new CreelError("internal", { message: messageOf(error) }, { cause: error });
}

/** The text of an error for the user: the message, then the hint. */
export function errorText({ message, hint }: CreelError): string {
  const text =
    message.length > MAX_ERROR_TEXT
      ? `${message.slice(0, MAX_ERROR_TEXT)}... (${message.length} characters in total)`
      : message;
  return hint === "" ? text : `${text} (${hint})`;
}
