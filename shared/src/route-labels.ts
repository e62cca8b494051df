import ipaddr from "ipaddr.js";
import { type CreelError, invalid } from "./errors/error.ts";
import { ROUTE_KEYS, ROUTE_RULE_KEYS } from "./labels.ts";
import {
  type Field,
  fieldName,
  fieldValue,
  HSTS,
  type RouteRules,
  redirectRule,
  serviceUrl,
  statusRange,
  timeoutSeconds,
} from "./route-rules.ts";
import { nearest } from "./text/nearest.ts";
import { sizeInBytes } from "./text/size.ts";

/** The start of all labels that describe routes. */
export const ROUTE_LABEL = "creel.http.";

/** The host of the routes that get the requests which no other route has. */
export const ANY_HOST = "*";

/** How the requests of a route are treated. */
export interface RouteOptions {
  /** 0: the only one that the task's image exposes. */
  port: number;
  /** Whether tasks get the path without the route's. */
  stripPath: boolean;
  /** A URL to which the request's path and query are appended; empty: requests go to tasks. */
  redirect: string;
  /** `redirect`: HTTP leads to HTTPS; `optional`: both are served; `off`: HTTP alone. */
  https: "redirect" | "optional" | "off";
  /** Whether tasks are asked by HTTP/2 without TLS. */
  h2c: boolean;
  /** Whether tasks are asked by HTTPS. */
  tls: boolean;
  /** False: TLS clients of the host get HTTP/1.1 if they support it. Absent without the label. */
  http2?: boolean;
  sticky: boolean;
  /** The name of a secret with users and passwords; empty: none. */
  basicAuth: string;
  /** The names of secrets that together hold a certificate, its chain and its key. */
  certificate: string[];
  /** Subnets of the clients that are let in; empty: all. */
  allow: string[];
  /** Bytes; 0: no limit. */
  maxBody: number;
  /** For each client and node. */
  rate: { requests: number; seconds: number } | undefined;
  log: boolean;
  /** For a task's answer to begin; 0: the default. */
  timeoutSeconds: number;
  /** For a client to send or read more of a body; 0: the default. */
  clientTimeoutSeconds: number;
  /** Undefined if the route has none of their labels. */
  rules: RouteRules | undefined;
}

/** A host and path that a service claims. */
export interface LabelledRoute extends RouteOptions {
  /** `HOST/PATH` */
  id: string;
  /** Lower case ASCII; may begin with `*.`, or be {@link ANY_HOST}. */
  host: string;
  /** `/`, or a path without a slash at its end. */
  path: string;
}

type Labels = Readonly<Record<string, string>>;

/** The parts of a service's spec that have labels. */
export interface LabelledSpec {
  labels: Labels;
  task?: { container?: { labels: Labels } | undefined } | undefined;
}

const MAX_ROUTES = 1_000;
const MAX_LIST_LENGTH = 1_000;
const MAX_PATH_LENGTH = 256;
const MAX_FIELDS = 50;
const MAX_REDIRECTS = 20;
/** Their keys go on with the name of a field. */
const FIELD_KEYS = ["request-header.", "response-header."];
const RULE_KEYS = Object.keys(ROUTE_RULE_KEYS);
const KEYS = [...Object.keys(ROUTE_KEYS), ...RULE_KEYS];

/** The labels of a service and of its containers that describe routes; the service's win. */
export function routeLabels(spec: LabelledSpec | undefined): Record<string, string> {
  const all = [...Object.entries(spec?.task?.container?.labels ?? {}), ...Object.entries(spec?.labels ?? {})];
  return Object.fromEntries(all.filter(([key]) => key.startsWith(ROUTE_LABEL)));
}

