import { type Clock, type CreelError, invalid, type Logger, messageOf, type Timer } from "@creel/shared";
import { durationInMillis } from "@creel/shared/duration";
import type { EngineClient } from "@creel/worker";

/** The policy for garbage-collecting unused images. */
export interface ImageGcPolicy {
  /** Removes images that were not used for this long; 0: no limit. */
  maxAgeSeconds: number;
  /** Removes the least recently used images while the data root's file system is fuller than this; 0: no limit. */
  maxDiskPercent: number;
  intervalMs: number;
}

const DEFAULT_INTERVAL = "10m";

/** Parses the setting `image-gc`, with entries like `max-age=720h`. Without entries, no images are removed. */
export function imageGcPolicy(entries: string[]): ImageGcPolicy | undefined {
  if (entries.length === 0) return undefined;
  const given = new Map<string, string>();
  for (const entry of entries) {
    const [name = "", ...value] = entry.split("=");
    if (!["max-age", "max-disk", "interval"].includes(name))
      throw invalidSetting(`${entry}: use max-age, max-disk or interval`);
    given.set(name, value.join("="));
  }
  const age = given.get("max-age");
  const disk = given.get("max-disk");
  if (age === undefined && disk === undefined) throw invalidSetting("set max-age, max-disk or both");
  return {
    maxAgeSeconds: age === undefined ? 0 : seconds("max-age", age),
    maxDiskPercent: disk === undefined ? 0 : percent(disk),
    intervalMs: 1000 * seconds("interval", given.get("interval") ?? DEFAULT_INTERVAL),
  };
}

function invalidSetting(message: string): CreelError {
  return invalid(`invalid image-gc ${message}`);
}

function seconds(name: string, text: string): number {
  const total = Math.ceil((durationInMillis(text) ?? 0) / 1000);
  if (total <= 0 || total > 1e9)
    throw invalidSetting(`${name}=${text}: use a duration, such as 30d or 1h30m`);
  return total;
}

function percent(text: string): number {
  const number = /^(\d{1,2})%$/.exec(text)?.[1];
  if (number === undefined || Number(number) === 0)
    throw invalidSetting(`max-disk=${text}: use a percentage from 1% to 99%`);
  return Number(number);
}

/** Applies the policy periodically, retaining the `needed` images. Returns a function that stops the collection. */
export function startImageGc(
  policy: ImageGcPolicy,
  images: Pick<EngineClient["images"], "collect">,
  needed: () => string[],
  clock: Clock,
  logger: Logger,
): () => void {
  const { maxAgeSeconds, maxDiskPercent, intervalMs } = policy;
  let timer: Timer;
  let stopped = false;
  const collect = async () => {
    try {
      const { deleted, untagged, freedBytes } = await images.collect({
        maxAgeSeconds,
        maxDiskPercent,
        keep: needed(),
      });
      if (deleted.length > 0) logger.info({ untagged, freedBytes }, "removed unused images");
    } catch (error) {
      logger.warn({ error: messageOf(error) }, "could not remove unused images; retrying later");
    }
    if (!stopped) timer = clock.after(intervalMs, collect);
  };
  timer = clock.after(intervalMs, collect);
  return () => {
    stopped = true;
    timer.cancel();
  };
}
