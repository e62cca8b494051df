import type { SharedDashboard } from "@creel/shared/gen/cluster/v1/dashboard.ts";
import { type Node, Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { ProxyBackends, ProxyRules } from "@creel/shared/gen/cluster/v1/routes.ts";
import { DASHBOARD_ID, dashboardOf, PROXY_KEY_HEADER } from "@creel/shared/kinds/dashboard";
import { routeLabels } from "@creel/shared/policy";
import { isDown, type StoreView } from "../../../state/store/mod.ts";

/** How long requests wait while no manager accepts them. */
const HOLD_SECONDS = 5;
/** The dashboard's server has stricter limits. These keep a flood away from creeld. */
const PROXY_LIMITS = { "max-body": "64k", rate: "100/s" };

const services = new WeakMap<SharedDashboard, Service>();

/** The service that claims the dashboard's host. No real service can have its id or name. */
export function dashboardService(dashboard: SharedDashboard): Service {
  return services.getOrInsertComputed(dashboard, ({ meta, host, allow, certificate }) => {
    const options = { hosts: host, allow: allow.join(), certificate: certificate.join(), ...PROXY_LIMITS };
    const spec = { name: "(dashboard)", labels: routeLabels(options), task: { container: {} } };
    return Service.fromPartial({ id: DASHBOARD_ID, meta, spec });
  });
}

export const isDashboard = ({ id }: Service): boolean => id === DASHBOARD_ID;

/** The managers, which serve the dashboard, and those of them that are up. */
export function dashboardServers(view: StoreView): { all: Node[]; up: Node[] } {
  const all = view.nodes().filter((node) => node.manager);
  return { all, up: all.filter((node) => !isDown(node)) };
}

export function dashboardBackends(view: StoreView): ProxyBackends {
  const { all, up } = dashboardServers(view);
  const nodeIds = (up.length > 0 ? up : all).map(({ id }) => id).sort();
  const tasks = nodeIds.map((nodeId) => ({ id: `${DASHBOARD_ID}-${nodeId}`, nodeId }));
  return ProxyBackends.fromPartial({ serviceId: DASHBOARD_ID, tasks, holdSeconds: HOLD_SECONDS });
}

export function dashboardRules(view: StoreView, allow: string[]): ProxyRules {
  const requestHeaders = [{ name: PROXY_KEY_HEADER, value: dashboardOf(view)?.proxyKey }];
  return ProxyRules.fromPartial({ allow, requestHeaders });
}