/** The routes that a service's labels describe. Throws `invalid_parameter`, naming the label that is wrong. */
export function routesOf(spec: LabelledSpec | undefined): LabelledRoute[] {
  const groups = new Map<string, Map<string, string>>();
  const labels = routeLabels(spec);
  for (const [label, value] of Object.entries(labels)) {
    const prefix = prefixOf(label, labels);
    const key = label.slice(prefix.length);
    if (!KEYS.includes(key) && !isFieldKey(key)) {
      const meant = nearest(key, KEYS);
      throw wrong(
        label,
        meant ? `did you mean ${prefix}${meant}?` : `the valid route labels are ${KEYS.join(", ")}`,
      );
    }
    groups.set(prefix, (groups.get(prefix) ?? new Map<string, string>()).set(key, value.trim()));
  }
  const routes = new Map<string, LabelledRoute>();
  for (const [prefix, values] of groups) {
    const { hosts, paths, ...options } = readGroup(prefix, values);
    if (routes.size + hosts.length * paths.length > MAX_ROUTES)
      throw wrong(`${prefix}hosts`, `a service has at most ${MAX_ROUTES} routes`);
    for (const host of hosts) {
      for (const path of paths) {
        const id = host + path;
        if (routes.has(id)) throw wrong(`${prefix}hosts`, `the service claims ${id} twice`);
        routes.set(id, { id, host, path, ...options });
      }
    }
  }
  return [...routes.values()];
}

/** What all labels of the same routes begin with. */
function prefixOf(label: string, labels: Labels): string {
  const prefix = label.slice(0, label.lastIndexOf(".") + 1);
  const fieldKey = FIELD_KEYS.find((key) => prefix.endsWith(`.${key}`));
  // a route may have such a name
  return fieldKey && !(`${prefix}hosts` in labels) ? prefix.slice(0, -fieldKey.length) : prefix;
}

const isFieldKey = (key: string): boolean => FIELD_KEYS.some((start) => key.startsWith(start));

/** Like {@link routesOf}, but none for wrong labels, which releases without routes have accepted. */
export function validRoutesOf(spec: LabelledSpec | undefined): LabelledRoute[] {
  try {
    return routesOf(spec);
  } catch {
    // the leader refuses wrong labels of new specs, with the reason
    return [];
  }
}

/** The URLs at which visitors find these services, each host once. Redirects and wildcards are left out. The shortest comes first. */
export function addressesOf(specs: LabelledSpec[]): string[] {
  const routes = specs
    .flatMap(validRoutesOf)
    .filter(({ host, redirect }) => !host.includes("*") && redirect === "")
    .sort((a, b) => a.host.length - b.host.length || a.id.length - b.id.length || (a.id < b.id ? -1 : 1));
  return [...Map.groupBy(routes, ({ host }) => host)].flatMap(([host, [first]]) =>
    first ? `${first.https === "off" ? "http" : "https"}://${host}${first.path.replace(/^\/$/, "")}` : [],
  );
}

/** The names of the secrets that a route reads. */
export function secretsOfRoute({ basicAuth, certificate }: RouteOptions): string[] {
  return basicAuth === "" ? certificate : [basicAuth, ...certificate];
}

/** The secrets or services that a name in a label may mean, the first that exists: that of the service's stack, then the one of this name. */
export function nameCandidates(spec: LabelledSpec | undefined, name: string): string[] {
  const stack = spec?.labels["com.docker.stack.namespace"];
  return stack ? [`${stack}_${name}`, name] : [name];
}

