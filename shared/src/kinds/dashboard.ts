import { SharedDashboard } from "../gen/creel/cluster/v1/dashboard.ts";
import { defineKind, type Kind, type Objects, type WithMeta } from "./kind.ts";

/** The dashboard's shared address, in a singleton object. */
export const DASHBOARDS: Kind<SharedDashboard> = defineKind("dashboard", SharedDashboard);

/** The id of the {@link DASHBOARDS} singleton. */
export const DASHBOARD_ID = "dashboard";

type View = { of(kind: Kind<SharedDashboard>): Objects<SharedDashboard> };

/** Undefined unless the dashboard is published. */
export function dashboardOf(view: View): WithMeta<SharedDashboard> | undefined {
  return view.of(DASHBOARDS).get(DASHBOARD_ID);
}

/** Such as `https://creel.example.com`; undefined unless the dashboard is published. */
export function dashboardUrl(view: View): string | undefined {
  const dashboard = dashboardOf(view);
  return dashboard && `https://${dashboard.host}`;
}
