import { connectBus, describeError, type Received, readBus, shownServers } from "@creel/bus";
import { busOptions } from "@creel/bus/options";
import { invalid } from "@creel/shared/errors";
import type { BusFlags } from "../options/bus.ts";
import { absoluteTime } from "../options/logs.ts";

export interface ReadMessagesOptions {
  /** The subjects for the cluster of `--bus-opt cluster=NAME`, or for all clusters. */
  subjects(cluster: string | undefined): string[];
  /** As the option `--since`; undefined: only new messages, or all if `until` has passed. */
  since: string | undefined;
  /** As the option `--until`. */
  until: string | undefined;
  follow: boolean;
}

/** Reads messages from the NATS servers of `--bus`. Messages from before `since` may be among them. */
export async function* readMessages(
  { bus = "", busOpt = [] }: BusFlags,
  { subjects, since, until, follow }: ReadMessagesOptions,
): AsyncGenerator<Received> {
  const options = busOptions(bus, busOpt);
  const servers = shownServers(options);
  const connection = await connectBus(options, "creel", true).catch((error: unknown) => {
    throw new Error(`cannot connect to ${servers}: ${describeError(error)}`, { cause: error });
  });
  const end = until === undefined ? undefined : dateOf(until).getTime();
  const timer =
    end !== undefined && end > Date.now()
      ? setTimeout(() => void connection.close(), Math.min(end - Date.now(), 2 ** 31 - 1))
      : undefined;
  const isPast = end !== undefined && timer === undefined;
  try {
    const messages = await readBus(connection, {
      subjects: subjects(options.cluster || undefined),
      // If `until` is in the past, only the history can match.
      since: since !== undefined ? dateOf(since) : isPast ? new Date(0) : undefined,
      follow: follow && !isPast,
    });
    if (messages === undefined)
      throw new Error(
        `${servers} has no JetStream stream with message history: omit the start time to read only new messages`,
      );
    yield* messages;
  } finally {
    clearTimeout(timer);
    await connection.close();
  }
}

/** Parses a time in Docker's formats: a duration before now, seconds since the epoch, or a date. */
export function dateOf(text: string): Date {
  const absolute = absoluteTime(text) ?? "";
  const date = new Date(/^\d+(\.\d+)?$/.test(absolute) ? Number(absolute) * 1000 : absolute);
  if (Number.isNaN(date.getTime()))
    throw invalid(
      `invalid time "${text}": use a duration, such as 10m, or a date, such as 2026-01-02T15:04:05Z`,
    );
  return date;
}
