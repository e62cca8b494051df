// Recognizes downloads and uploads by their TCP statistics: data keeps flowing in one direction only. A busy connection pool uses
// both directions, and an idle one neither.
import type { Millis } from "@creel/shared";
import type { ClientConnection } from "@creel/shared/gen/engine/v1/container.ts";

/** Data that flows for less than this is an ordinary request or response. */
const MIN_DURATION_MS = 1_000;
/** A transfer has ended after this long without data. An upload's response has as long to begin. */
const MAX_PAUSE_MS = 5_000;

interface Candidate {
  /** The connection when the drain began. */
  first: ClientConnection;
  /** When it was first seen to carry more data, or a backlog. */
  flowsSince?: Millis;
}

/** Follows the connections that were open when a task began to drain. */
export class Transfers {
  #candidates: Map<number, Candidate> | undefined;

  /** Takes the next sample, and returns whether a transfer from before the first one is still in progress. */
  observe(connections: ClientConnection[], now: Millis): boolean {
    this.#candidates ??= new Map(connections.map((first) => [first.id, { first }]));
    const active = connections.filter((connection) => {
      const candidate = this.#candidates?.get(connection.id);
      return candidate && isTransferring(candidate, connection, now);
    });
    return active.length > 0;
  }
}

function isTransferring(candidate: Candidate, connection: ClientConnection, now: Millis): boolean {
  const { first } = candidate;
  const hasSent = connection.segmentsSent !== first.segmentsSent || connection.hasBacklog;
  const hasReceived = connection.segmentsReceived !== first.segmentsReceived;
  if (hasSent === hasReceived) return false;
  // a request that began during the drain
  if (hasReceived && first.millisSinceReceived >= MAX_PAUSE_MS) return false;
  const quiet = connection.hasBacklog
    ? 0
    : Math.min(connection.millisSinceSent, connection.millisSinceReceived);
  candidate.flowsSince ??= now;
  return (
    connection.hasBacklog || (quiet < MAX_PAUSE_MS && now - quiet - candidate.flowsSince >= MIN_DURATION_MS)
  );
}
