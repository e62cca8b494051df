import { CreelError } from "@creel/shared";

/** A container that publishes all 65,535 ports has about 400,000. */
const MAX_VALUES = 500_000;
/** Docker's API has about 10 levels. */
const MAX_DEPTH = 100;

const [QUOTE, BACKSLASH, COMMA, OPEN_LIST, CLOSE_LIST, OPEN_OBJECT, CLOSE_OBJECT] = Buffer.from('"\\,[]{}');

/**
 * Measures JSON before it is parsed, since parsing time and memory depend more on the number of values than
 * on their size.
 */
export class JsonShape {
  #values = 0;
  #depth = 0;
  #inString = false;
  #escaped = false;

  /** The number of values so far; empty lists and objects count twice. */
  get values(): number {
    return this.#values;
  }

  /** Consumes the next chunk of the text. Throws if the text has too many values or is nested too deeply. */
  add(part: Uint8Array): void {
    for (let i = 0; i < part.length; i++) {
      const byte = part[i];
      if (this.#escaped) this.#escaped = false;
      else if (byte === QUOTE) this.#inString = !this.#inString;
      else if (this.#inString) this.#escaped = byte === BACKSLASH;
      else if (byte === COMMA) this.#values++;
      else if (byte === CLOSE_LIST || byte === CLOSE_OBJECT) this.#depth--;
      else if (byte === OPEN_LIST || byte === OPEN_OBJECT) {
        this.#values++;
        if (++this.#depth > MAX_DEPTH)
          throw new CreelError("invalid_json", {
            message: `it is nested more than ${MAX_DEPTH} levels deep`,
          });
      }
    }
    if (this.#values > MAX_VALUES) throw new CreelError("too_many_values", { max: MAX_VALUES });
  }
}
