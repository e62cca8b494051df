import { setTimeout as delay } from "node:timers/promises";

const TIMEOUT_MS = 60_000;

/** Polls until `reached` returns a truthy value. The timeout is generous, since this does not test speed. */
export async function until<T>(what: string, reached: () => T | undefined | false): Promise<T> {
  const end = Date.now() + TIMEOUT_MS;
  for (;;) {
    const value = reached();
    if (value) return value;
    if (Date.now() > end) throw new Error(`never came: ${what}`);
    await delay(5);
  }
}
