import { subjects } from "@creel/bus";
import type { Event } from "@creel/shared/api/system";
import { invalid } from "@creel/shared/errors";
import { EVENT_FILTERS, eventMatches, type Filters } from "@creel/shared/filters";
import type { BusFlags } from "../options/bus.ts";
import { filterValues } from "../options/filters.ts";
import { dateOf, readMessages } from "./read.ts";

export interface EventOptions extends BusFlags {
  since?: string;
  until?: string;
  filter?: string[];
}

/** `creel events --bus`: the events of all nodes, with the filters and times of `GET /events`. */
export async function* readEvents(o: EventOptions): AsyncGenerator<Event> {
  const filters: Filters = new Map(Object.entries(filterValues(o.filter)));
  for (const key of filters.keys())
    if (!EVENT_FILTERS.includes(key)) throw invalid(`invalid filter '${key}'`);
  const { since, until } = o;
  const from = since === undefined ? 0 : dateOf(since).getTime();
  const to = until === undefined ? Number.POSITIVE_INFINITY : dateOf(until).getTime();
  const tasks = filters.has("task") || filters.get("type")?.includes("task");
  const messages = readMessages(o, {
    subjects: (cluster) => [subjects.events(cluster)],
    since,
    until,
    follow: true,
  });
  for await (const { body } of messages) {
    const event = JSON.parse(body) as Event;
    const { Type: type, Action: action, Actor, scope = "local", timeNano } = event;
    const time = timeNano / 1e6;
    // Task events are opt-in, because Docker clients do not know them.
    if (time < from || time > to || (type === "task" && !tasks)) continue;
    if (eventMatches(filters, { type, action, scope, id: Actor.ID, attributes: Actor.Attributes }))
      yield event;
  }
}
