import { generateKeyPairSync } from "node:crypto";
import type { Millis, Semaphore } from "@creel/shared";
import { AcmeAccount, type HttpSettings } from "@creel/shared/gen/cluster/v1/routes.ts";
import { write } from "@creel/shared/kind";
import { ACME_ACCOUNTS } from "@creel/shared/kinds/routes";
import type { ControllerContext } from "../../../../orchestration/controllers/controller.ts";
import type { Web } from "../web.ts";
import { type AcmeClient, AcmeError, accountBinding } from "./client.ts";

/** Let's Encrypt allows an account 300 orders in three hours. */
const MAX_ORDERS = 280;
const ORDERS_PERIOD_MS = 3 * 3_600_000;

/** A P-256 key as PEM. */
export function newKey(): string {
  const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
  return privateKey.export({ type: "pkcs8", format: "pem" }).toString();
}

/** The context of one attempt to order a host's certificate. */
export interface Attempt {
  host: string;
  directory: string;
  settings: HttpSettings;
  context: ControllerContext;
  web: Web;
  client: AcmeClient;
  /** Serializes the changes of the cluster's ACME accounts, of which there is one per directory URL. */
  accountLock: Semaphore;
}

/**
 * Registers the account or updates its email. The key is stored first, so that a lost response cannot create a second
 * account.
 */
export function openAccount(attempt: Attempt): Promise<AcmeAccount> {
  const { context, client, directory, accountLock } = attempt;
  const { acmeEmail: email, acmeEabId, acmeEabKey } = attempt.settings;
  return accountLock.run(async () => {
    const known = context.view().of(ACME_ACCOUNTS).get(directory);
    const account = known ?? (await save(context, AcmeAccount.fromPartial({ id: directory, key: newKey() })));
    if (account.url !== "" && account.email === email) return account;
    const contact = [`mailto:${email}`];
    if (account.url !== "") {
      await client.post(account, account.url, { contact });
      return await save(context, { ...account, email });
    }
    const { newAccount, meta } = await client.directory();
    const externalAccountBinding =
      acmeEabId && acmeEabKey ? accountBinding(acmeEabId, acmeEabKey, account.key, newAccount) : undefined;
    if (meta?.externalAccountRequired && !externalAccountBinding)
      throw new Error(
        "it requires external account binding (EAB): use creel swarm update --acme-eab-id ID --acme-eab-key FILE",
      );
    const { location } = await client.post(account, newAccount, {
      contact,
      termsOfServiceAgreed: true,
      externalAccountBinding,
    });
    return await save(context, { ...account, url: location, email });
  });
}

/** Counts an order against the rate limit before it is placed. If the limit is reached, returns the time at which to retry. */
export function countOrder({ context, directory, accountLock }: Attempt): Promise<Millis | undefined> {
  return accountLock.run(async () => {
    const account = context.view().of(ACME_ACCOUNTS).get(directory)!;
    const now = Math.round(context.clock.now());
    const recent = account.orderedAt.filter((at) => at > now - ORDERS_PERIOD_MS);
    if (recent.length >= MAX_ORDERS) return recent[0]! + ORDERS_PERIOD_MS;
    await save(context, { ...account, orderedAt: [...recent, now] });
    return undefined;
  });
}

/**
 * Checks whether the CA rejected a request because the account is unknown or deactivated. If so, resets the stored account,
 * so that the next order registers a new one, and returns true.
 */
export async function replaceLostAccount(
  { context, client, directory, accountLock }: Attempt,
  rejection: unknown,
): Promise<boolean> {
  const mayBeLost = (error: unknown) =>
    error instanceof AcmeError &&
    error.status > 0 &&
    ["accountDoesNotExist", "unauthorized"].includes(error.type);
  if (!mayBeLost(rejection)) return false;
  return await accountLock.run(async () => {
    const account = context.view().of(ACME_ACCOUNTS).get(directory);
    if (!account?.url) return false;
    // confirm by fetching the account: `unauthorized` is also returned for another account's order
    const isLost = await client
      .post<{ status?: string }>(account, account.url)
      .then(({ value }) => value.status !== "valid", mayBeLost);
    if (isLost) await save(context, { ...account, key: newKey(), url: "", orderedAt: [] });
    return isLost;
  });
}

async function save({ propose }: ControllerContext, account: AcmeAccount): Promise<AcmeAccount> {
  await propose([write([ACME_ACCOUNTS.put(account)])]);
  return account;
}
