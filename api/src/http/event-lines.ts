import type { IncomingMessage } from "node:http";
import { append } from "@creel/shared";
import type { FastifyReply } from "fastify";
import { discardBody } from "./request-body.ts";
import { openStream, writeLine } from "./stream.ts";

/** Lines are discarded while more than this many bytes are buffered for the client. */
const MAX_UNREAD = 16 << 20;

/**
 * A response of JSON lines for event sources that do not support backpressure. Nothing is sent before the
 * request's body has been read, because many clients read the response only then.
 */
export class EventLines {
  readonly #reply: FastifyReply;
  readonly #body: IncomingMessage;
  #waiting: unknown[] = [];
  #discarded = 0;

  constructor(reply: FastifyReply, body: IncomingMessage) {
    this.#reply = reply;
    this.#body = body;
    body.once("end", () => this.#flush());
  }

  /** Whether there is a line, sent or waiting. Without one an error can still become an error response. */
  get started(): boolean {
    return this.#reply.sent || this.#waiting.length > 0;
  }

  /** Sends lines, or discards them if the client does not read. */
  add(lines: unknown[]): void {
    if (lines.length === 0) return;
    if (!this.#body.readableEnded) append(this.#waiting, lines);
    else this.#write(lines);
  }

  /** Sends the last lines and ends the response. */
  async end(lines: unknown[]): Promise<void> {
    await discardBody(this.#body);
    this.#flush();
    const { raw } = this.#reply;
    if (!this.#reply.sent) openStream(this.#reply, "application/json");
    for (const line of lines) if (!(await writeLine(raw, line))) return;
    raw.end();
  }

  #flush(): void {
    this.#write(this.#waiting.splice(0));
  }

  #write(lines: unknown[]): void {
    if (lines.length === 0) return;
    const { raw } = this.#reply;
    if (!this.#reply.sent) openStream(this.#reply, "application/json");
    for (const line of lines) {
      if (raw.writableLength > MAX_UNREAD) {
        this.#discarded++;
        continue;
      }
      if (this.#discarded > 0) {
        const stream = `[${this.#discarded} lines omitted: the client did not read them in time]\n`;
        void writeLine(raw, { stream });
        this.#discarded = 0;
      }
      void writeLine(raw, line);
    }
  }
}
