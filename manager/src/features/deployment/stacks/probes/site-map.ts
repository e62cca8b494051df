// Finds the task for a URL as the proxies would. Probes go straight to tasks, so no fallback to the old version can hide an error.

import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Answer, type Check } from "@creel/shared/gen/cluster/v1/probation.ts";
import { currentDeployment } from "@creel/shared/kinds/deployment";
import { ANY_HOST, checksOf, type LabelledRoute, policyOf } from "@creel/shared/policy";
import { addressedTasks, readyTasks, updatePlanOf } from "../../../../state/feature-state/mod.ts";
import { canProbeTasks, type StoreView, stackOf, type TaskRecord } from "../../../../state/store/mod.ts";
import { type Claim, claimsOf } from "../../../network/sites/claims.ts";
import type { ProbeClient } from "./nodes.ts";
import type { Send, Site } from "./page.ts";
import { isSettled } from "./probe.ts";

/** The page of a check, as served by this task and by the other services of its stack. */
export function siteOf(
  view: StoreView,
  nodes: ProbeClient,
  service: Service,
  task: TaskRecord,
  check: Check,
): Site {
  const sender =
    (owner: Service, to: TaskRecord, what: Check): Send =>
    async (request) =>
      (await nodes.probe(view.node(to.nodeId), to.id, { ...checkFor(owner, to, what), ...request }, 1))[0];
  const own = claimsOf(view).served.get(check.name)?.route;
  const start = new URL(
    `${check.https ? "https" : "http"}://${check.host}${own ? prefixOf(own) : ""}${check.path}`,
  );

  const isCanary =
    task.specVersion === service.specVersion && updatePlanOf(view, service).canary !== undefined;
  const byPort = ({ protocol, hostname, host, port, pathname, search }: URL): Send | undefined =>
    protocol === "http:" && hostname === check.host && ["", `${check.port}`].includes(port)
      ? sender(service, task, { ...check, host, path: pathname + search })
      : undefined;
  const isStackSettled = (): boolean =>
    currentDeployment(view, stackOf(service))?.steps.every(isSettled) ?? true;
  const byRoute = (url: URL): Send | undefined => {
    const claim = claimFor(view, url, url.hostname === check.host);
    if (!claim && url.origin === start.origin && isStackSettled())
      // a CDN in front may serve assets that have no route
      return async ({ loads }) => (loads === "page" ? Answer.fromPartial({ status: 404 }) : undefined);
    if (!claim || stackOf(claim.service) !== stackOf(service)) return undefined;
    const { route, service: owner } = claim;
    const path = (url.pathname.slice(prefixOf(route).length) || "/") + url.search;
    if (route.redirect)
      return async () => Answer.fromPartial({ status: 308, content: { location: route.redirect + path } });
    const to =
      owner.id === service.id ? task : (isCanary && canaryTask(view, owner)) || settledTask(view, owner);
    const [ofRoute] = checksOf(policyOf(owner.spec), [route]);
    const https = route.https === "redirect" || url.protocol === "https:";
    return to && ofRoute?.path
      ? sender(owner, to, { ...ofRoute, host: url.hostname, path, https })
      : undefined;
  };
  return {
    key: `${task.id} ${check.name}`,
    url: start,
    send: sender(service, task, check),
    senderFor: check.isRoute ? byRoute : byPort,
  };
}

/** Adapts a check to the task's version, since the previous spec may route to another port. */
export function checkFor({ previousSpec, specVersion }: Service, task: TaskRecord, check: Check): Check {
  if (task.specVersion === specVersion) return check;
  const { port, h2c } = policyOf(previousSpec).checks.find(({ name }) => name === check.name) ?? check;
  return { ...check, port, h2c };
}

/** A task that gets traffic and can be probed, of the newest version. */
export function probedTask(view: StoreView, service: Service): TaskRecord | undefined {
  return addressedTasks(view, service).findLast(({ nodeId }) => canProbeTasks(view.node(nodeId)));
}

/** A canary's visitors get the new version of every service that has one. */
function canaryTask(view: StoreView, service: Service): TaskRecord | undefined {
  if (!updatePlanOf(view, service).canary) return undefined;
  return readyTasks(view, service).fresh.find(({ nodeId }) => canProbeTasks(view.node(nodeId)));
}

/** A service that has yet to get its new version cannot have the new page's assets. */
function settledTask(view: StoreView, service: Service): TaskRecord | undefined {
  const deployment = currentDeployment(view, stackOf(service));
  const step = deployment?.steps.find((each) => each.service === service.spec.name);
  return deployment?.state === "running" && step && !isSettled(step) ? undefined : probedTask(view, service);
}

const prefixOf = ({ stripPath, path }: LabelledRoute): string => (stripPath ? path.replace(/\/$/, "") : "");

/** Wildcards count only for the page's own host: any other may well be a CDN's. */
function claimFor(
  view: StoreView,
  { protocol, hostname, port, pathname }: URL,
  isOwnHost: boolean,
): Claim | undefined {
  if (port !== "" || !["http:", "https:"].includes(protocol)) return undefined;
  const hosts = isOwnHost ? [hostname, hostname.replace(/^[^.]+/, "*"), ANY_HOST] : [hostname];
  const longestFirst = (a: Claim, b: Claim): number => b.route.path.length - a.route.path.length;
  const claim = hosts
    .flatMap((host) => claimsOf(view).byHost.get(host)?.toSorted(longestFirst) ?? [])
    .find(({ route }) => `${pathname}/`.startsWith(route.path.replace(/\/?$/, "/")));
  // TLS then ends in front of the cluster
  return claim?.route.https === "off" && protocol === "https:" ? undefined : claim;
}
