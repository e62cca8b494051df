import ipaddr from "ipaddr.js";
import { type CreelError, invalid } from "./errors/error.ts";
import { nearest } from "./text/nearest.ts";
import { sizeInBytes } from "./text/size.ts";

/** The start of all labels that describe routes. */
export const ROUTE_LABEL = "creel.http.";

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
}

/** A host and path that a service claims. */
export interface LabelledRoute extends RouteOptions {
  /** `HOST/PATH` */
  id: string;
  /** Lower case ASCII; may begin with `*.`. */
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
const KEYS = [
  ...["hosts", "paths", "port", "strip-path", "redirect", "https", "protocol", "sticky"],
  ...["basic-auth", "certificate", "allow", "max-body", "rate", "log"],
];

/** The labels of a service and of its containers that describe routes; the service's win. */
export function routeLabels(spec: LabelledSpec | undefined): Record<string, string> {
  const all = [...Object.entries(spec?.task?.container?.labels ?? {}), ...Object.entries(spec?.labels ?? {})];
  return Object.fromEntries(all.filter(([key]) => key.startsWith(ROUTE_LABEL)));
}

/** The routes that a service's labels describe. Throws `invalid_parameter`, naming the label that is wrong. */
export function routesOf(spec: LabelledSpec | undefined): LabelledRoute[] {
  const groups = new Map<string, Map<string, string>>();
  for (const [label, value] of Object.entries(routeLabels(spec))) {
    const prefix = label.slice(0, label.lastIndexOf(".") + 1);
    const key = label.slice(prefix.length);
    if (!KEYS.includes(key)) {
      const meant = nearest(key, KEYS);
      throw wrong(label, meant ? `did you mean ${prefix}${meant}?` : `routes have only ${KEYS.join(", ")}`);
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

/** Like {@link routesOf}, but none for wrong labels, which releases without routes have accepted. */
export function validRoutesOf(spec: LabelledSpec | undefined): LabelledRoute[] {
  try {
    return routesOf(spec);
  } catch {
    return [];
  }
}

/** The names of the secrets that a route reads. */
export function secretsOfRoute({ basicAuth, certificate }: RouteOptions): string[] {
  return basicAuth === "" ? certificate : [basicAuth, ...certificate];
}

/** The secrets that a name in a label may mean, the first that exists: that of the service's stack, then the one of this name. */
export function secretCandidates(spec: LabelledSpec | undefined, name: string): string[] {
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
  function list(
    key: string,
    expected: string,
    parse: (text: string) => string | undefined,
  ): string[] | undefined {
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
  const hosts = list("hosts", "a host name such as shop.example or *.shop.example", hostName);
  if (!hosts) throw wrong(prefix + [...values.keys()][0], `the route needs ${prefix}hosts`);
  return {
    hosts,
    paths: list("paths", "a path such as /api, of letters, digits and -._~@", pathPrefix) ?? ["/"],
    port: read("port", "a port from 1 to 65535", portNumber) ?? 0,
    stripPath: choice("strip-path", "true", "false") === "true",
    redirect: read("redirect", "a URL such as https://shop.example, without a query", redirectTarget) ?? "",
    https: choice("https", "redirect", "optional", "off") ?? "redirect",
    h2c: choice("protocol", "http", "h2c") === "h2c",
    sticky: choice("sticky", "true", "false") === "true",
    basicAuth: read("basic-auth", "the name of a secret", secretName) ?? "",
    certificate: list("certificate", "the name of a secret", secretName) ?? [],
    allow: list("allow", "an address or a subnet such as 10.0.0.0/8", subnet) ?? [],
    maxBody: read("max-body", "a size such as 10m", bodySize) ?? 0,
    rate: read("rate", "a rate such as 100/s, 600/m or 1000/h", rate),
    log: choice("log", "true", "false") !== "false",
  };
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
