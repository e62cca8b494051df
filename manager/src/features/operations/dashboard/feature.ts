import type { ManagerFeature } from "../../../feature.ts";
import { dashboardAdmin } from "./admin.ts";
import { DASHBOARD_WRITES } from "./writes.ts";

/** The dashboard's shared address and its logins. `sites` routes to it, and each manager's creeld serves it. */
export const dashboard = { writes: DASHBOARD_WRITES, serve: dashboardAdmin } satisfies ManagerFeature;
