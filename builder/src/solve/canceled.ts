import { CreelError } from "@creel/shared";

/** Thrown when a build is canceled, because its client has disconnected or another step has failed. */
export class CanceledError extends CreelError {
  constructor() {
    super("build_failed", { message: "the build was canceled" });
  }
}

/** Whether `error` is only a cancellation. */
export function isCanceled(error: unknown): boolean {
  return error instanceof CanceledError;
}

/** Throws if `signal` has aborted, since engine calls then end without an error. */
export function throwIfCanceled(signal: AbortSignal): void {
  if (signal.aborted) throw new CanceledError();
}
