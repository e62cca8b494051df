import { randomBytes } from "node:crypto";
import { retryOutOfSequence } from "@creel/shared";
import type { DashboardLogin, DashboardToken } from "@creel/shared/gen/cluster/v1/dashboard.ts";
import type { User } from "@creel/shared/gen/cluster/v1/users.ts";
import type { WithMeta } from "@creel/shared/kind";
import { DASHBOARD_LOGINS, tokenHash, userOfLogin } from "@creel/shared/kinds/dashboard";
import type { Cluster, View } from "./cluster.ts";

const SESSION_MS = 12 * 3_600_000;
/** Per passkey, which may be synced to several devices. A new session evicts the oldest. */
const MAX_SESSIONS = 5;
/** Browsers accept this prefix only from the host itself, so a sibling subdomain can neither set nor read the cookie. */
const COOKIE = "__Host-creel-session";

/** The login and user that a valid token identifies. */
export interface Principal {
  login: WithMeta<DashboardLogin>;
  user: User;
  token: DashboardToken;
}

/** Undefined unless `given` is a valid token of that kind. */
export function authenticate(
  view: View,
  kind: "link" | "sessions",
  given: string,
  now: number,
): Principal | undefined {
  const login = view.of(DASHBOARD_LOGINS).get(given.split(".", 1)[0]!);
  const user = login && userOfLogin(view, login, now);
  if (!user) return undefined;
  const hash = tokenHash(given);
  const token = [login[kind] ?? []].flat().find((each) => each.hash === hash && each.expiresAt > now);
  return token && { login, user, token };
}

/** Stores the login with a new session, and returns the header `Set-Cookie`. */
export async function startSession(
  cluster: Cluster,
  login: WithMeta<DashboardLogin>,
  from: string,
): Promise<string> {
  const now = Math.round(cluster.clock.now());
  const token = `${login.id}.${randomBytes(32).toString("base64url")}`;
  const earlier = login.sessions.filter(({ expiresAt }) => expiresAt > now);
  const sessions = [...earlier, { hash: tokenHash(token), expiresAt: now + SESSION_MS }].slice(-MAX_SESSIONS);
  await cluster.saveLogin({ ...login, sessions, lastLoginAt: now, lastLoginFrom: from });
  return cookieOf(token, SESSION_MS);
}

/** Returns the header `Set-Cookie`. */
export async function endSession(cluster: Cluster, token: string, from: string): Promise<string> {
  await retryOutOfSequence(async () => {
    const principal = authenticate(await cluster.latestView(), "sessions", token, cluster.clock.now());
    if (!principal) return;
    const { login } = principal;
    await cluster.saveLogin({
      ...login,
      sessions: login.sessions.filter((each) => each !== principal.token),
    });
    cluster.audit("logout", login, from);
  });
  return cookieOf("", 0);
}

function cookieOf(token: string, ms: number): string {
  return `${COOKIE}=${token}; Max-Age=${ms / 1000}; Path=/; Secure; HttpOnly; SameSite=Strict`;
}

/** The session's token in the header `Cookie`. */
export function sessionTokenIn(header = ""): string | undefined {
  const pair = header.split("; ").find((each) => each.startsWith(`${COOKIE}=`));
  return pair?.slice(COOKIE.length + 1);
}
