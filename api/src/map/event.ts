import type { Event } from "@creel/shared/api/system";
import type { DockerEvent } from "../backend/events.ts";
import { nanosToSeconds } from "../http/time.ts";
import { exactNumber } from "./nanoseconds.ts";

/** An event as GET /events sends it. Before API 1.52, it has legacy fields. */
export function toEvent(event: DockerEvent, hasLegacyFields = true): Event {
  const legacy =
    hasLegacyFields && ["container", "image"].includes(event.type)
      ? {
          status: event.action,
          id: event.id,
          from: event.type === "container" ? event.attributes.image : undefined,
        }
      : {};
  return {
    ...legacy,
    Type: event.type,
    Action: event.action,
    Actor: { ID: event.id, Attributes: event.attributes },
    scope: event.scope,
    time: nanosToSeconds(event.timeNanos),
    timeNano: exactNumber(event.timeNanos),
  };
}
