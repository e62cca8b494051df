import { type Clock, dropOldest, type Millis } from "@creel/shared";
import { digestOf, fullName, withoutDigest } from "@creel/shared/image-reference";
import type { ResolvedImage } from "./image-digest.ts";

const KEPT_MS = 60_000;
const MAX_LOOKUPS = 256;

/** A client's request for an image's digest. */
export interface Lookup {
  /** Whether the request had only a tag. */
  byTag: boolean;
  /** Undefined if the request has failed. */
  result: ResolvedImage | undefined;
}

/**
 * Recent image lookups by clients. Docker's client resolves a tag and then sends the digest, or the tag if
 * the lookup failed. That request alone looks the same as a digest that the user typed, or as
 * `--no-resolve-image`.
 */
export class RecentLookups {
  readonly #clock: Clock;
  readonly #lookups = new Map<string, Lookup & { at: Millis }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  note(ref: string, result: ResolvedImage | undefined): void {
    const key = fullName(withoutDigest(ref));
    this.#lookups.delete(key);
    this.#lookups.set(key, { byTag: digestOf(ref) === undefined, result, at: this.#clock.now() });
    dropOldest(this.#lookups, MAX_LOOKUPS);
  }

  /** The most recent lookup that resolved to this reference. */
  of(ref: string): Lookup | undefined {
    const lookup = this.#lookups.get(fullName(withoutDigest(ref)));
    const isRecent = lookup !== undefined && this.#clock.now() - lookup.at < KEPT_MS;
    return isRecent && lookup.result?.image.digest === digestOf(ref) ? lookup : undefined;
  }
}
