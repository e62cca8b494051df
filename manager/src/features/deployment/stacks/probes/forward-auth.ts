// Visitors reach a route only if its forward-auth service responds, but page checks go straight to the route's tasks. So a
// release that changes the URL or the service behind it gets a check of that URL too.
//
// | the URL before the release                 | counts as an error       |
// |--------------------------------------------|--------------------------|
// | returned a status below 500                | 500 or more, no response |
// | returned 500 or more                       | no response              |
// | did not respond, and no route used it yet  | no response              |
// | did not respond, although a route used it  | nothing                  |
//
// A status alone proves nothing: some services return 500 to a request without a visitor's headers.
import type { Service, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Check, Page, type WatchedPage } from "@creel/shared/gen/cluster/v1/probation.ts";
import type { Deployment } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { policyOf } from "@creel/shared/policy";
import { conditionText, defaultPort } from "@creel/shared/port-condition";
import { type ServiceUrl, serviceUrl } from "@creel/shared/route-rules";
import { mayServePort } from "../../../../state/serving/ports.ts";
import type { StoreView, TaskRecord } from "../../../../state/store/mod.ts";
import { calleeOf } from "../../../network/sites/callees.ts";
import type { ProbeContext } from "./probe.ts";
import { probedTask } from "./site-map.ts";

/** A watched page's check is this and the URL. */
const PREFIX = "forward-auth ";

export const isAuthPage = ({ check }: WatchedPage): boolean => check.startsWith(PREFIX);

/** The forward-auth URLs of a service's routes, by check. */
export function authUrls(spec: ServiceSpec | undefined): Map<string, ServiceUrl> {
  const { routes, checkPath } = policyOf(spec);
  const urls = checkPath === "" ? [] : routes.flatMap(({ rules }) => rules?.forwardAuth ?? []);
  const text = ({ tls, service, port, path }: ServiceUrl): string =>
    `${tls ? "https" : "http"}://${service}${port ? `:${port}` : ""}${path}`;
  return new Map(urls.map((url) => [PREFIX + text(url), url]));
}

const isChanged = ({ steps }: Deployment, name: string): boolean =>
  steps.some(({ service, changes }) => changes && service === name);

/** The URLs to watch for a site whose spec becomes `next`. */
export function authPages(
  view: StoreView,
  deployment: Deployment,
  { spec }: Service,
  next: ServiceSpec,
): Omit<WatchedPage, "before">[] {
  const current = authUrls(spec);
  return [...authUrls(next)]
    .filter(([check, url]) => !current.has(check) || isChanged(deployment, calleeOf(view, next, url).name))
    .map(([check]) => ({ service: spec.name, check }));
}

interface AuthResponse {
  /** 0 if there was none. */
  status: number;
  callee: Service;
  task: TaskRecord;
  port: number;
}

/** Undefined if no task can be probed. */
async function probeAuthUrl(
  context: ProbeContext,
  { spec }: Service,
  url: ServiceUrl,
): Promise<AuthResponse | undefined> {
  const view = context.view();
  const { state, name } = calleeOf(view, spec, url);
  const callee = state === "found" ? view.serviceByName(name) : undefined;
  const task = callee && probedTask(view, callee);
  if (!callee || !task) return undefined;
  const { service: host, path, tls } = url;
  // Without a report of the image's ports, 0 lets the node choose.
  const port = url.port || (task.listeners ? defaultPort(task) || (tls ? 443 : 80) : 0);
  const check = Check.fromPartial({ name: PREFIX + host, host, port, path, tls, isRoute: true });
  const [answer] = await context.nodes.probe(view.node(task.nodeId), task.id, check, 1);
  return answer && { status: answer.status, callee, task, port };
}

/** The URL's response before the release; undefined if it is not to be watched. */
export async function authBaseline(context: ProbeContext, page: WatchedPage): Promise<Page | undefined> {
  const [site, url] = [
    context.view().serviceByName(page.service),
    serviceUrl(page.check.slice(PREFIX.length)),
  ];
  if (!site || !url) return undefined;
  const { status = 0 } = (await probeAuthUrl(context, site, url)) ?? {};
  return status === 0 && authUrls(site.spec).has(page.check) ? undefined : Page.fromPartial({ status });
}

export interface AuthFailure {
  service: Service;
  page: Page;
  regression: string;
  /** Set if the service does not listen on the port, which shortens the grace period. */
  cause?: string;
}

/** Requests the URL, if the site's routes use it now. */
export async function authFailure(
  context: ProbeContext,
  deployment: Deployment,
  { service: name, check, before }: WatchedPage,
): Promise<AuthFailure | undefined> {
  const service = context.view().serviceByName(name);
  const url = authUrls(service?.spec).get(check);
  const response = service && url && before && (await probeAuthUrl(context, service, url));
  if (!response) return undefined;
  const { status, callee, task, port } = response;
  const hasWorked = before.status > 0 && before.status < 500;
  if (status > 0 && (status < 500 || !hasWorked)) return undefined;
  const result = status > 0 ? `returns ${status}` : "does not respond";
  const isWrongPort = !isChanged(deployment, callee.spec.name) && !mayServePort(task, port);
  return {
    service,
    page: Page.fromPartial({ status }),
    regression: `admits no visitor: its forward-auth URL ${check.slice(PREFIX.length)} ${result}`,
    ...(isWrongPort && { cause: `${callee.spec.name} ${conditionText({ task, port })}` }),
  };
}
