// Drives an ACME order to completion. HTTP-01 progress is stored step by step, so that a new leader can resume the order.
import { backoff, type Millis, sleep } from "@creel/shared";
import {
  AcmeCertificate,
  type AcmeOrder,
  type DnsDomain,
  type ProxyChallenge,
} from "@creel/shared/gen/cluster/v1/routes.ts";
import { write } from "@creel/shared/kind";
import { ACME_CERTIFICATES } from "@creel/shared/kinds/routes";
import { importKey, importPublicKey, SIGNING_ALGORITHM, x509 } from "../../../../cluster/ca/signing-keys.ts";
import { hasKnownLimits } from "../authorities.ts";
import { checkName, type NameCheck } from "../name-check.ts";
import { parseCertificate } from "../secrets.ts";
import { type Attempt, countOrder, newKey, openAccount } from "./account.ts";
import { AcmeError, certificateId, keyAuthorization, type Problem, type Signer } from "./client.ts";
import type { OrderByDns } from "./lego.ts";

/** Time allowed for a new route or challenge to reach all nodes. */
const PROPAGATION_TIMEOUT_MS = 10_000;
/** A fixed delay for propagation that cannot be verified, such as to nodes behind a load balancer. */
const PROPAGATION_DELAY_MS = 1_000;
const POLL_MS = 1_000;
const MAX_POLL_MS = 30_000;
/** After this time the attempt fails, and the next attempt resumes the same order. */
const ORDER_TIMEOUT_MS = 5 * 60_000;
const WEEK_MS = 7 * 24 * 3_600_000;
/** Let's Encrypt's limit for one name. */
const MAX_CERTIFICATES_A_WEEK = 5;

interface OrderState {
  status: string;
  authorizations?: string[];
  finalize: string;
  certificate: string;
  error?: Problem;
}

interface Authorization {
  status: string;
  challenges?: { type: string; url: string; token: string; status: string; error?: Problem }[];
}

export function storedCertificate({ context, host }: Attempt): AcmeCertificate {
  return context.view().of(ACME_CERTIFICATES).get(host) ?? AcmeCertificate.fromPartial({ id: host });
}

export function updateCertificate(attempt: Attempt, change: Partial<AcmeCertificate>): Promise<void> {
  return attempt.context.propose([
    write([ACME_CERTIFICATES.put({ ...storedCertificate(attempt), ...change })]),
  ]);
}

/** Obtains and stores a certificate by HTTP-01, resuming the stored order if there is one. */
export async function obtainByHttp(attempt: Attempt): Promise<void> {
  const { host, directory, context, client } = attempt;
  const { clock, signal } = context;
  const stored = storedCertificate(attempt);
  const existing = stored.order?.directory === directory ? stored.order : undefined;
  const account = await openAccount(attempt);
  const order = existing ?? (await placeOrder(attempt, account));
  const deadline = clock.now() + ORDER_TIMEOUT_MS;
  for (let polls = 1; ; polls++) {
    const pause = backoff(POLL_MS, ORDER_TIMEOUT_MS, polls, 1.2);
    const { value: state, retryAt } = await client.post<OrderState>(account, order.url);
    if (state.status === "valid") {
      const { text } = await client.post(account, state.certificate);
      return await storeSigned(attempt, `${text}\n${order.key}`);
    }
    if (state.status === "ready") {
      const { rawData } = await createCsr([host], order.key);
      await client.post(account, state.finalize, { csr: Buffer.from(rawData).toString("base64url") });
    } else if (state.status !== "processing") await authorize(attempt, account, order, state);
    if (clock.now() > deadline)
      throw new Error(`the order is still ${state.status} after ${ORDER_TIMEOUT_MS / 60_000} minutes`);
    await sleep(clock, Math.min(Math.max(pause, retryAt - clock.now()), MAX_POLL_MS), signal);
  }
}

/** Obtains and stores a certificate by DNS-01. No progress is stored, so a new leader starts over. */
export async function obtainByDns(attempt: Attempt, domain: DnsDomain, order: OrderByDns): Promise<void> {
  const { host, directory, settings, context, client } = attempt;
  const account = await openAccount(attempt);
  // throws if the CA has deactivated the account, which makes the caller replace it
  await client.post(account, account.url);
  await enforceRateLimits(attempt);
  const key = newKey();
  const request = await createCsr(host.startsWith("*.") ? [host, host.slice(2)] : [host], key);
  const chain = await order({
    ...{ domain, directory, ca: settings.acmeCa, email: settings.acmeEmail, accountKey: account.key },
    ...{ request: request.toString("pem"), signal: context.signal },
  });
  await storeSigned(attempt, `${chain}\n${key}`);
}

function storeSigned(attempt: Attempt, pem: string): Promise<void> {
  const { host, directory, context } = attempt;
  const { isRequested, revocations } = storedCertificate(attempt);
  return updateCertificate(attempt, {
    signed: parseCertificate(pem, host),
    isRequested: isRequested && revocations.length > 0,
    directory,
    issuedAt: [...issuedThisWeek(attempt), Math.round(context.clock.now())].slice(-MAX_CERTIFICATES_A_WEEK),
    window: "",
    order: undefined,
    failure: undefined,
  });
}

