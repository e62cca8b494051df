import { type Millis, messageOf, minOf } from "@creel/shared";
import type { AcmeCertificate, AcmeFailure, HttpSettings } from "@creel/shared/gen/cluster/v1/routes.ts";
import { write } from "@creel/shared/kind";
import { ACME_CERTIFICATES, HTTP_SETTINGS, httpSettings } from "@creel/shared/kinds/routes";
import type { Controller, ControllerContext } from "../../controllers/controller.ts";
import { type ChangeSet, changesOf } from "../../store/mod.ts";
import { wantsAcme } from "../certificates.ts";
import { claimsOf, routesChanged } from "../claims.ts";
import type { Web } from "../web.ts";
import { Accounts } from "./account.ts";
import { AcmeClient, AcmeError, LETS_ENCRYPT } from "./client.ts";
import { type Attempt, NameError, obtain, store, storedOf } from "./order.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;
const AT_ONCE = 4;
/** How often the authority is asked when to renew, unless it says otherwise. */
const WINDOW_CHECK_MS = 6 * HOUR_MS;
/** The first and the longest wait after a failure. Let's Encrypt allows five failed validations of a name in an hour. */
const WAITS = {
  name: [10_000, 5 * MINUTE_MS],
  connection: [30_000, HOUR_MS],
  refusal: [15 * MINUTE_MS, DAY_MS],
} as const;
const MAX_WAIT_MS = 8 * DAY_MS;

/** Orders and renews the certificates of public names, a few at a time, once the user has turned that on. */
export class AcmeController implements Controller {
  readonly #web: Web;
  readonly #accounts = new Accounts();
  readonly #busy = new Set<string>();
  /** When the authority is asked next about each host's renewal. A new leader asks at once. */
  readonly #windowCheckAt = new Map<string, Millis>();
  /** For hosts whose failure could not even be stored. */
  readonly #notBefore = new Map<string, Millis>();

  constructor(web: Web) {
    this.#web = web;
  }

  concerns(changes: ChangeSet): boolean {
    if (changesOf(HTTP_SETTINGS, changes).length === 0) return routesChanged(changes);
    this.#windowCheckAt.clear();
    return true;
  }

