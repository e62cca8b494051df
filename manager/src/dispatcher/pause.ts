import type { Millis } from "@creel/shared";

const PER_SESSION_MS = 0.3;
const MAX_FOR_SESSIONS_MS = 100;
/** Up to so many nodes, changes of endpoint tables are sent as they come. */
const FEW_SESSIONS = 10;
const PER_CHANGE_AND_SESSION_MS = 4;
/** The longest pause. */
export const MAX_PAUSE_MS = 500;

/**
 * The dispatcher's pause after it has sent to so many sessions, with so many changes of endpoint tables: in a large and busy
 * cluster, nodes get fewer and larger messages. Every node has to apply each change of a table, and ten at once cost it little
 * more than one.
 */
export function pauseAfter(sessions: number, tableChanges: number): Millis {
  const forSessions = Math.min(Math.round(sessions * PER_SESSION_MS), MAX_FOR_SESSIONS_MS);
  const forTables = tableChanges * (sessions - FEW_SESSIONS) * PER_CHANGE_AND_SESSION_MS;
  return Math.min(Math.max(forSessions, forTables), MAX_PAUSE_MS);
}
