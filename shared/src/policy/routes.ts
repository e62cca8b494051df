import { type CreelError, invalid } from "../errors/error.ts";
import { ROUTE_RULE_LABELS } from "../labels/route-rows.ts";
import { type Field, fieldName, HSTS, type RouteRules } from "../labels/route-rules.ts";
import {
  type LabelName,
  type Labels,
  type LabelValue,
  ROUTE_LABEL,
  readLabel,
  routePrefix,
  rowOf,
} from "../labels/table.ts";
import type { Label } from "../labels/values.ts";

/** How the requests of a route are treated. */
export interface RouteOptions {
  /** The container port; 0 means the image's only exposed port. */
  port: number;
  /** Whether to strip the route's path prefix before forwarding. */
  stripPath: boolean;
  /** A URL to which the request's path and query are appended; empty: requests go to tasks. */
  redirect: string;
  /** `redirect`: HTTP redirects to HTTPS; `optional`: both are served; `off`: HTTP only. */
  https: "redirect" | "optional" | "off";
  /** Whether to connect to tasks by HTTP/2 without TLS. */
  h2c: boolean;
  /** Whether to connect to tasks by HTTPS. */
  tls: boolean;
  /** False: TLS clients of the host get HTTP/1.1 if they support it. Absent without the label. */
  http2?: boolean;
  /** False: failing tasks stay in rotation. Absent without the label. */
  eject?: boolean;
  sticky: boolean;
  /** The name of a secret with users and passwords; empty: none. */
  basicAuth: string;
  /** The names of secrets that together hold a certificate, its chain and its key. */
  certificate: string[];
  /** The allowed client subnets; empty allows all. */
  allow: string[];
  /** Bytes; 0: no limit. */
  maxBody: number;
  /** The rate limit per client and node. */
  rate: { requests: number; seconds: number } | undefined;
  log: boolean;
  /** How long a task may take to start its response; 0 for the default. */
  timeoutSeconds: number;
  /** How long a client may pause while sending or reading a body; 0 for the default. */
  clientTimeoutSeconds: number;
  /** Undefined if the route has no rule labels. */
  rules: RouteRules | undefined;
}

/** A host and path that a service claims. */
export interface LabelledRoute extends RouteOptions {
  /** `HOST/PATH` */
  id: string;
  /** Lower case ASCII; may begin with `*.`, or be `*`. */
  host: string;
  /** `/`, or a path without a slash at its end. */
  path: string;
}

const MAX_ROUTES = 1_000;
const MAX_HEADERS = 50;
const RULE_ROWS: ReadonlySet<Label | undefined> = new Set(Object.values(ROUTE_RULE_LABELS));

/** The labels of one named route, or of the unnamed one. */
class RouteLabels {
  readonly prefix: string;
  readonly names: string[];
  readonly all: Labels;

  constructor(prefix: string, names: string[], all: Labels) {
    this.prefix = prefix;
    this.names = names;
    this.all = all;
  }

  get<N extends LabelName>(name: N): LabelValue<N> | undefined {
    return readLabel(this.all, name, this.prefix + name.slice(ROUTE_LABEL.length));
  }
}

/** Builds routes from individually valid labels. Throws if the labels are inconsistent. */
export function resolveRoutes(labels: Labels): LabelledRoute[] {
  const routes = new Map<string, LabelledRoute>();
  for (const [prefix, names] of Map.groupBy(Object.keys(labels), (name) => routePrefix(name, labels))) {
    const route = new RouteLabels(prefix, names, labels);
    const hosts = route.get("creel.http.hosts");
    if (!hosts) throw invalidLabel(names[0] ?? prefix, `the route needs ${prefix}hosts`);
    const paths = route.get("creel.http.paths") ?? ["/"];
    const options = optionsOf(route);
    if (routes.size + hosts.length * paths.length > MAX_ROUTES)
      throw invalidLabel(`${prefix}hosts`, `a service has at most ${MAX_ROUTES} routes`);
    for (const host of hosts) {
      for (const path of paths) {
        const id = host + path;
        if (routes.has(id)) throw invalidLabel(`${prefix}hosts`, `the service claims ${id} twice`);
        routes.set(id, { id, host, path, ...options });
      }
    }
  }
  return [...routes.values()];
}

/** The names of the secrets that a route reads. */
export function secretsOfRoute({ basicAuth, certificate }: RouteOptions): string[] {
  return basicAuth === "" ? certificate : [basicAuth, ...certificate];
}

