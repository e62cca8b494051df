// Takes an order to its certificate. Each step is stored before the next, so that another leader goes on where this one was.
import { createPublicKey, webcrypto } from "node:crypto";
import { backoff, type Millis, sleep } from "@creel/shared";
import {
  AcmeCertificate,
  type AcmeOrder,
  type DnsDomain,
  type HttpSettings,
  type ProxyChallenge,
} from "@creel/shared/gen/cluster/v1/routes.ts";
import { write } from "@creel/shared/kind";
import { ACME_CERTIFICATES } from "@creel/shared/kinds/routes";
import { importKey, SIGNING_ALGORITHM, x509 } from "../../../cluster/ca/signing-keys.ts";
import type { ControllerContext } from "../../../orchestration/controllers/controller.ts";
import { hasKnownLimits } from "../authorities.ts";
import { checkName, type NameCheck } from "../name-check.ts";
import { parseCertificate } from "../secrets.ts";
import type { Web } from "../web.ts";
import { type Accounts, newKey } from "./account.ts";
import {
  type AcmeClient,
  AcmeError,
  certificateId,
  keyAuthorization,
  type Problem,
  type Signer,
} from "./client.ts";
import type { OrderByDns } from "./lego.ts";

/** For a new route or challenge to reach all nodes. */
const SPREAD_MS = 10_000;
/** The same where that cannot be checked, as for nodes behind a load balancer. */
const BLIND_SPREAD_MS = 1_000;
const POLL_MS = 1_000;
const MAX_POLL_MS = 30_000;
/** Then the attempt counts as failed, and the next one looks at the same order. */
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

/** One attempt for one host. */
export interface Attempt {
  host: string;
  directory: string;
  settings: HttpSettings;
  context: ControllerContext;
  web: Web;
  client: AcmeClient;
  accounts: Accounts;
}

export function storedOf({ context, host }: Attempt): AcmeCertificate {
  return context.view().of(ACME_CERTIFICATES).get(host) ?? AcmeCertificate.fromPartial({ id: host });
}

export function store(attempt: Attempt, change: Partial<AcmeCertificate>): Promise<void> {
  return attempt.context.propose([write([ACME_CERTIFICATES.put({ ...storedOf(attempt), ...change })])]);
}

/** Resolves when the host's new certificate is stored. */
export async function obtain(attempt: Attempt): Promise<void> {
  const { host, directory, settings, context, client, accounts } = attempt;
  const { clock, signal } = context;
  const stored = storedOf(attempt);
  const begun = stored.order?.directory === directory ? stored.order : undefined;
  const account = await accounts.open(context, client, directory, settings);
  const order = begun ?? (await place(attempt, account));
  const end = clock.now() + ORDER_TIMEOUT_MS;
  for (let polls = 1; ; polls++) {
    const pause = backoff(POLL_MS, ORDER_TIMEOUT_MS, polls, 1.2);
    const { value: state, retryAt } = await client.post<OrderState>(account, order.url);
    if (state.status === "valid") {
      const { text } = await client.post(account, state.certificate);
      return await storeSigned(attempt, `${text}\n${order.key}`);
    }
    if (state.status === "ready") {
      const { rawData } = await requestFor([host], order.key);
      await client.post(account, state.finalize, { csr: Buffer.from(rawData).toString("base64url") });
    } else if (state.status !== "processing") await authorize(attempt, account, order, state);
    if (clock.now() > end)
      throw new Error(`the order is still ${state.status} after ${ORDER_TIMEOUT_MS / 60_000} minutes`);
    await sleep(clock, Math.min(Math.max(pause, retryAt - clock.now()), MAX_POLL_MS), signal);
  }
}

/** The same by DNS-01, in one step: another leader begins anew. */
export async function obtainByDns(attempt: Attempt, domain: DnsDomain, order: OrderByDns): Promise<void> {
  const { host, directory, settings, context, client, accounts } = attempt;
  const account = await accounts.open(context, client, directory, settings);
  // throws if the authority has deactivated the account, so that it is replaced
  await client.post(account, account.url);
  await keepToLimits(attempt);
  const key = newKey();
  const request = await requestFor(host.startsWith("*.") ? [host, host.slice(2)] : [host], key);
  const chain = await order({
    ...{ domain, directory, ca: settings.acmeCa, email: settings.acmeEmail, accountKey: account.key },
    ...{ request: request.toString("pem"), signal: context.signal },
  });
  await storeSigned(attempt, `${chain}\n${key}`);
}

