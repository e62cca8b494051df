import { CreelError, compareIds, invalid, newId, retryOutOfSequence } from "@creel/shared";
import type { Invitation, Login, PublishedDashboard } from "@creel/shared/api/shared-dashboard";
import { timeText } from "@creel/shared/cron";
import { DashboardLogin, SharedDashboard } from "@creel/shared/gen/cluster/v1/dashboard.ts";
import { ABSENT, write } from "@creel/shared/kind";
import {
  DASHBOARD_ID,
  DASHBOARD_LOGINS,
  DASHBOARDS,
  dashboardOf,
  tokenHash,
  userOfLogin,
} from "@creel/shared/kinds/dashboard";
import { directoryOf } from "@creel/shared/kinds/users";
import { hostName } from "@creel/shared/policy";
import type { ManagerContext } from "../../../feature.ts";
import type { StoreView } from "../../../state/store/mod.ts";
import { loginWarnings } from "./warnings.ts";

const LINK_MS = 15 * 60_000;

/** Publishes the dashboard and manages its logins, on any manager. */
export function dashboardAdmin({ replica, control, clock, random }: ManagerContext) {
  const newSecret = () => Buffer.from(random.bytes(32)).toString("base64url");
  const removals = (logins: DashboardLogin[]) => logins.map(({ id }) => DASHBOARD_LOGINS.remove(id));

  async function published(): Promise<{ view: StoreView; host: string }> {
    const view = await replica.linearizableView();
    const dashboard = dashboardOf(view);
    if (!dashboard) throw new CreelError("dashboard_not_published");
    return { view, host: dashboard.host };
  }

  return {
    /** A list that is undefined keeps its value. */
    async publish(name: string, allow?: string[], certificate?: string[]): Promise<PublishedDashboard> {
      const host = hostName(name);
      if (host === undefined || host.startsWith("*"))
        throw invalid(
          `passkeys need a host name such as creel.example.com, not an IP address, wildcard or URL: ${JSON.stringify(name)}`,
        );
      const dashboard = await retryOutOfSequence(async () => {
        const view = await replica.linearizableView();
        const stored = dashboardOf(view);
        const next = SharedDashboard.fromPartial({
          id: DASHBOARD_ID,
          host,
          allow: allow ?? stored?.allow,
          certificate: certificate ?? stored?.certificate,
          proxyKey: stored?.proxyKey ?? newSecret(),
          challengeKey: stored?.challengeKey ?? newSecret(),
        });
        // a link that was created during `unpublish` has survived it
        const leftovers = stored ? [] : removals(view.list(DASHBOARD_LOGINS));
        await control(write([DASHBOARDS.put(next, stored?.meta.version ?? ABSENT), ...leftovers]));
        return next;
      });
      const Warnings = loginWarnings(await replica.linearizableView(), host, clock.now());
      return { URL: `https://${host}`, Allow: dashboard.allow, Certificate: dashboard.certificate, Warnings };
    },

    async unpublish(): Promise<void> {
      const { view } = await published();
      await control(write([DASHBOARDS.remove(DASHBOARD_ID), ...removals(view.list(DASHBOARD_LOGINS))]));
    },

    /** Also removes the logins that have ended. */
    async invite(name: string): Promise<Invitation> {
      const { view, host } = await published();
      const now = clock.now();
      const user = directoryOf(view)?.users.find((each) => each.name === name);
      if (!user) throw new CreelError("no_such_user", { name });
      if (user.expiresAt <= now)
        throw invalid(`the user ${name} has expired: renew them with creel user add --replace`);
      const id = newId(random).slice(0, 12);
      const token = `${id}.${newSecret()}`;
      const link = { hash: tokenHash(token), expiresAt: Math.round(now + LINK_MS) };
      const login = DashboardLogin.fromPartial({ id, user: name, fingerprint: user.fingerprint, link });
      const ended = view.list(DASHBOARD_LOGINS).filter((each) => !userOfLogin(view, each, now));
      await control(write([...removals(ended), DASHBOARD_LOGINS.put(login, ABSENT)]));
      return {
        ID: id,
        // browsers send no fragment to servers, so the token is in no access log
        URL: `https://${host}/login#link=${token}`,
        ExpiresAt: timeText(link.expiresAt),
        Warnings: loginWarnings(view, host, now),
      };
    },

    async logins(): Promise<Login[]> {
      const { view } = await published();
      const now = clock.now();
      return view
        .list(DASHBOARD_LOGINS)
        .filter((login) => userOfLogin(view, login, now))
        .sort((a, b) => compareIds(a.user, b.user) || a.meta.createdAt - b.meta.createdAt)
        .map(({ id, meta, user, passkey, sessions, lastLoginAt, lastLoginFrom }) => ({
          ID: id,
          User: user,
          State: passkey ? "registered" : "invited",
          Sessions: sessions.filter(({ expiresAt }) => expiresAt > now).length,
          CreatedAt: timeText(meta.createdAt),
          ...(passkey && { LastLoginAt: timeText(lastLoginAt), LastLoginFrom: lastLoginFrom }),
        }));
    },

    async revoke(id: string): Promise<void> {
      const { view } = await published();
      if (!view.of(DASHBOARD_LOGINS).get(id)) throw new CreelError("no_such_login", { id });
      await control(write([DASHBOARD_LOGINS.remove(id)]));
    },
  };
}
