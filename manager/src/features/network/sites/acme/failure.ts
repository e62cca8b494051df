// Classifies failed certificate orders and schedules their retries.
import { backoff, type Millis, messageOf } from "@creel/shared";
import type { AcmeCertificate, AcmeFailure, HttpSettings } from "@creel/shared/gen/cluster/v1/routes.ts";
import { directoryOf } from "../authorities.ts";
import { AcmeError } from "./client.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;
/** Initial and maximum backoff by kind of failure. Let's Encrypt allows five failed validations per name and hour. */
const BACKOFF_MS = {
  name: [10_000, 5 * MINUTE_MS],
  connection: [30_000, HOUR_MS],
  refusal: [15 * MINUTE_MS, DAY_MS],
} as const;
/** Bounds for the CA's Retry-After. */
const MIN_WAIT_MS = 1_000;
const MAX_WAIT_MS = 8 * DAY_MS;
/** How long a failing name check delays the first order. */
const CHECK_ONLY_MS = HOUR_MS;

/** Whether the CA has evaluated and rejected the order, so that a quick retry would count against its rate limits. */
export function isCaRejection(error: unknown): error is AcmeError {
  const nonOrderTypes = [
    "badNonce",
    "accountDoesNotExist",
    "invalidContact",
    "unsupportedContact",
    "externalAccountRequired",
    "",
  ];
  if (!(error instanceof AcmeError) || error.status >= 500) return false;
  return error.status === 0 || error.status === 429 || !nonOrderTypes.includes(error.type);
}

/** Whether to order although the name check failed. The CA may reach the name even if the manager cannot. */
export function mayOrderAnyway(stored: AcmeCertificate, directory: string, now: Millis): boolean {
  const askAt = stored.failure?.directory === directory ? stored.failure.askAt : undefined;
  return Boolean(stored.isRequested) || (askAt === undefined ? stored.directory === directory : askAt <= now);
}

/**
 * Builds the failure record of an attempt. `error` is undefined if the CA was not contacted; `nameProblem` is empty unless the
 * name check failed.
 *
 * In the result, `retryAt` is the next attempt, and `askAt` is when the CA is contacted even if the name check still fails. A
 * change of settings cancels the backoff, unless `settingsVersion` is 0.
 */
export function failureOf(
  error: unknown,
  nameProblem: string,
  { failure, signed }: AcmeCertificate,
  settings: HttpSettings,
  now: Millis,
): AcmeFailure {
  const directory = directoryOf(settings);
  const before = failure?.directory === directory ? failure : undefined;
  const isRejected = isCaRejection(error);
  const attempts = (before?.attempts ?? 0) + 1;
  const refusals = (before?.refusals ?? 0) + Number(isRejected);
  // cap the backoff so that several attempts fit into the certificate's remaining lifetime
  const longest = signed ? Math.max((signed.notAfter - now) / 4, MINUTE_MS) : Number.POSITIVE_INFINITY;
  const after = (kind: keyof typeof BACKOFF_MS, count: number) =>
    Math.round(now + backoff(BACKOFF_MS[kind][0], Math.min(BACKOFF_MS[kind][1], longest), count));
  const caRetryAt =
    error instanceof AcmeError && error.retryAt > 0
      ? Math.round(Math.min(Math.max(error.retryAt, now + MIN_WAIT_MS), now + MAX_WAIT_MS))
      : undefined;
  const backoffUntil = isRejected ? after("refusal", refusals) : after("connection", attempts);
  const askAt = error === undefined ? (before?.askAt ?? now + CHECK_ONLY_MS) : (caRetryAt ?? backoffUntil);
  // keep checking the name, so that an order follows soon after its DNS is fixed
  const isChecking = nameProblem !== "" && caRetryAt === undefined;
  const errorText =
    error instanceof AcmeError
      ? error.message
      : `cannot order a certificate from ${directory}: ${messageOf(error)}`;
  return {
    message: [nameProblem, error === undefined ? "" : errorText].filter(Boolean).join("; "),
    since: before?.since ?? now,
    attempts,
    refusals,
    retryAt: isChecking ? Math.min(after("name", attempts), askAt) : askAt,
    askAt,
    directory,
    settingsVersion: isRejected && !isChecking && !isAboutAccount(error) ? 0 : (settings.meta?.version ?? 0),
  };
}

/** A change of settings, such as the EAB key, may fix these errors. */
function isAboutAccount({ type, status }: AcmeError): boolean {
  return status > 0 && (type === "unauthorized" || type === "malformed");
}
