import { maybe, type Static, Type } from "./schema.ts";
import type { Problem } from "./status.ts";

/** The form of a receiver's messages. A `heartbeat` receiver gets no alerts, but a request each minute. */
export type AlertFormat = "json" | "slack" | "discord" | "ntfy" | "email" | "heartbeat";

export const NewReceiverSchema = Type.Object({
  URL: Type.String({ maxLength: 2048 }),
  Name: maybe(Type.String()),
  Format: maybe(Type.String()),
});

export const NewSilenceSchema = Type.Object({
  Subject: maybe(Type.String({ maxLength: 256 })),
  Seconds: Type.Number(),
});

/** A webhook or mail server that gets alerts. */
export interface AlertReceiver {
  Name: string;
  Format: AlertFormat;
  /** Scheme, host and port of its URL; the rest is secret. */
  Origin: string;
  /** The number of undelivered messages. */
  Waiting: number;
  /** Why the last request failed; absent if it did not. */
  Error?: string;
  /** True until the first request or test, so it is unknown whether the receiver works. */
  Untried?: boolean;
}

/** Suppresses new alerts for a subject until a given time. */
export interface AlertSilence {
  /** The name of a service, stack, node or host, or `backups`; empty: all. */
  Subject: string;
  /** RFC 3339 */
  Until: string;
}

/** A problem that was sent to the receivers. */
export interface Alert extends Problem {
  State: "firing" | "resolved";
  /** In a message: the subject's page, if the dashboard is published. */
  URL?: string;
}

export interface AlertList {
  Receivers: AlertReceiver[];
  Silences: AlertSilence[];
  Firing: Alert[];
}

/** The body of a request to a receiver of the format `json`. */
export interface AlertMessage {
  /** Stable across retries. */
  ID: string;
  /** The cluster's name. */
  Cluster: string;
  /** RFC 3339 */
  Time: string;
  Title: string;
  /** The full human-readable message, including the title. */
  Text: string;
  /** Empty in a test. */
  Alerts: Alert[];
}

/** The result of a test message. */
export interface AlertTest {
  Name: string;
  /** Absent if the receiver has accepted it. */
  Error?: string;
}

export interface AlertApi {
  /** Lists alert receivers, silences and active alerts. */
  "GET /creel/alerts": { response: AlertList };
  /** Adds a receiver. `Name` and `Format` default to values derived from the URL's host. */
  "POST /creel/alerts/receivers": {
    body: Static<typeof NewReceiverSchema>;
    response: AlertReceiver;
    status: 201;
  };
  /** Removes a receiver. */
  "DELETE /creel/alerts/receivers/:name": { status: 204 };
  /** Sends a test message from this manager to one receiver, or to all. */
  "POST /creel/alerts/test": { query: { name?: string }; response: AlertTest[] };
  /** Silences a subject, or all, for some seconds; 0 ends its silence. */
  "POST /creel/alerts/silences": { body: Static<typeof NewSilenceSchema>; response: AlertSilence };
}
