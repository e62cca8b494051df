import { CreelError, invalid } from "@creel/shared";
import type { RaftFrame } from "@creel/shared/gen/cluster/v1/raft.ts";

/** Joins the parts of a stream's messages. */
export class MessageAssembler {
  readonly #max: number;
  #parts: Uint8Array[] = [];
  #size = 0;
  #message = 0;

  constructor(max: number) {
    this.#max = max;
  }

  /** Returns the message after its last part; throws if parts of different messages are mixed. */
  add(frame: RaftFrame): Uint8Array | undefined {
    if (this.#parts.length > 0 && frame.message !== this.#message) {
      throw invalid("received parts of different raft messages mixed");
    }
    this.#message = frame.message;
    this.#size += frame.data.length;
    if (this.#size > this.#max) throw new CreelError("too_large", { size: this.#size, max: this.#max });
    if (!frame.more && this.#parts.length === 0) {
      this.#size = 0;
      return frame.data;
    }
    this.#parts.push(frame.data);
    if (frame.more) return undefined;
    const whole = Buffer.concat(this.#parts, this.#size);
    this.#parts = [];
    this.#size = 0;
    return whole;
  }
}
