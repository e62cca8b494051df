import { type Millis, messageOf, minOf, Semaphore } from "@creel/shared";
import type { AcmeCertificate, HttpSettings, Revocation } from "@creel/shared/gen/cluster/v1/routes.ts";
import { write } from "@creel/shared/kind";
import { ACME_CERTIFICATES, HTTP_SETTINGS, httpSettings } from "@creel/shared/kinds/routes";
import type { Controller, ControllerContext } from "../../../../orchestration/controllers/controller.ts";
import { type ChangeSet, changesOf, hasChangesOf } from "../../../../state/store/mod.ts";
import { directoryOf } from "../authorities.ts";
import { orderedAs, wantsAcme } from "../certificates.ts";
import { claimsOf, routesChanged } from "../claims.ts";
import { dnsDomainOf } from "../dns-domains.ts";
import { probeOf } from "../name-check.ts";
import type { Web } from "../web.ts";
import { type Attempt, replaceLostAccount } from "./account.ts";
import { AcmeClient } from "./client.ts";
import { failureOf, isCaRejection, mayOrderAnyway } from "./failure.ts";
import type { OrderByDns } from "./lego.ts";
import {
  awaitChallengeServed,
  obtainByDns,
  obtainByHttp,
  storedCertificate,
  updateCertificate,
} from "./order.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;
const MAX_CONCURRENT_ORDERS = 4;
/** How often the CA's renewal window is polled, unless the CA sends Retry-After. */
const WINDOW_CHECK_MS = 6 * HOUR_MS;

/** Orders and renews the certificates of public names with limited concurrency. ACME is enabled by setting `acmeEmail`. */
export class AcmeController implements Controller {
  readonly #web: Web;
  readonly #orderByDns: OrderByDns;
  readonly #accountLock = new Semaphore(1);
  readonly #busy = new Set<string>();
  /** When each host's renewal window is polled next. A new leader polls immediately. */
  readonly #windowCheckAt = new Map<string, Millis>();
  /** In-memory retry times of hosts whose failure could not be stored. */
  readonly #notBefore = new Map<string, Millis>();
  /** The hosts whose last attempt has replaced the account. */
  readonly #hasNewAccount = new Set<string>();

  constructor(web: Web, orderByDns: OrderByDns) {
    this.#web = web;
    this.#orderByDns = orderByDns;
  }

  concerns(changes: ChangeSet): boolean {
    const hasNewSettings = hasChangesOf(changes, HTTP_SETTINGS);
    if (hasNewSettings) this.#windowCheckAt.clear();
    const isRequested = changesOf(ACME_CERTIFICATES, changes).some(({ after }) => after?.isRequested);
    return hasNewSettings || isRequested || routesChanged(changes);
  }

