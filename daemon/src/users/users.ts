import { isIP } from "node:net";
import type { ClusterBackend, NewUserRequest, UsersBackend } from "@creel/api";
import { checkNewStacks, withGrants, withoutImages, withoutUser, withUser } from "@creel/manager";
import { type Clock, invalid, isCreelError, type Random } from "@creel/shared";
import { requireFeatures } from "@creel/shared/features";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import type { User, UserDirectory } from "@creel/shared/gen/cluster/v1/users.ts";
import { ABSENT, write } from "@creel/shared/kind";
import { directoryOf, GRANTS, USERS } from "@creel/shared/kinds/users";

/** How often a change is tried while others change the users too. */
const ATTEMPTS = 10;

/** Where a manager serves users: on the port after the one for nodes. `addr` is host:port. */
export function usersAddress(addr: string): { host: string; port: number } {
  const at = addr.lastIndexOf(":");
  return { host: addr.slice(0, at), port: Number(addr.slice(at + 1)) + 1 };
}

/** Adds and removes the cluster's users. `settled` resolves when this manager's port has followed a change. */
export function createUsers(
  cluster: ClusterBackend,
  tools: { clock: Clock; random: Random },
  settled: () => Promise<void>,
): UsersBackend {
  const currentView = () => cluster.view({ linearizable: true });

  async function change<T extends { directory: UserDirectory; user?: User; writes?: ObjectWrite[] }>(
    make: (view: Awaited<ReturnType<typeof currentView>>) => Promise<T>,
  ): Promise<T> {
    for (let attempt = 1; ; attempt++) {
      const view = await currentView();
      const made = await make(view);
      if (made.user) checkNewStacks(view, made.user);
      // older managers would drop grants, and not keep the names of a pattern's stacks from others
      if (made.user?.grants || made.user?.stacks.some((stack) => stack.endsWith("*")))
        requireFeatures([GRANTS], view.nodes());
      try {
        await cluster.control(
          write([
            USERS.put(made.directory, directoryOf(view)?.meta?.version ?? ABSENT),
            ...(made.writes ?? []),
          ]),
        );
        await settled();
        return made;
      } catch (error) {
        if (attempt === ATTEMPTS || !isCreelError(error, "out_of_sequence")) throw error;
      }
    }
  }

  return {
    async add({ addresses, ...request }: NewUserRequest) {
      await cluster.view();
      const managers = cluster.remoteManagers().map(({ addr }) => usersAddress(addr));
      const given = addresses.map((address) => parseAddress(address, managers[0]!.port));
      const hosts = given.map(({ host }) => host);
      const { directory, user, certificate } = await change((view) =>
        withUser(directoryOf(view), view.cluster(), { ...request, hosts }, tools),
      );
      const urls = (given.length > 0 ? given : managers).map(
        ({ host, port }) => `tcp://${isIP(host) === 6 ? `[${host}]` : host}:${port}`,
      );
      return { user, certificate, ca: directory.caCertificate, urls };
    },
    async grant(name, add, remove) {
      const { user } = await change(async (view) => {
        const { grants, writes } = withoutImages(view, name, remove.grants);
        return { ...withGrants(directoryOf(view), name, add, { ...remove, grants }), writes };
      });
      return user;
    },
    async remove(name) {
      await change(async (view) => ({ directory: withoutUser(directoryOf(view), name, tools.clock.now()) }));
    },
  };
}

function parseAddress(address: string, defaultPort: number): { host: string; port: number } {
  const [, bracketed, plain, digits] =
    /^(?:tcp:\/\/)?(?:\[([^\]]+)\]|([^:]+))(?::(\d{1,5}))?$/.exec(address) ?? [];
  const [host, port] = [bracketed ?? plain, Number(digits ?? defaultPort)];
  if (host !== undefined && port >= 1 && port <= 65_535) return { host, port };
  throw invalid(`invalid address "${address}": use HOST or HOST:PORT`);
}
