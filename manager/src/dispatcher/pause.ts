import type { Millis } from "@creel/shared";

const PER_SESSION_MS = 0.3;
const MAX_FOR_SESSIONS_MS = 100;
/** Up to this many sessions, endpoint table changes add no delay. */
const FEW_SESSIONS = 10;
const PER_CHANGE_AND_SESSION_MS = 4;
export const MAX_PAUSE_MS = 500;

/**
 * How long the dispatcher pauses after a flush, so that nodes in a large, busy cluster get fewer, larger messages. Every node
 * must apply each endpoint table change, and a batch of ten costs little more than one.
 */
export function pauseAfter(sessions: number, tableChanges: number): Millis {
  const forSessions = Math.min(Math.round(sessions * PER_SESSION_MS), MAX_FOR_SESSIONS_MS);
  const forTables = tableChanges * (sessions - FEW_SESSIONS) * PER_CHANGE_AND_SESSION_MS;
  return Math.min(Math.max(forSessions, forTables), MAX_PAUSE_MS);
}
