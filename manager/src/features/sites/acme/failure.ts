// When the next attempt for a certificate comes after one has failed.
import { backoff, type Millis, messageOf } from "@creel/shared";
import type { AcmeCertificate, AcmeFailure, HttpSettings } from "@creel/shared/gen/cluster/v1/routes.ts";
import { directoryOf } from "../authorities.ts";
import { AcmeError } from "./client.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;
/** The first and the longest wait. Let's Encrypt allows five failed validations of a name in an hour. */
const WAITS = {
  name: [10_000, 5 * MINUTE_MS],
  connection: [30_000, HOUR_MS],
  refusal: [15 * MINUTE_MS, DAY_MS],
} as const;
/** For a wait that the authority asks for. */
const MIN_WAIT_MS = 1_000;
const MAX_WAIT_MS = 8 * DAY_MS;
/** For so long a failing check of the name holds a first order back. */
const CHECK_ONLY_MS = HOUR_MS;

/** Whether the authority has judged the order, so that asking again soon would count against its limits. */
export function isRefusal(error: unknown): error is AcmeError {
  const passing = [
    "badNonce",
    "accountDoesNotExist",
    "invalidContact",
    "unsupportedContact",
    "externalAccountRequired",
    "",
  ];
  return (
    error instanceof AcmeError &&
    error.status < 500 &&
    (error.status === 0 || error.status === 429 || !passing.includes(error.type))
  );
}

/** Whether to ask the authority although the name does not seem to lead to the cluster: it may see more than the manager does. */
export function mayAskAnyway(stored: AcmeCertificate, directory: string, now: Millis): boolean {
  const askAt = stored.failure?.directory === directory ? stored.failure.askAt : undefined;
  return Boolean(stored.isRequested) || (askAt === undefined ? stored.directory === directory : askAt <= now);
}

/** `error`: undefined if the authority was not asked. `nameProblem`: why no address of the name answers, if none does. */
export function failureOf(
  error: unknown,
  nameProblem: string,
  { failure, signed }: AcmeCertificate,
  settings: HttpSettings,
  now: Millis,
): AcmeFailure {
  const directory = directoryOf(settings);
  const before = failure?.directory === directory ? failure : undefined;
  const isRefused = isRefusal(error);
  const attempts = (before?.attempts ?? 0) + 1;
  const refusals = (before?.refusals ?? 0) + Number(isRefused);
  // several attempts fit into what is left of a certificate's life
  const longest = signed ? Math.max((signed.notAfter - now) / 4, MINUTE_MS) : Number.POSITIVE_INFINITY;
  const after = (kind: keyof typeof WAITS, count: number) =>
    Math.round(now + backoff(WAITS[kind][0], Math.min(WAITS[kind][1], longest), count));
  const asked =
    error instanceof AcmeError && error.retryAt > 0
      ? Math.round(Math.min(Math.max(error.retryAt, now + MIN_WAIT_MS), now + MAX_WAIT_MS))
      : undefined;
  const askAt =
    error === undefined
      ? (before?.askAt ?? now + CHECK_ONLY_MS)
      : (asked ?? (isRefused ? after("refusal", refusals) : after("connection", attempts)));
  // the name is checked on, so that an order follows soon after it is mended
  const isChecking = nameProblem !== "" && asked === undefined;
  const answer =
    error instanceof AcmeError
      ? error.message
      : `cannot order a certificate from ${directory}: ${messageOf(error)}`;
  return {
    message: [nameProblem, error === undefined ? "" : answer].filter(Boolean).join("; "),
    since: before?.since ?? now,
    attempts,
    refusals,
    retryAt: isChecking ? Math.min(after("name", attempts), askAt) : askAt,
    askAt,
    directory,
    settingsVersion: isRefused && !isChecking && !isAboutAccount(error) ? 0 : (settings.meta?.version ?? 0),
  };
}

/** Other settings, such as the key of the user's account, may mend these. */
function isAboutAccount({ type, status }: AcmeError): boolean {
  return status > 0 && (type === "unauthorized" || type === "malformed");
}
