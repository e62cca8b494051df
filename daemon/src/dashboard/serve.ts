// Connects the server of the shared dashboard to this manager, and to the REST API of each user.
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { type Duplex, duplexPair } from "node:stream";
import type { ApiContext } from "@creel/api";
import { SharedAddress } from "@creel/dashboard/server/shared";
import { changesOf, type Manager } from "@creel/manager";
import { messageOf } from "@creel/shared";
import type { User } from "@creel/shared/gen/cluster/v1/users.ts";
import { write } from "@creel/shared/kind";
import { DASHBOARD_LOGINS, DASHBOARDS } from "@creel/shared/kinds/dashboard";
import { USERS } from "@creel/shared/kinds/users";
import { UserSession } from "../users/session.ts";
import { LeaderContact } from "./leader-contact.ts";

type Connection = Duplex & { from: string };

/** Listens on a free loopback port. `onLeader` is told regularly whether this manager has a leader. */
export async function serveDashboard(
  context: ApiContext,
  manager: Manager,
  onLeader: (hasLeader: boolean) => void,
): Promise<{ port: number; close(): void }> {
  const { clock, cluster, audit, logger } = context;
  const sessions = new Map<string, UserSession<Connection>>();

  function connect(user: User, from: string): Duplex {
    // a session has the stacks that its user had when it began
    const key = `${user.fingerprint} ${user.stacks}`;
    const identify = ({ from }: Connection) => ({
      via: "dashboard" as const,
      origin: async () => ({ user: user.name, via: "dashboard", from }),
    });
    const session = sessions.getOrInsertComputed(
      key,
      () => new UserSession(user, context, identify, () => sessions.delete(key)),
    );
    const [near, far] = duplexPair();
    // otherwise the handler of a stream could wait for ever to write
    near.once("close", () => far.destroy());
    session.add(Object.assign(far, { from })).catch((error: unknown) => {
      logger.error({ user: user.name, error: messageOf(error) }, "cannot serve a user");
      session.end();
    });
    return near;
  }

  const contact = new LeaderContact(manager, clock);
  await contact.confirm();
  const address = new SharedAddress({
    clock,
    connect,
    view: () => manager.view(),
    isOutOfDate: () => contact.isOutOfDate,
    latestView: () => manager.linearizableView(),
    saveLogin: async (login) =>
      void (await cluster.control(write([DASHBOARD_LOGINS.put(login, login.meta.version)]))),
    audit: (action, login, from, refusal) =>
      audit.add(refusal ? "refused" : "cluster", {
        Time: new Date(clock.now()).toISOString(),
        User: login?.user ?? "unknown",
        Via: "dashboard",
        From: from,
        Node: context.hostname(),
        Action: `dashboard ${action}`,
        Object: login?.id ?? "",
        ...(refusal ? { Result: "refused", Detail: refusal } : { Result: "ok" }),
      }),
  });
  const { server } = address;
  await once(server.listen(0, "127.0.0.1"), "listening");
  // an accept error, such as running out of file descriptors, must not stop creeld
  server.on("error", () => {});
  const unsubscribe = manager.onChange((changes) => {
    const count =
      changesOf(USERS, changes).length +
      changesOf(DASHBOARD_LOGINS, changes).length +
      changesOf(DASHBOARDS, changes).length;
    if (changes.full || count > 0) address.recheck();
  });
  const closed = new AbortController();
  void contact.keep(() => {
    onLeader(contact.hasLeader);
    address.recheck();
  }, closed.signal);
  return {
    port: (server.address() as AddressInfo).port,
    close() {
      closed.abort();
      unsubscribe();
      server.close().closeAllConnections();
      for (const session of sessions.values()) session.end();
    },
  };
}
