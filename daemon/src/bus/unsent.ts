import { readFileSync, rmSync } from "node:fs";
import { type Message, matches, subjects } from "@creel/bus";
import { type Logger, messageOf } from "@creel/shared";
import { writeDurably } from "@creel/shared/durable-file";
import type { Publisher } from "./publisher.ts";

/** Saves the events that a stopped publisher has left. Logs are read again from their files, and stats are outdated. */
export async function saveUnsent(path: string, messages: Message[], logger: Logger): Promise<void> {
  const events = messages.filter(({ subject }) => matches(subjects.events(), subject));
  if (events.length === 0) return;
  try {
    await writeDurably(path, JSON.stringify(events), { mode: 0o600 });
    for (const { onSent } of events) onSent?.();
  } catch (error) {
    logger.warn({ count: events.length, error: messageOf(error) }, "could not save the events for NATS");
  }
}

/** Queues the saved events. Their file remains until all of them are sent. */
export function queueUnsent(path: string, publisher: Publisher, logger: Logger): void {
  try {
    const events = JSON.parse(readFileSync(path, "utf8")) as Message[];
    const last = events.at(-1);
    // `saveUnsent` calls this too, when there is no connection and the file has to stay
    if (last) last.onSent = () => void (publisher.connection && remove(path));
    publisher.restore(events);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ENOENT")
      logger.warn({ path, error: messageOf(error) }, "could not read the saved events for NATS");
  }
}

function remove(path: string): void {
  try {
    rmSync(path);
  } catch {
    // the events are then sent again, with the same ids
  }
}
