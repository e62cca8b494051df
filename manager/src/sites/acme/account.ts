import { generateKeyPairSync } from "node:crypto";
import { type Millis, Semaphore } from "@creel/shared";
import { AcmeAccount } from "@creel/shared/gen/cluster/v1/routes.ts";
import { write } from "@creel/shared/kind";
import { ACME_ACCOUNTS } from "@creel/shared/kinds/routes";
import type { ControllerContext } from "../../controllers/controller.ts";
import type { AcmeClient } from "./client.ts";

/** Let's Encrypt allows an account 300 orders in three hours. */
const MAX_ORDERS = 280;
const ORDERS_PERIOD_MS = 3 * 3_600_000;

/** A P-256 key as PEM. */
export function newKey(): string {
  const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
  return privateKey.export({ type: "pkcs8", format: "pem" }).toString();
}

/** The cluster's accounts, one for each directory. They are changed by one order at a time. */
export class Accounts {
  readonly #turn = new Semaphore(1);

  /** Registers the account, or updates its address. Its key is stored first, so that a lost answer makes no second account. */
  open(
    context: ControllerContext,
    client: AcmeClient,
    directory: string,
    email: string,
  ): Promise<AcmeAccount> {
    return this.#turn.run(async () => {
      const known = context.view().of(ACME_ACCOUNTS).get(directory);
      const account =
        known ?? (await save(context, AcmeAccount.fromPartial({ id: directory, key: newKey() })));
      if (account.url !== "" && account.email === email) return account;
      const contact = [`mailto:${email}`];
      if (account.url !== "") {
        await client.post(account, account.url, { contact });
        return await save(context, { ...account, email });
      }
      const { newAccount } = await client.directory();
      const { location } = await client.post(account, newAccount, { contact, termsOfServiceAgreed: true });
      return await save(context, { ...account, url: location, email });
    });
  }

  /** Counts an order before it is made. Returns the time to wait for if there were too many. */
  countOrder(context: ControllerContext, directory: string): Promise<Millis | undefined> {
    return this.#turn.run(async () => {
      const account = context.view().of(ACME_ACCOUNTS).get(directory)!;
      const now = Math.round(context.clock.now());
      const recent = account.orderedAt.filter((at) => at > now - ORDERS_PERIOD_MS);
      if (recent.length >= MAX_ORDERS) return recent[0]! + ORDERS_PERIOD_MS;
      await save(context, { ...account, orderedAt: [...recent, now] });
      return undefined;
    });
  }

  /** The authority does not know the account any more: the next order registers it again. */
  forget(context: ControllerContext, directory: string): Promise<unknown> {
    return this.#turn.run(() =>
      save(context, { ...context.view().of(ACME_ACCOUNTS).get(directory)!, url: "" }),
    );
  }
}

async function save({ propose }: ControllerContext, account: AcmeAccount): Promise<AcmeAccount> {
  await propose([write([ACME_ACCOUNTS.put(account)])]);
  return account;
}
