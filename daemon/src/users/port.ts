import type { ApiContext } from "@creel/api";
import { changesOf, type Manager, usersAddress } from "@creel/manager";
import { directoryOf, USERS } from "@creel/shared/kinds/users";
import type { NodeAddresses } from "../cluster/addresses.ts";
import { UserListener } from "./listener.ts";

/** Keeps the TLS port for users in sync with the cluster state, while this node is a manager. */
export class UserPort {
  #listener: UserListener | undefined;
  #unsubscribe: () => void = () => {};
  #settled: Promise<void> = Promise.resolve();

  /** Starts watching this manager's users; undefined closes the port. */
  follow(context: ApiContext, member: { manager: Manager; addresses: NodeAddresses } | undefined): void {
    this.#unsubscribe();
    void this.#listener?.update(undefined);
    this.#listener = undefined;
    if (!member) return;
    const { manager, addresses } = member;
    const advertised = usersAddress(addresses.advertise).host;
    const listener = new UserListener(context, { ...usersAddress(addresses.listen), advertised });
    const update = () => {
      this.#settled = listener.update(directoryOf(manager.view()));
    };
    this.#listener = listener;
    this.#unsubscribe = manager.onChange((changes) => {
      if (changes.full || changesOf(USERS, changes).length > 0) update();
    });
    update();
  }

  /** Resolves when the latest change of users has been applied to the port, or has failed. */
  settled(): Promise<void> {
    return this.#settled;
  }

  warnings(): string[] {
    return this.#listener?.warnings() ?? [];
  }
}