  async run(context: ControllerContext): Promise<Millis | undefined> {
    const view = context.view();
    const settings = httpSettings(view);
    const routed = settings.acmeEmail === "" ? [] : [...claimsOf(view).byHost.keys()];
    const hosts = routed.filter((host) => wantsAcme(view, host) && orderedAs(view, host) === host);
    await this.#prune(context, new Set(hosts));
    const stored = context.view().of(ACME_CERTIFICATES);
    const times = stored
      .list()
      .flatMap(({ id, signed }) => (signed && !this.#busy.has(id) ? [signed.notAfter] : []));
    for (const host of hosts.filter((host) => !this.#busy.has(host))) {
      const orderAt = Math.max(orderTime(stored.get(host), settings), this.#notBefore.get(host) ?? 0);
      const isFromCurrentCa =
        stored.get(host)?.signed && stored.get(host)?.directory === directoryOf(settings);
      const checkAt = isFromCurrentCa ? (this.#windowCheckAt.get(host) ?? 0) : orderAt;
      const now = context.clock.now();
      if (Math.min(orderAt, checkAt) > now) times.push(Math.min(orderAt, checkAt));
      else if (this.#hasCapacity(host, settings))
        void this.#processHost(context, host, settings, orderAt <= now);
    }
    return times.length === 0 ? undefined : minOf(times);
  }

  /**
   * DNS-01 orders take minutes, so they do not count against the limit for HTTP-01. They run one at a time per domain, because
   * a CNAME may point their challenges at the same record.
   */
  #hasCapacity(host: string, settings: HttpSettings): boolean {
    const domain = dnsDomainOf(settings, host);
    const competing = [...this.#busy].filter((other) => dnsDomainOf(settings, other) === domain);
    return competing.length < (domain ? 1 : MAX_CONCURRENT_ORDERS);
  }

  /**
   * Deletes expired certificates and abandons the orders of unrouted hosts. Valid certificates are retained, as a route may
   * return.
   */
  async #prune({ view, propose, clock }: ControllerContext, hosts: Set<string>): Promise<void> {
    const writes = view()
      .list(ACME_CERTIFICATES)
      .filter(({ id }) => !this.#busy.has(id))
      .flatMap((stored) => {
        const signed = stored.signed && stored.signed.notAfter > clock.now() ? stored.signed : undefined;
        if (hosts.has(stored.id))
          return signed === stored.signed ? [] : [ACME_CERTIFICATES.put({ ...stored, signed })];
        this.#windowCheckAt.delete(stored.id);
        // retain a failure that reflects the CA's rate limits, which outlast the route
        const stillApplies = stored.failure?.settingsVersion === 0 && stored.failure.retryAt > clock.now();
        const failure = stillApplies ? stored.failure : undefined;
        if (!signed && !failure) return [ACME_CERTIFICATES.remove(stored.id)];
        const isSame = signed === stored.signed && failure === stored.failure && !stored.order;
        return isSame ? [] : [ACME_CERTIFICATES.put({ ...stored, signed, failure, order: undefined })];
      });
    if (writes.length > 0) await propose([write(writes)]);
  }

  async #processHost(
    context: ControllerContext,
    host: string,
    settings: HttpSettings,
    isDue: boolean,
  ): Promise<void> {
    const { clock, signal, logger } = context;
    const [web, accountLock, directory] = [this.#web, this.#accountLock, directoryOf(settings)];
    const client = new AcmeClient({ web, clock, directory, ca: settings.acmeCa, signal });
    const attempt: Attempt = { host, directory, settings, context, web, client, accountLock };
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

  /** Performs due revocations, or else orders a certificate. A failed name check delays a first order, but never a renewal. */
  async #order(attempt: Attempt): Promise<void> {
    const { host, context, directory } = attempt;
    const stored = storedCertificate(attempt);
    let nameProblem = "";
    const fail = (error: unknown, isOrderLost: boolean) => {
      const now = Math.round(context.clock.now());
      const failure = failureOf(error, nameProblem, storedCertificate(attempt), attempt.settings, now);
      context.logger.warn({ host, error: failure.message }, "could not get a certificate");
      return updateCertificate(attempt, {
        failure,
        isRequested: false,
        ...(isOrderLost && { order: undefined }),
      });
    };
    try {
      if (dueRevocations(stored).length > 0) return await this.#revoke(attempt);
      const domain = dnsDomainOf(attempt.settings, host);
      if (!domain && stored.order?.directory !== directory) {
        const probe = probeOf(context.view().cluster().id);
        const { servedBy, problem } = await awaitChallengeServed(attempt, probe);
        if (servedBy !== "all" && servedBy !== "some") nameProblem = problem;
        if (nameProblem && !mayOrderAnyway(storedCertificate(attempt), directory, context.clock.now()))
          return await fail(undefined, false);
      }
      await (domain ? obtainByDns(attempt, domain, this.#orderByDns) : obtainByHttp(attempt));
      this.#windowCheckAt.delete(host);
      context.logger.info({ host }, "got a certificate");
    } catch (error) {
      if (context.signal.aborted) return;
      // the next attempt begins at once, with a new account
      const mayReplace = !this.#hasNewAccount.has(host);
      if (mayReplace && (await replaceLostAccount(attempt, error))) {
        this.#hasNewAccount.add(host);
        return await updateCertificate(attempt, { order: undefined });
      }
      await fail(error, isCaRejection(error));
    }
    this.#hasNewAccount.delete(host);
  }

  async #revoke(attempt: Attempt): Promise<void> {
    const { host, context, web, settings } = attempt;
    const { clock, signal, logger } = context;
    const due = dueRevocations(storedCertificate(attempt));
    for (const { signed, directory } of due) {
      if (!signed || signed.notAfter < clock.now()) continue;
      await new AcmeClient({ web, clock, directory, ca: settings.acmeCa, signal }).revoke(signed);
      logger.info({ host }, "revoked a certificate");
    }
    const isDone = ({ signed }: Revocation) => due.some((each) => each.signed?.chain === signed?.chain);
    const revocations = storedCertificate(attempt).revocations.filter((each) => !isDone(each));
    await updateCertificate(attempt, {
      revocations,
      failure: undefined,
      isRequested: revocations.length > 0,
    });
  }

  /** Moves the renewal to a random time in the window that the CA suggests. */
  async #checkWindow(attempt: Attempt): Promise<void> {
    const { clock, random } = attempt.context;
    const { signed, window: known } = storedCertificate(attempt);
    this.#windowCheckAt.set(attempt.host, clock.now() + WINDOW_CHECK_MS);
    const suggested = signed && (await attempt.client.renewalWindow(signed.chain));
    if (!signed || !suggested) return;
    const { start, end, retryAt } = suggested;
    const checkAt = Math.min(Math.max(retryAt, clock.now() + MINUTE_MS), clock.now() + DAY_MS);
    if (retryAt > 0 && this.#windowCheckAt.has(attempt.host)) this.#windowCheckAt.set(attempt.host, checkAt);
    const window = `${start}-${end}`;
    const latest = signed.notAfter - (signed.notAfter - signed.notBefore) / 10;
    const renewAt = Math.round(Math.min(start + random.next() * (end - start), latest));
    // never postpone a renewal that is already failing
    if (window !== known && !storedCertificate(attempt).failure)
      await updateCertificate(attempt, { window, signed: { ...signed, renewAt } });
  }
}

/** The pending revocations whose certificate is no longer served. */
function dueRevocations({ revocations, signed }: AcmeCertificate): Revocation[] {
  return revocations.filter((each) => each.signed?.chain !== signed?.chain);
}

/** When the next attempt is due. */
function orderTime(stored: AcmeCertificate | undefined, settings: HttpSettings): Millis {
  if (!stored || stored.isRequested) return 0;
  const directory = directoryOf(settings);
  const isCurrent = stored.directory === directory && stored.revocations.length === 0;
  const renewAt = isCurrent ? (stored.signed?.renewAt ?? 0) : 0;
  const failure = stored.failure?.directory === directory ? stored.failure : undefined;
  const stillApplies = failure && [0, settings.meta?.version].includes(failure.settingsVersion);
  return Math.max(renewAt, stillApplies ? failure.retryAt : 0);
}
