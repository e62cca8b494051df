import { setTimeout as delay } from "node:timers/promises";
import { connectBus, type Message, readBus } from "@creel/bus";
import { busOptions } from "@creel/bus/options";
import { createLogger, systemClock, systemRandom } from "@creel/shared";
import type { JetStreamManager } from "nats";
import { Publisher } from "../../src/bus/publisher.ts";

export async function until(what: string | (() => string), check: () => boolean): Promise<void> {
  for (const end = Date.now() + 60_000; !check(); await delay(20))
    if (Date.now() > end) throw new Error(`not in a minute: ${typeof what === "string" ? what : what()}`);
}

let ids = 0;
export const message = (subject: string, body: string): Message => ({ subject, id: `m${ids++}`, body });

/** Returns a function that starts a publisher, which is stopped after the test. */
export function usePublishers(): (url: string, ...options: string[]) => Publisher {
  const publishers: Publisher[] = [];
  afterEach(() => Promise.all(publishers.splice(0).map((each) => each.stop())));
  return (url, ...options) => {
    const publisher = new Publisher({
      bus: busOptions(url, options),
      node: () => "n1",
      dropped: (count) => message("creel.c.dropped", `{"dropped":${count}}\n`),
      clock: systemClock,
      random: systemRandom,
      logger: createLogger("fatal"),
    });
    publishers.push(publisher);
    publisher.start();
    return publisher;
  };
}

export const connected = (publisher: Publisher) =>
  until(
    () => `connected, but ${publisher.problem}`,
    () => publisher.connection !== undefined,
  );

export const reports = (publisher: Publisher, problem: RegExp) =>
  until(
    () => `${problem}, but ${publisher.problem}`,
    () => problem.test(publisher.problem),
  );

/** Publishes a message, and waits until it has left the queue. */
export function sent(publisher: Publisher, subject: string, body: string): Promise<void> {
  let isSent = false;
  publisher.add({ ...message(subject, body), onSent: () => (isSent = true) });
  return until(
    () => `sent, but ${publisher.problem}`,
    () => isSent,
  );
}

/** The bodies of all messages that the stream has. */
export async function historyAt(url: string): Promise<string[]> {
  const connection = await connectBus(busOptions(url, []), "test");
  try {
    const messages = await readBus(connection, { subjects: ["creel.>"], since: new Date(0), follow: false });
    return await Array.fromAsync(messages!, ({ body }) => body);
  } finally {
    await connection.close();
  }
}

/** Acts as the administrator of JetStream. */
export async function manage<T>(url: string, action: (manager: JetStreamManager) => Promise<T>): Promise<T> {
  const connection = await connectBus(busOptions(url, []), "test");
  try {
    return await action(await connection.jetstreamManager());
  } finally {
    await connection.close();
  }
}
