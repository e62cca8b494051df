import { isDeepStrictEqual } from "node:util";
import { backoff, isCreelError, type Millis, messageOf, Semaphore } from "@creel/shared";
import { elapsed } from "@creel/shared/clock";
import type { PublishedHost } from "@creel/shared/gen/cluster/v1/dns.ts";
import type { DnsDomain } from "@creel/shared/gen/cluster/v1/routes.ts";
import { PUBLISHED_HOSTS } from "@creel/shared/kinds/dns";
import { httpSettings } from "@creel/shared/kinds/routes";
import type { Controller, ControllerContext } from "../../../orchestration/controllers/controller.ts";
import { type ChangeSet, hasChangesOf, isDown } from "../../../state/store/mod.ts";
import { recordsDomainOf } from "../sites/dns-domains.ts";
import { desiredAddresses } from "./desired.ts";
import { isLeaderIsolated, nodeHealth } from "./health.ts";
import { activeHosts } from "./hosts.ts";
import { failureText, type OpenDnsProvider } from "./providers/choice.ts";
import { type DnsProvider, RateLimited } from "./providers/provider.ts";
import { recordFailure, syncHost } from "./sync.ts";

const TICK_MS = 1_000;
/** Interval between checks for external changes. It allows at most 600 checks per hour, a sixth of Hetzner's rate limit. */
const DRIFT = { leastMs: 60_000, perHostMs: 6_000 };
const RETRY = { firstMs: 2_000, longestMs: 30_000 };
const MAX_CONCURRENT_SYNCS = 8;

/** The provider client and rate-limit state of one domain. Times here and in `Attempt` are monotonic (`elapsed`). */
interface Account {
  domain: DnsDomain;
  provider?: DnsProvider;
  turns: Semaphore;
  limit?: { until: number; error: RateLimited };
}

interface Attempt {
  /** A change to any input makes the next attempt due immediately. */
  inputs: unknown[];
  failures: number;
  /** Undefined while the attempt is running. */
  endedAt?: number;
}

/** Decides when each published host is synced. A slow provider delays no other. */
export class DnsController implements Controller {
  readonly #open: OpenDnsProvider;
  readonly #attempts = new Map<string, Attempt>();
  #accounts: Account[] = [];

  constructor(open: OpenDnsProvider) {
    this.#open = open;
  }

  concerns(changes: ChangeSet): boolean {
    return hasChangesOf(changes, PUBLISHED_HOSTS);
  }

  async run(context: ControllerContext): Promise<Millis | undefined> {
    const { clock, logger } = context;
    const view = context.view();
    const hosts = activeHosts(view);
    for (const [id, { endedAt }] of this.#attempts)
      if (endedAt !== undefined && !view.of(PUBLISHED_HOSTS).get(id)) this.#attempts.delete(id);
    if (hosts.length === 0) return undefined;
    if (isLeaderIsolated(view)) return clock.now() + TICK_MS;
    const settings = httpSettings(view);
    this.#accounts = settings.dnsDomains.map(
      (domain) =>
        this.#accounts.find((each) => isDeepStrictEqual(each.domain, domain)) ?? {
          domain,
          turns: new Semaphore(MAX_CONCURRENT_SYNCS),
        },
    );
    const health = nodeHealth(view, clock.now());
    // Resync when a node goes down or returns: a former leader that froze during a write completes that stale write on
    // resuming.
    const downCount = view.nodes().filter(isDown).length;
    for (const host of hosts) {
      const domain = recordsDomainOf(settings, host.id);
      const account = this.#accounts.find((each) => each.domain.name === domain?.name);
      const inputs = [
        host.meta.createdAt,
        host.generation,
        domain,
        downCount,
        host.addresses,
        desiredAddresses(health, host),
      ];
      const last = this.#attempts.get(host.id);
      if (!account || (last && !isDue(last, inputs, hosts.length, elapsed(clock)))) continue;
      const attempt: Attempt = { inputs, failures: last?.failures ?? 0 };
      this.#attempts.set(host.id, attempt);
      void account.turns
        .run(() => this.#sync(context, host, account, attempt), context.signal)
        .catch((error: unknown) =>
          logger.debug({ host: host.id, error: messageOf(error) }, "a DNS update was overtaken"),
        )
        .finally(() => (attempt.endedAt = elapsed(clock)));
    }
    return clock.now() + TICK_MS;
  }

  async #sync(
    context: ControllerContext,
    host: PublishedHost,
    account: Account,
    attempt: Attempt,
  ): Promise<void> {
    const { clock, signal, logger } = context;
    try {
      if (account.limit && elapsed(clock) < account.limit.until) throw account.limit.error;
      account.provider ??= this.#open(account.domain, { clock, signal });
      await syncHost(context, host, account.provider);
      attempt.failures = 0;
    } catch (error) {
      attempt.failures++;
      if (signal.aborted || isCreelError(error, "out_of_sequence")) throw error;
      if (error instanceof RateLimited && error !== account.limit?.error)
        account.limit = { until: elapsed(clock) + error.waitMs, error };
      // reopen the provider next time: its zones or credential files may have changed
      delete account.provider;
      const text = failureText(error, account.domain);
      if (text !== host.error) logger.warn({ host: host.id, error: text }, "cannot update DNS records");
      await recordFailure(context, host, text);
    }
  }
}

function isDue(
  { endedAt, failures, inputs }: Attempt,
  currentInputs: unknown[],
  hostCount: number,
  now: number,
): boolean {
  if (endedAt === undefined) return false;
  const paced = hostCount * DRIFT.perHostMs;
  const pause =
    failures > 0
      ? backoff(RETRY.firstMs, Math.max(RETRY.longestMs, paced), failures)
      : Math.max(DRIFT.leastMs, paced);
  return now >= endedAt + pause || !isDeepStrictEqual(inputs, currentInputs);
}
