import { CreelError, conflict, invalid } from "@creel/shared";
import { DASHBOARD_LOGINS, DASHBOARDS, dashboardOf, userOfLogin } from "@creel/shared/kinds/dashboard";
import { validPolicyOf } from "@creel/shared/policy";
import { type WriteCheck, writable } from "../../../control/writes.ts";
import { claimsOf, HTTPS_PORT, publisherOf } from "../../network/sites/claims.ts";
import { dashboardService } from "../../network/sites/dashboard-route.ts";
import { describePortConflict } from "../../network/sites/port-holders.ts";
import { readSecrets } from "../../network/sites/secrets.ts";
import { checkSubnets } from "../../network/sites/writes.ts";

const MAX_LOGINS_OF_USER = 10;

/** Validates writes of the dashboard's address, and of logins. */
export const DASHBOARD_WRITES: WriteCheck[] = [
  writable(DASHBOARDS, (next, stored, { view }) => {
    if (stored && stored.host !== next.host)
      throw conflict(
        `the dashboard is published on ${stored.host}, and its passkeys work only there: run creel dashboard unpublish first`,
      );
    const [taken] = (!stored && claimsOf(view).byHost.get(next.host)) || [];
    if (taken)
      throw new CreelError("route_taken", { route: taken.route.id, service: taken.service.spec.name });
    const publisher = publisherOf(view, HTTPS_PORT);
    if (publisher) throw conflict(describePortConflict(view, HTTPS_PORT, publisher.spec.name));
    checkSubnets(next.allow);
    const { spec } = dashboardService(next);
    for (const route of validPolicyOf(spec, "routes").routes) {
      const { error } = readSecrets(view, spec, route);
      if (error !== "") throw invalid(error);
    }
  }),
  writable(DASHBOARD_LOGINS, ({ id, user, passkey }, stored, { view, clock }) => {
    if (!dashboardOf(view)) throw new CreelError("dashboard_not_published");
    const others = view.list(DASHBOARD_LOGINS).filter((each) => each.id !== id);
    // a login is found by its credential id, which the client chooses
    if (passkey && others.some((each) => each.passkey?.credentialId === passkey.credentialId))
      throw conflict("this passkey is registered already");
    const own = others.filter((each) => each.user === user && userOfLogin(view, each, clock.now()));
    if (!stored && own.length >= MAX_LOGINS_OF_USER)
      throw invalid(`a user can have ${MAX_LOGINS_OF_USER} logins: remove one with creel dashboard revoke`);
  }),
];
