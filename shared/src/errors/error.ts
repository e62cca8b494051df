import { ERRORS, type ErrorCode, type ErrorEntry } from "./registry.ts";

/** An error with a code. `params` replace the placeholders in its text. */
export class CreelError extends Error {
  readonly code: ErrorCode;
  /** HTTP status of the REST API. */
  readonly status: number;
  /** gRPC status code (number). */
  readonly grpc: number;
  /** What the user can do about it; may be empty. */
  readonly hint: string;

  constructor(code: ErrorCode, params: Record<string, string | number> = {}, options?: { cause?: unknown }) {
    const entry: ErrorEntry = ERRORS[code];
    const fill = (text: string) =>
      text.replace(/\{(\w+)\}/g, (whole, name: string) => `${params[name] ?? whole}`);
    super(fill(entry.text), options);
    this.name = "CreelError";
    this.code = code;
    this.status = entry.status;
    this.grpc = entry.grpc;
    this.hint = fill(entry.hint ?? "");
  }

  /** Creates an error with its own text, for example one received from another process. */
  static withText(code: ErrorCode, text: string, cause?: unknown): CreelError {
    const error = new CreelError(code, {}, { cause });
    error.message = text;
    return error;
  }
}

/** Creates an `invalid_parameter` error. */
export function invalid(message: string, cause?: unknown): CreelError {
  return new CreelError("invalid_parameter", { message }, cause === undefined ? undefined : { cause });
}

/** The error for a request that the current state does not allow. */
export function conflict(message: string): CreelError {
  return new CreelError("conflict", { message });
}

/** Whether `error` is one of Creel's and, if `code` is given, has that code. */
export function isCreelError(error: unknown, code?: ErrorCode): error is CreelError {
  return error instanceof CreelError && (code === undefined || error.code === code);
}

/** Whether an update failed with a version conflict. Also matches the message, which is all that REST clients receive. */
export function isOutOfSequence(error: unknown): boolean {
  return (
    isCreelError(error, "out_of_sequence") ||
    (error instanceof Error && error.message.endsWith("update out of sequence"))
  );
}

/** A `catch` handler that ignores errors with the given Creel or errno codes, and rethrows all others. */
export function unless(...codes: (ErrorCode | `E${Uppercase<string>}`)[]): (error: unknown) => undefined {
  return (error) => {
    if (!codes.some((code) => (error as { code?: unknown } | undefined)?.code === code)) throw error;
    return undefined;
  };
}

/** The message of anything that was thrown. */
export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