function issuedThisWeek(attempt: Attempt): Millis[] {
  const { directory, issuedAt } = storedCertificate(attempt);
  return directory === attempt.directory
    ? issuedAt.filter((at) => at > attempt.context.clock.now() - WEEK_MS)
    : [];
}

/** Throws `rateLimited` if a new order would exceed the CA's known rate limits. */
async function enforceRateLimits(attempt: Attempt): Promise<void> {
  const { directory } = attempt;
  const { signed, directory: previous } = storedCertificate(attempt);
  const isRenewal = signed !== undefined && previous === directory;
  // Renewals are not throttled here: Let's Encrypt exempts those that it suggested, and reports the limit itself for others.
  if (isRenewal || !hasKnownLimits(directory)) return;
  const weekBegins = issuedThisWeek(attempt).at(-MAX_CERTIFICATES_A_WEEK);
  const waitUntil = weekBegins ? weekBegins + WEEK_MS : await countOrder(attempt);
  if (waitUntil === undefined) return;
  const error = new AcmeError({ type: "rateLimited" }, 429, waitUntil);
  error.message = "the order is delayed to stay within the certificate authority's rate limits";
  throw error;
}

async function placeOrder(attempt: Attempt, account: Signer): Promise<AcmeOrder> {
  const { host, directory, client } = attempt;
  const { newOrder, renewalInfo } = await client.directory();
  await enforceRateLimits(attempt);
  const { signed, directory: previous } = storedCertificate(attempt);
  const replaces = signed && previous === directory && renewalInfo ? certificateId(signed.chain) : undefined;
  const identifiers = [{ type: "dns", value: host }];
  const { location } = await client
    .post(account, newOrder, { identifiers, replaces })
    .catch((error: unknown) => {
      // Retry without `replaces`: an order whose response was lost may have replaced the certificate, or another account may
      // own it.
      if (!replaces || !(error instanceof AcmeError) || error.status === 429 || error.status >= 500)
        throw error;
      return client.post(account, newOrder, { identifiers });
    });
  const order = { directory, url: location, key: newKey(), token: "", answer: "" };
  await updateCertificate(attempt, { order });
  return order;
}

/** Publishes the challenge on the nodes, then requests its validation. Throws if the order has failed. */
async function authorize(
  attempt: Attempt,
  account: Signer,
  order: AcmeOrder,
  state: OrderState,
): Promise<void> {
  const { client, context } = attempt;
  const [url] = state.authorizations ?? [];
  const authorization =
    url === undefined ? undefined : (await client.post<Authorization>(account, url)).value;
  const challenge = authorization?.challenges?.find(({ type }) => type === "http-01");
  if (state.status !== "pending" || !["pending", "valid"].includes(authorization?.status ?? ""))
    throw new AcmeError(challenge?.error ?? state.error ?? { detail: `the order is ${state.status}` });
  if (authorization?.status === "valid") return;
  if (!challenge || !/^[\w-]{1,200}$/.test(challenge.token))
    throw new AcmeError({ detail: "it offers no HTTP-01 challenge" });
  const { token } = challenge;
  const answer = keyAuthorization(token, account.key);
  if (storedCertificate(attempt).order?.answer !== answer)
    await updateCertificate(attempt, { order: { ...order, token, answer } });
  if (challenge.status !== "pending") return;
  await sleep(context.clock, PROPAGATION_DELAY_MS, context.signal);
  await awaitChallengeServed(attempt, { token, answer });
  await client.post(account, challenge.url, {}).catch((error: unknown) => {
    // the previous leader may already have requested the validation
    if (!(error instanceof AcmeError && error.type === "malformed")) throw error;
  });
}

/** Polls until every address of the name serves the challenge or the wait times out, and returns the last result. */
export async function awaitChallengeServed(
  { host, settings, context, web }: Attempt,
  challenge: ProxyChallenge,
): Promise<NameCheck> {
  if (settings.acmeSkipCheck) return { servedBy: "all", problem: "" };
  const { clock, signal } = context;
  const deadline = clock.now() + PROPAGATION_TIMEOUT_MS;
  for (let tries = 1; ; tries++) {
    const pause = backoff(200, PROPAGATION_TIMEOUT_MS, tries);
    const check = await checkName(web, host, challenge);
    const isFinal = check.servedBy === "all" || check.servedBy === "no-address";
    if (isFinal || clock.now() + pause > deadline || signal.aborted) return check;
    await sleep(clock, pause, signal);
  }
}

async function createCsr(hosts: string[], pem: string): Promise<x509.Pkcs10CertificateRequest> {
  return await x509.Pkcs10CertificateRequestGenerator.create({
    keys: { publicKey: await importPublicKey(pem), privateKey: (await importKey(pem)).key },
    signingAlgorithm: SIGNING_ALGORITHM,
    extensions: [new x509.SubjectAlternativeNameExtension(hosts.map((value) => ({ type: "dns", value })))],
  });
}
