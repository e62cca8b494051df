/** An error response of the daemon. Status 0: the daemon could not be reached. */
export class DaemonError extends Error {
  readonly status: number;
  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

/** Whether the daemon rejected the request (status below 500), so that a retry is pointless. */
export function isRefusal(error: unknown): boolean {
  return error instanceof DaemonError && error.status > 0 && error.status < 500;
}

/** Whether the daemon refused the request, or the cluster is too old for it. */
export function isRefusedOrUnsupported(error: unknown): boolean {
  return isRefusal(error) || hasStatus(error, 501);
}

/** Whether the daemon responded with one of these HTTP statuses. */
export function hasStatus(error: unknown, ...statuses: number[]): error is DaemonError {
  return error instanceof DaemonError && statuses.includes(error.status);
}

/** A `catch` handler that returns undefined for these HTTP statuses, and rethrows other errors. */
export function ignoreStatus(...statuses: number[]): (error: unknown) => undefined {
  return (error) => {
    if (!(error instanceof DaemonError && statuses.includes(error.status))) throw error;
    return undefined;
  };
}
