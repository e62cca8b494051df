import { isValidAt, renewalDelay } from "@creel/manager";
import {
  type Clock,
  type Logger,
  type Millis,
  messageWithHint,
  type Random,
  type Timer,
} from "@creel/shared";
import type { IdentitySource } from "@creel/shared/tls";

/** The due time is polled, because a single long timer would miss a suspend or a clock change. */
const CHECK_MS = 30_000;
/** A node without a valid certificate can do nothing else. */
const EXPIRED_RETRY_MS = 2_000;
const MIN_DELAY_MS = 1_000;

export interface RenewalOptions {
  identity: IdentitySource;
  /** Obtains a new certificate and installs it in `identity`. */
  renew(): Promise<void>;
  clock: Clock;
  random: Random;
  logger: Logger;
}

/** Renews a node's certificate before it expires, and afterwards if the node was off or cut off at that time. */
export class CertificateRenewal {
  readonly #options: RenewalOptions;
  #due: { certificate: string; at: Millis } | undefined;
  #timer: Timer | undefined;
  #checking: Promise<void> | undefined;
  #stopped = false;
  #error = "";

  constructor(options: RenewalOptions) {
    this.#options = options;
  }

  /** Whether the certificate is outside its validity period, by this machine's clock. */
  get expired(): boolean {
    return !isValidAt(this.#options.identity.current().certificate, this.#options.clock.now());
  }

  /** Why an expired certificate could not be replaced; empty otherwise. */
  get error(): string {
    return this.#error !== "" && this.expired ? this.#error : "";
  }

  /** Renews the certificate if due, and schedules the next check. Never rejects. */
  check(): Promise<void> {
    this.#checking ??= this.#check().finally(() => {
      this.#checking = undefined;
    });
    return this.#checking;
  }

  stop(): void {
    this.#stopped = true;
    this.#timer?.cancel();
  }

  async #check(): Promise<void> {
    const { clock, logger, renew } = this.#options;
    this.#timer?.cancel();
    if (this.#stopped) return;
    let delay: Millis;
    try {
      if (this.expired || clock.now() >= this.#dueAt()) await renew();
      this.#error = "";
      delay = Math.min(Math.max(this.#dueAt() - clock.now(), MIN_DELAY_MS), CHECK_MS);
    } catch (error) {
      this.#error = messageWithHint(error);
      logger.warn({ error: this.#error }, "could not renew this node's certificate; retrying");
      delay = this.expired ? EXPIRED_RETRY_MS : CHECK_MS;
    }
    if (!this.#stopped) this.#timer = clock.after(delay, () => void this.check());
  }

  #dueAt(): Millis {
    const { identity, clock, random } = this.#options;
    const { certificate } = identity.current();
    const now = clock.now();
    if (this.#due?.certificate !== certificate)
      this.#due = { certificate, at: now + renewalDelay(certificate, now, random) };
    return this.#due.at;
  }
}