function readGroup(
  prefix: string,
  values: Map<string, string>,
): RouteOptions & { hosts: string[]; paths: string[] } {
  function read<T>(key: string, expected: string, parse: (text: string) => T | undefined): T | undefined {
    const text = values.get(key);
    if (text === undefined) return undefined;
    return parse(text) ?? fail(key, text, expected);
  }
  function list<T>(key: string, expected: string, parse: (text: string) => T | undefined): T[] | undefined {
    const items = values
      .get(key)
      ?.split(/[\s,]+/)
      .filter(Boolean);
    if (items?.length === 0) fail(key, "", expected);
    if (items && items.length > MAX_LIST_LENGTH) throw wrong(prefix + key, "the list is too long");
    return items && [...new Set(items.map((item) => parse(item) ?? fail(key, item, expected)))];
  }
  function fail(key: string, text: string, expected: string): never {
    throw wrong(prefix + key, `${JSON.stringify(text.slice(0, 100))} is not ${expected}`);
  }
  const choice = <T extends string>(key: string, ...choices: T[]) =>
    read(key, `one of ${choices.join(", ")}`, (text) => choices.find((each) => each === text.toLowerCase()));
  function readRules(): RouteRules {
    for (const [key, needed] of [
      ["forward-auth-headers", "forward-auth"],
      ["error-statuses", "error-page"],
    ] as const)
      if (values.has(key) && !values.has(needed)) throw wrong(prefix + key, `it needs ${prefix}${needed}`);
    const service = "the URL of a service of the cluster, such as http://SERVICE:8080/path";
    const copied = (text: string) => (text.toLowerCase() === "host" ? undefined : fieldName(text));
    return {
      requestHeaders: readFields(prefix, "request-header.", values),
      responseHeaders: readFields(prefix, "response-header.", values),
      hsts: HSTS[choice("hsts", ...Object.keys(HSTS)) ?? ""] ?? "",
      redirects: readRedirects(`${prefix}redirects`, values.get("redirects")),
      compress: choice("compress", "true", "false") === "true",
      forwardAuth: read("forward-auth", service, serviceUrl),
      forwardAuthHeaders: list("forward-auth-headers", "a header that a route may set", copied) ?? [],
      errorPage: read("error-page", service, serviceUrl),
      errorStatuses: list("error-statuses", "an error status or a range such as 500-599", statusRange) ?? [
        { from: 502, to: 504 },
      ],
    };
  }
  const protocol = choice("protocol", "http", "h2c", "https");
  const duration = "a duration such as 90s or 10m, or none";
  const hosts = list("hosts", "a host name such as shop.example, *.shop.example or *", routeHost);
  if (!hosts) throw wrong(prefix + [...values.keys()][0], `the route needs ${prefix}hosts`);
  return {
    hosts,
    paths: list("paths", "a path such as /api, of letters, digits and -._~@", pathPrefix) ?? ["/"],
    port: read("port", "a port from 1 to 65535", portNumber) ?? 0,
    stripPath: choice("strip-path", "true", "false") === "true",
    redirect: read("redirect", "a URL such as https://shop.example, without a query", redirectTarget) ?? "",
    https: choice("https", "redirect", "optional", "off") ?? "redirect",
    h2c: protocol === "h2c",
    tls: protocol === "https",
    ...(values.has("http2") && { http2: choice("http2", "true", "false") === "true" }),
    sticky: choice("sticky", "true", "false") === "true",
    basicAuth: read("basic-auth", "the name of a secret", secretName) ?? "",
    certificate: list("certificate", "the name of a secret", secretName) ?? [],
    allow: list("allow", "an address or a subnet such as 10.0.0.0/8", subnet) ?? [],
    maxBody: read("max-body", "a size such as 10m", bodySize) ?? 0,
    rate: read("rate", "a rate such as 100/s, 600/m or 1000/h", rate),
    log: choice("log", "true", "false") !== "false",
    timeoutSeconds: read("timeout", duration, timeoutSeconds) ?? 0,
    clientTimeoutSeconds: read("client-timeout", duration, timeoutSeconds) ?? 0,
    rules: [...values.keys()].some((key) => RULE_KEYS.includes(key) || isFieldKey(key))
      ? readRules()
      : undefined,
  };
}

