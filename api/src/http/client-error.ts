import { STATUS_CODES } from "node:http";
import type { Duplex } from "node:stream";
import { CreelError, invalid } from "@creel/shared";

/** How long the rest of the request is read and discarded, so that the client sees the response. */
const LINGER_MS = 1_000;

const answered = new WeakSet<Duplex>();

/** Handles Node's `clientError`: responds to requests that are malformed or too slow, and closes the connection. */
export function answerClientError(error: NodeJS.ErrnoException, socket: Duplex): void {
  // the event is emitted again for each further chunk
  if (answered.has(socket)) return;
  answered.add(socket);
  if (!socket.writable || error.code === "ECONNRESET") {
    socket.destroy();
    return;
  }
  const { status, message } = toCreelError(error);
  const body = JSON.stringify({ message });
  const head = [
    `HTTP/1.1 ${status} ${STATUS_CODES[status]}`,
    "Content-Type: application/json",
    `Content-Length: ${Buffer.byteLength(body)}`,
    "Connection: close",
  ];
  socket.end(`${head.join("\r\n")}\r\n\r\n${body}`);
  const timer = setTimeout(() => socket.destroy(), LINGER_MS);
  socket.once("close", () => clearTimeout(timer));
  socket.once("end", () => socket.destroy());
  socket.on("error", () => socket.destroy());
}

function toCreelError({ code, message }: NodeJS.ErrnoException): CreelError {
  if (code === "ERR_HTTP_REQUEST_TIMEOUT") return new CreelError("request_too_slow");
  if (code === "HPE_HEADER_OVERFLOW") return new CreelError("headers_too_large");
  return invalid(`not a valid HTTP request: ${message}`);
}