function optionsOf(route: RouteLabels): RouteOptions {
  const protocol = route.get("creel.http.protocol");
  const http2 = route.get("creel.http.http2");
  const eject = route.get("creel.http.eject");
  return {
    port: route.get("creel.http.port") ?? 0,
    stripPath: route.get("creel.http.strip-path") ?? false,
    redirect: route.get("creel.http.redirect") ?? "",
    https: route.get("creel.http.https") ?? "redirect",
    h2c: protocol === "h2c",
    tls: protocol === "https",
    ...(http2 !== undefined && { http2 }),
    ...(eject !== undefined && { eject }),
    sticky: route.get("creel.http.sticky") ?? false,
    basicAuth: route.get("creel.http.basic-auth") ?? "",
    certificate: route.get("creel.http.certificate") ?? [],
    allow: route.get("creel.http.allow") ?? [],
    maxBody: route.get("creel.http.max-body") ?? 0,
    rate: route.get("creel.http.rate"),
    log: route.get("creel.http.log") ?? true,
    timeoutSeconds: route.get("creel.http.timeout") ?? 0,
    clientTimeoutSeconds: route.get("creel.http.client-timeout") ?? 0,
    rules: route.names.some((name) => RULE_ROWS.has(rowOf(name, route.all))) ? rulesOf(route) : undefined,
  };
}

function rulesOf(route: RouteLabels): RouteRules {
  const { prefix, all } = route;
  for (const [key, needed] of [
    ["forward-auth-headers", "forward-auth"],
    ["error-statuses", "error-page"],
  ])
    if (prefix + key in all && !(prefix + needed in all))
      throw invalidLabel(prefix + key, `it needs ${prefix}${needed}`);
  return {
    requestHeaders: headersOf(route, "request-header"),
    responseHeaders: headersOf(route, "response-header"),
    hsts: HSTS[route.get("creel.http.hsts") ?? ""] ?? "",
    redirects: route.get("creel.http.redirects") ?? [],
    compress: route.get("creel.http.compress") ?? false,
    forwardAuth: route.get("creel.http.forward-auth"),
    forwardAuthHeaders: route.get("creel.http.forward-auth-headers") ?? [],
    errorPage: route.get("creel.http.error-page"),
    errorStatuses: route.get("creel.http.error-statuses") ?? [{ from: 502, to: 504 }],
  };
}

function headersOf({ prefix, names, all }: RouteLabels, key: "request-header" | "response-header"): Field[] {
  const start = `${prefix}${key}.`;
  const fields = new Map<string, Field>();
  for (const label of names.filter((each) => each.startsWith(start))) {
    const name = fieldName(label.slice(start.length));
    const value = readLabel(all, `creel.http.${key}.NAME`, label) ?? "";
    if (name === undefined) throw invalidLabel(label, "a route may not change this header");
    if (name === "host" && !/^[\w.-]+(:\d{1,5})?$/.test(value))
      throw invalidLabel(label, "its value must be a host");
    if (fields.has(name)) throw invalidLabel(label, "another label sets the same header");
    if (fields.set(name, { name, value }).size > MAX_HEADERS)
      throw invalidLabel(label, `a route can change at most ${MAX_HEADERS} headers`);
  }
  return [...fields.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
}

function invalidLabel(label: string, why: string): CreelError {
  return invalid(`label ${label.slice(0, 100)}: ${why}`);
}

/** One public URL per host, shortest first. Redirects and wildcards are omitted. */
export function addressesOf(all: LabelledRoute[]): string[] {
  const routes = all
    .filter(({ host, redirect }) => !host.includes("*") && redirect === "")
    .sort((a, b) => a.host.length - b.host.length || a.id.length - b.id.length || (a.id < b.id ? -1 : 1));
  return [...Map.groupBy(routes, ({ host }) => host)].flatMap(([host, [first]]) =>
    first ? `${first.https === "off" ? "http" : "https"}://${host}${first.path.replace(/^\/$/, "")}` : [],
  );
}

/** The labels of an unnamed route with these options. Empty ones are left out. */
export function routeLabels(options: Record<string, string>): Record<string, string> {
  const given = Object.entries(options).filter(([, value]) => value !== "");
  return Object.fromEntries(given.map(([name, value]) => [ROUTE_LABEL + name, value]));
}