function readFields(prefix: string, start: string, values: Map<string, string>): Field[] {
  const fields = new Map<string, Field>();
  for (const [key, text] of values) {
    if (!key.startsWith(start)) continue;
    const [name, value] = [fieldName(key.slice(start.length)), fieldValue(text)];
    if (name === undefined) throw wrong(prefix + key, "a route may not change this header");
    if (value === undefined)
      throw wrong(prefix + key, "its value must be one line of ASCII, of at most 8,000 characters");
    if (name === "host" && !/^[\w.-]+(:\d{1,5})?$/.test(value))
      throw wrong(prefix + key, "its value must be a host");
    if (fields.has(name)) throw wrong(prefix + key, "another label sets the same header");
    if (fields.set(name, { name, value }).size > MAX_FIELDS)
      throw wrong(prefix + key, `a route can change at most ${MAX_FIELDS} headers`);
  }
  return [...fields.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
}

function readRedirects(label: string, text: string | undefined): RouteRules["redirects"] {
  const lines = text?.split("\n").filter((line, i) => i === 0 || line.trim() !== "") ?? [];
  if (lines.length > MAX_REDIRECTS) throw wrong(label, `a route has at most ${MAX_REDIRECTS} rules`);
  return lines.map((line, i) => {
    const rule = redirectRule(line);
    if (typeof rule === "string") throw wrong(label, lines.length > 1 ? `rule ${i + 1}: ${rule}` : rule);
    return rule;
  });
}

function wrong(label: string, why: string): CreelError {
  return invalid(`label ${label.slice(0, 100)}: ${why}`);
}

/** The name as clients send it: in lower case, international names in Punycode. Undefined if it is no host name. */
export function hostName(text: string): string | undefined {
  const wildcard = text.startsWith("*.") ? "*." : "";
  const name = text.slice(wildcard.length).replace(/\.$/, "");
  if (name.length > 253 || /[\s/:@?#%\\]/.test(name)) return undefined;
  const ascii = URL.parse(`http://${name}`)?.hostname ?? "";
  const isLabel = (part: string) => /^(?!-)[a-z0-9_-]{1,63}(?<!-)$/.test(part);
  const isValid = ascii.length <= 253 && ascii.split(".").every(isLabel) && !ipaddr.IPv4.isValid(ascii);
  return isValid ? wildcard + ascii : undefined;
}

/** Like {@link hostName}, with {@link ANY_HOST}. */
export function routeHost(text: string): string | undefined {
  return text === ANY_HOST ? text : hostName(text);
}

function pathPrefix(text: string): string | undefined {
  if (text === "/") return text;
  const path = text.replace(/\/$/, "");
  const [first, ...segments] = path.split("/");
  const isSegment = (part: string) => /^[\w.~@-]+$/.test(part) && part !== "." && part !== "..";
  return first === "" && path.length <= MAX_PATH_LENGTH && segments.every(isSegment) ? path : undefined;
}

function portNumber(text: string): number | undefined {
  return /^[1-9]\d{0,4}$/.test(text) && Number(text) <= 65_535 ? Number(text) : undefined;
}

function redirectTarget(text: string): string | undefined {
  const url = text.length <= 2_000 && !/[\s?#]/.test(text) ? URL.parse(text) : null;
  if (!url || !["http:", "https:"].includes(url.protocol) || url.username || url.password) return undefined;
  return url.origin + url.pathname.replace(/\/$/, "");
}

function secretName(text: string): string | undefined {
  return /^[\w.-]{1,255}$/.test(text) ? text : undefined;
}

/** An address or subnet as `ADDRESS/LENGTH`; undefined if it is neither. */
export function subnet(text: string): string | undefined {
  const [address = "", length, ...rest] = text.slice(0, 100).split("/");
  const isV4 = ipaddr.IPv4.isValidFourPartDecimal(address);
  if (rest.length > 0 || !(isV4 || (!address.includes("%") && ipaddr.IPv6.isValid(address))))
    return undefined;
  const bits = isV4 ? 32 : 128;
  if (length !== undefined && !(/^\d{1,3}$/.test(length) && Number(length) <= bits)) return undefined;
  return `${ipaddr.parse(address).toString()}/${Number(length ?? bits)}`;
}

function bodySize(text: string): number | undefined {
  const bytes = text.length <= 30 ? sizeInBytes(text) : undefined;
  return bytes !== undefined && bytes > 0 && Number.isSafeInteger(bytes) ? bytes : undefined;
}

function rate(text: string): RouteOptions["rate"] {
  const [, requests, unit] = /^([1-9]\d{0,8})\/([smh])$/.exec(text) ?? [];
  const seconds = { s: 1, m: 60, h: 3_600 }[unit ?? ""];
  return seconds === undefined ? undefined : { requests: Number(requests), seconds };
}
