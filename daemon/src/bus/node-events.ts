import { type DockerEvent, type EventHub, toEvent } from "@creel/api";
import { type Message, subjects } from "@creel/bus";
import { type Clock, sleep } from "@creel/shared";
import type { Names } from "./names.ts";
import type { Positions } from "./positions.ts";
import type { Publisher } from "./publisher.ts";

const RETRY_MS = 100;

export interface NodeEventDependencies {
  events: EventHub;
  publisher: Publisher;
  positions: Positions;
  names: Names;
  clock: Clock;
  onContainerEvent(event: DockerEvent): void;
  /** Whether the events are published, too. */
  publishes: boolean;
}

/** Follows the events of this node's containers, images, networks and volumes until `signal` aborts. */
export async function followNodeEvents(
  { events, publisher, positions, names, clock, onContainerEvent, publishes }: NodeEventDependencies,
  signal: AbortSignal,
): Promise<void> {
  let last = positions.events;
  while (!signal.aborted) {
    // the engine reports its last events again after a restart of the daemon
    const published = last;
    for await (const event of events.read(published, "0", false, signal)) {
      // the cluster's events are published by the leader
      if (event.scope === "swarm") continue;
      if (event.type === "container") onContainerEvent(event);
      const { timeNanos } = event;
      if (!publishes || BigInt(timeNanos) <= BigInt(published)) continue;
      if (BigInt(timeNanos) > BigInt(last)) last = timeNanos;
      const onSent = () => {
        positions.events = timeNanos;
      };
      publisher.add({ ...eventMessage(event, names()), onSent });
    }
    await sleep(clock, RETRY_MS, signal);
  }
}

/** Builds the event that reports how many events were dropped. */
export function droppedMessage(count: number, names: ReturnType<Names>, now: number): Message {
  const event: DockerEvent = {
    timeNanos: `${now}000000`,
    scope: "local",
    type: "daemon",
    action: "dropped",
    id: names.node,
    attributes: { events: String(count) },
  };
  return eventMessage(event, names);
}

function eventMessage(event: DockerEvent, { cluster, node }: ReturnType<Names>): Message {
  // the command of an exec may contain a password
  const action = event.action.startsWith("exec_") ? event.action.split(":")[0] : event.action;
  return {
    subject: subjects.events(cluster, event.type, action),
    id: `${node}-${event.timeNanos}-${event.id.slice(0, 20)}`,
    body: `${JSON.stringify(toEvent({ ...event, action }))}\n`,
  };
}