  async run(context: ControllerContext): Promise<Millis | undefined> {
    const view = context.view();
    const settings = httpSettings(view);
    const hosts =
      settings.acmeEmail === ""
        ? []
        : [...claimsOf(view).byHost.keys()].filter((host) => wantsAcme(view, host));
    await this.#tidy(context, new Set(hosts));
    const stored = context.view().of(ACME_CERTIFICATES);
    const times = stored
      .list()
      .flatMap(({ id, signed }) => (signed && !this.#busy.has(id) ? [signed.notAfter] : []));
    for (const host of hosts.filter((host) => !this.#busy.has(host))) {
      const orderAt = Math.max(orderTime(stored.get(host), settings), this.#notBefore.get(host) ?? 0);
      const isOurs = stored.get(host)?.signed && stored.get(host)?.directory === directoryOf(settings);
      const checkAt = isOurs ? (this.#windowCheckAt.get(host) ?? 0) : orderAt;
      const now = context.clock.now();
      if (Math.min(orderAt, checkAt) > now) times.push(Math.min(orderAt, checkAt));
      else if (this.#busy.size < AT_ONCE) void this.#work(context, host, settings, orderAt <= now);
    }
    return times.length === 0 ? undefined : minOf(times);
  }

  /** Drops what has expired, and ends the orders of hosts without a route. Valid certificates stay, as a route may come back. */
  async #tidy({ view, propose, clock }: ControllerContext, hosts: Set<string>): Promise<void> {
    const writes = view()
      .of(ACME_CERTIFICATES)
      .list()
      .filter(({ id }) => !this.#busy.has(id))
      .flatMap((stored) => {
        const signed = stored.signed && stored.signed.notAfter > clock.now() ? stored.signed : undefined;
        if (hosts.has(stored.id))
          return signed === stored.signed ? [] : [ACME_CERTIFICATES.put({ ...stored, signed })];
        this.#windowCheckAt.delete(stored.id);
        // the authority's limits outlast the route
        const binds = stored.failure?.settingsVersion === 0 && stored.failure.retryAt > clock.now();
        const failure = binds ? stored.failure : undefined;
        if (!signed && !failure) return [ACME_CERTIFICATES.remove(stored.id)];
        const isTidy = signed === stored.signed && failure === stored.failure && !stored.order;
        return isTidy ? [] : [ACME_CERTIFICATES.put({ ...stored, signed, failure, order: undefined })];
      });
    if (writes.length > 0) await propose([write(writes)]);
  }

  async #work(
    context: ControllerContext,
    host: string,
    settings: HttpSettings,
    isDue: boolean,
  ): Promise<void> {
    const { clock, signal, logger } = context;
    const [web, directory] = [this.#web, directoryOf(settings)];
    const client = new AcmeClient({ web, clock, directory, ca: settings.acmeCa, signal });
    const attempt: Attempt = { host, directory, settings, context, web, client, accounts: this.#accounts };
    this.#busy.add(host);
    this.#notBefore.delete(host);
    try {
      await (isDue ? this.#order(attempt) : this.#checkWindow(attempt));
    } catch (error) {
      if (!signal.aborted)
        logger.warn({ host, error: messageOf(error) }, "could not look after a certificate");
      if (isDue) this.#notBefore.set(host, clock.now() + MINUTE_MS);
    } finally {
      this.#busy.delete(host);
      context.wake();
    }
  }

  async #order(attempt: Attempt): Promise<void> {
    const { host, context, directory } = attempt;
    try {
      await obtain(attempt);
      this.#windowCheckAt.delete(host);
      context.logger.info({ host }, "got a certificate");
    } catch (error) {
      if (context.signal.aborted) return;
      const isLost = error instanceof AcmeError && error.type === "accountDoesNotExist";
      if (isLost) await this.#accounts.forget(context, directory);
      const failure = failureOf(error, attempt);
      context.logger.warn({ host, error: failure.message }, "could not get a certificate");
      await store(attempt, { failure, ...((isRefusal(error) || isLost) && { order: undefined }) });
    }
  }

  /** Moves the renewal to a random time in the window that the authority suggests. */
  async #checkWindow(attempt: Attempt): Promise<void> {
    const { clock, random } = attempt.context;
    const { signed, window: known } = storedOf(attempt);
    this.#windowCheckAt.set(attempt.host, clock.now() + WINDOW_CHECK_MS);
    const suggested = await attempt.client.renewalWindow(signed!.chain);
    if (!suggested) return;
    const { start, end, retryAt } = suggested;
    if (retryAt > 0 && this.#windowCheckAt.has(attempt.host))
      this.#windowCheckAt.set(
        attempt.host,
        Math.min(Math.max(retryAt, clock.now() + MINUTE_MS), clock.now() + DAY_MS),
      );
    const window = `${start}-${end}`;
    const latest = signed!.notAfter - (signed!.notAfter - signed!.notBefore) / 10;
    const renewAt = Math.round(Math.min(start + random.next() * (end - start), latest));
    if (window !== known) await store(attempt, { window, signed: { ...signed!, renewAt } });
  }
}

export function directoryOf({ acmeDirectory }: HttpSettings): string {
  return acmeDirectory || LETS_ENCRYPT;
}

/** When the next attempt is due. */
function orderTime(stored: AcmeCertificate | undefined, settings: HttpSettings): Millis {
  const directory = directoryOf(settings);
  const renewAt = stored?.directory === directory ? (stored.signed?.renewAt ?? 0) : 0;
  const failure = stored?.failure?.directory === directory ? stored.failure : undefined;
  const stands = failure && [0, settings.meta?.version].includes(failure.settingsVersion);
  return Math.max(renewAt, stands ? failure.retryAt : 0);
}

/** Whether the authority has judged the order, so that asking again soon would count against its limits. */
function isRefusal(error: unknown): error is AcmeError {
  const passing = ["badNonce", "accountDoesNotExist", "invalidContact", "unsupportedContact", ""];
  return (
    error instanceof AcmeError &&
    error.status < 500 &&
    (error.status === 0 || error.status === 429 || !passing.includes(error.type))
  );
}

function failureOf(error: unknown, attempt: Attempt): AcmeFailure {
  const { directory, settings, context } = attempt;
  const now = Math.round(context.clock.now());
  const { failure } = storedOf(attempt);
  const before = failure?.directory === directory ? failure : undefined;
  const kind = isRefusal(error) ? "refusal" : error instanceof NameError ? "name" : "connection";
  const [attempts, refusals] = [
    (before?.attempts ?? 0) + 1,
    (before?.refusals ?? 0) + Number(kind === "refusal"),
  ];
  const [first, longest] = WAITS[kind];
  const wait = Math.min(first * 2 ** ((kind === "refusal" ? refusals : attempts) - 1), longest);
  const asked = error instanceof AcmeError ? Math.min(error.retryAt, now + MAX_WAIT_MS) : 0;
  const isKnown = error instanceof AcmeError || error instanceof NameError;
  return {
    message: isKnown ? error.message : `cannot order at ${directory}: ${messageOf(error)}`,
    since: before?.since ?? now,
    attempts,
    refusals,
    retryAt: Math.round(Math.max(now + wait, asked)),
    directory,
    settingsVersion: kind === "refusal" ? 0 : (settings.meta?.version ?? 0),
  };
}
