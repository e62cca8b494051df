import { createHash } from "node:crypto";
import { DashboardLogin, SharedDashboard } from "../gen/creel/cluster/v1/dashboard.ts";
import type { User } from "../gen/creel/cluster/v1/users.ts";
import { defineKind, type Kind, type Objects, type Stored, type WithMeta } from "./kind.ts";
import { directoryOf } from "./users.ts";

/** The dashboard's shared address, in a singleton object. */
export const DASHBOARDS: Kind<SharedDashboard> = defineKind("dashboard", SharedDashboard);
export const DASHBOARD_LOGINS: Kind<DashboardLogin> = defineKind("dashboard-login", DashboardLogin);

/** The id of the {@link DASHBOARDS} singleton, and of the service that the proxies take the dashboard for. */
export const DASHBOARD_ID = "dashboard";

/** The request header in which the proxies send `proxyKey`. They remove it from clients' requests, like all `creel-` headers. */
export const PROXY_KEY_HEADER = "creel-dashboard-key";

type View = { of<T extends Stored>(kind: Kind<T>): Objects<T> };

/** Undefined unless the dashboard is published. */
export function dashboardOf(view: View): WithMeta<SharedDashboard> | undefined {
  return view.of(DASHBOARDS).get(DASHBOARD_ID);
}

/** Such as `https://creel.example.com`; undefined unless the dashboard is published. */
export function dashboardUrl(view: View): string | undefined {
  const dashboard = dashboardOf(view);
  return dashboard && `https://${dashboard.host}`;
}

/** Whom a login stands for. Undefined if it has ended: its link or user has expired, or the user was removed or replaced. */
export function userOfLogin(view: View, login: DashboardLogin, now: number): User | undefined {
  const user = directoryOf(view)?.users.find(({ fingerprint }) => fingerprint === login.fingerprint);
  return user && Math.min(user.expiresAt, login.link?.expiresAt ?? Infinity) > now ? user : undefined;
}

/** What is stored of a link's or session's token. A token is the id of its login, a dot, and 32 random bytes. */
export function tokenHash(token: string): string {
  return createHash("sha256").update(token).digest("base64url");
}