function storeSigned(attempt: Attempt, pem: string): Promise<void> {
  const { host, directory, context } = attempt;
  const { isRequested, revocations } = storedOf(attempt);
  return store(attempt, {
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
  const { directory, issuedAt } = storedOf(attempt);
  return directory === attempt.directory
    ? issuedAt.filter((at) => at > attempt.context.clock.now() - WEEK_MS)
    : [];
}

/** Throws if a new order has to wait. */
async function keepToLimits(attempt: Attempt): Promise<void> {
  const { directory, context, accounts } = attempt;
  const { signed, directory: previous } = storedOf(attempt);
  const isRenewal = signed !== undefined && previous === directory;
  const weekBegins = issuedThisWeek(attempt).at(-MAX_CERTIFICATES_A_WEEK);
  // Let's Encrypt does not count a renewal that it has asked for, and says so itself if it counts another
  const waitUntil =
    isRenewal || !hasKnownLimits(directory)
      ? undefined
      : weekBegins
        ? weekBegins + WEEK_MS
        : await accounts.countOrder(context, directory);
  if (waitUntil !== undefined) {
    const error = new AcmeError({ type: "rateLimited" }, 429, waitUntil);
    throw Object.assign(error, {
      message: "the order is delayed to stay within the certificate authority's rate limits",
    });
  }
}

async function place(attempt: Attempt, account: Signer): Promise<AcmeOrder> {
  const { host, directory, client } = attempt;
  const { newOrder, renewalInfo } = await client.directory();
  await keepToLimits(attempt);
  const { signed, directory: previous } = storedOf(attempt);
  const replaces = signed && previous === directory && renewalInfo ? certificateId(signed.chain) : undefined;
  const identifiers = [{ type: "dns", value: host }];
  const { location } = await client
    .post(account, newOrder, { identifiers, replaces })
    .catch((error: unknown) => {
      // an order whose answer was lost has replaced it, or it is another account's
      if (!replaces || !(error instanceof AcmeError) || error.status === 429 || error.status >= 500)
        throw error;
      return client.post(account, newOrder, { identifiers });
    });
  const order = { directory, url: location, key: newKey(), token: "", answer: "" };
  await store(attempt, { order });
  return order;
}

/** Has the nodes answer the order's challenge, and the authority ask them. Throws if the order has failed. */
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
  if (storedOf(attempt).order?.answer !== answer)
    await store(attempt, { order: { ...order, token, answer } });
  if (challenge.status !== "pending") return;
  await sleep(context.clock, BLIND_SPREAD_MS, context.signal);
  await awaitAnswer(attempt, { token, answer });
  await client.post(account, challenge.url, {}).catch((error: unknown) => {
    // the leader before may just have asked for it
    if (!(error instanceof AcmeError && error.type === "malformed")) throw error;
  });
}

/** Waits for a while until all addresses of the name answer the challenge, and returns how they answer then. */
export async function awaitAnswer(
  { host, settings, context, web }: Attempt,
  challenge: ProxyChallenge,
): Promise<NameCheck> {
  if (settings.acmeSkipCheck) return { answered: "all", problem: "" };
  const { clock, signal } = context;
  const end = clock.now() + SPREAD_MS;
  for (let tries = 1; ; tries++) {
    const pause = backoff(200, SPREAD_MS, tries);
    const check = await checkName(web, host, challenge);
    if (
      check.answered === "all" ||
      check.answered === "no-address" ||
      clock.now() + pause > end ||
      signal.aborted
    )
      return check;
    await sleep(clock, pause, signal);
  }
}

async function requestFor(hosts: string[], pem: string): Promise<x509.Pkcs10CertificateRequest> {
  const spki = createPublicKey(pem).export({ type: "spki", format: "der" });
  const publicKey = await webcrypto.subtle.importKey(
    "spki",
    spki,
    { name: "ECDSA", namedCurve: "P-256" },
    true,
    ["verify"],
  );
  return await x509.Pkcs10CertificateRequestGenerator.create({
    keys: { publicKey: publicKey as CryptoKey, privateKey: (await importKey(pem)).key },
    signingAlgorithm: SIGNING_ALGORITHM,
    extensions: [new x509.SubjectAlternativeNameExtension(hosts.map((value) => ({ type: "dns", value })))],
  });
}
