import { isIP } from "node:net";
import { invalid, retryOutOfSequence } from "@creel/shared";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import type { User, UserDirectory } from "@creel/shared/gen/cluster/v1/users.ts";
import { ABSENT, write } from "@creel/shared/kind";
import { directoryOf, USERS } from "@creel/shared/kinds/users";
import type { ManagerContext } from "../../../feature.ts";
import type { StoreView } from "../../../state/store/mod.ts";
import { type NewUser, withGrants, withoutUser, withUser } from "./directory.ts";
import { revokeImageClaims } from "./names.ts";

type Access = Pick<User, "stacks" | "grants">;
type Change = { directory: UserDirectory; writes?: ObjectWrite[] };

/** Where a manager serves users: on the port after the one for nodes. `addr` is host:port. */
export function usersAddress(addr: string): { host: string; port: number } {
  const at = addr.lastIndexOf(":");
  return { host: addr.slice(0, at), port: Number(addr.slice(at + 1)) + 1 };
}

/** Adds, changes and removes the cluster's users, on any manager. */
export function userAdmin(manager: ManagerContext) {
  const change = <T extends Change>(make: (view: StoreView) => T | Promise<T>): Promise<T> =>
    retryOutOfSequence(async () => {
      const view = await manager.replica.linearizableView();
      const made = await make(view);
      const put = USERS.put(made.directory, directoryOf(view)?.meta?.version ?? ABSENT);
      await manager.control(write([put, ...(made.writes ?? [])]));
      return made;
    });

  return {
    /** `addresses` are HOST or HOST:PORT, and default to the managers' addresses. Returns PEM certificates. */
    async add(request: Omit<NewUser, "hosts">, addresses: string[]) {
      const managers = manager.managers().map(({ addr }) => usersAddress(addr));
      const given = addresses.map((address) => parseAddress(address, managers[0]!.port));
      const hosts = given.map(({ host }) => host);
      const { directory, user, certificate } = await change((view) =>
        withUser(directoryOf(view), view.cluster(), { ...request, hosts }, manager),
      );
      const urls = (given.length > 0 ? given : managers).map(
        ({ host, port }) => `tcp://${isIP(host) === 6 ? `[${host}]` : host}:${port}`,
      );
      return { user, certificate, ca: directory.caCertificate, urls };
    },
    grant: (name: string, add: Access, remove: Access) =>
      change((view) => {
        const { grants, writes } = revokeImageClaims(view, name, remove.grants);
        return { ...withGrants(directoryOf(view), name, add, { ...remove, grants }), writes };
      }),
    remove: (name: string) =>
      change((view) => ({ directory: withoutUser(directoryOf(view), name, manager.clock.now()) })),
  };
}

function parseAddress(address: string, defaultPort: number): { host: string; port: number } {
  const [, bracketed, plain, digits] =
    /^(?:tcp:\/\/)?(?:\[([^\]]+)\]|([^:]+))(?::(\d{1,5}))?$/.exec(address) ?? [];
  const [host, port] = [bracketed ?? plain, Number(digits ?? defaultPort)];
  if (host !== undefined && port >= 1 && port <= 65_535) return { host, port };
  throw invalid(`invalid address "${address}": use HOST or HOST:PORT`);
}
