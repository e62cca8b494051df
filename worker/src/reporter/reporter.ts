import type { TaskStatusUpdate } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { StatusReport } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import type { TaskStatus } from "@creel/shared/gen/cluster/v1/objects.ts";

/** A report ends after this much text of errors. */
const MAX_ERROR_TEXT = 256 << 10;
/** The leader ends a session that has 16. */
const MAX_UNACKNOWLEDGED = 8;

interface PendingStatus {
  status: TaskStatus;
  /** Of the report in which it was sent; 0: not sent. */
  sequence: number;
}

/**
 * Keeps the latest status of each task until the managers have committed it. Only the latest status is sent; in a new
 * session, all unacknowledged statuses are sent again.
 */
export class Reporter {
  readonly #pending = new Map<string, PendingStatus>();
  readonly #unsent = new Set<string>();
  readonly #onReport: () => void;
  #sequence = 0;
  #acknowledged = 0;

  /** `onReport` is called when there is a status to send. */
  constructor(onReport: () => void) {
    this.#onReport = onReport;
  }

  report(taskId: string, status: TaskStatus): void {
    this.#pending.set(taskId, { status, sequence: 0 });
    this.#unsent.add(taskId);
    this.#onReport();
  }

  /** The task was removed from the cluster. */
  forget(taskId: string): void {
    this.#pending.delete(taskId);
    this.#unsent.delete(taskId);
  }

  /** The next report, with at most `max` statuses; undefined if all are sent, or if the leader has to catch up. */
  next(max: number): Omit<StatusReport, "assignmentsAck"> | undefined {
    if (this.#unsent.size === 0 || this.#sequence - this.#acknowledged >= MAX_UNACKNOWLEDGED)
      return undefined;
    const sequence = ++this.#sequence;
    const updates: TaskStatusUpdate[] = [];
    let errorText = 0;
    for (const taskId of this.#unsent) {
      if (updates.length === max || errorText > MAX_ERROR_TEXT) break;
      this.#unsent.delete(taskId);
      const pending = this.#pending.get(taskId)!;
      pending.sequence = sequence;
      errorText += pending.status.err.length;
      updates.push({ taskId, status: pending.status });
    }
    return { updates, sequence };
  }

  /** All reports up to `sequence` are committed. */
  acknowledged(sequence: number): void {
    for (const [taskId, pending] of this.#pending) {
      if (pending.sequence !== 0 && pending.sequence <= sequence && !this.#unsent.has(taskId))
        this.#pending.delete(taskId);
    }
    this.#acknowledged = Math.max(this.#acknowledged, sequence);
    if (this.#unsent.size > 0) this.#onReport();
  }

  /** Sends all unacknowledged statuses again, in a new session. */
  resend(): void {
    this.#acknowledged = this.#sequence;
    for (const taskId of this.#pending.keys()) this.#unsent.add(taskId);
  }
}
