// Creel's labels for the Traefik routers of a stack's services.
import { isDeepStrictEqual } from "node:util";
import { ANY_HOST, ROUTE_LABEL, routesOf } from "@creel/shared/route-labels";
import type { Service } from "../compose/model.ts";
import { labelsOf, middlewareLabels, type RouteLabels } from "./middlewares.ts";
import { holdBackNeighbours, holdBackOutranked, type Rank } from "./overlaps.ts";
import { type Match, matchesOf, Untranslatable } from "./rule.ts";
import { fromVersion1, listOf, Settings } from "./settings.ts";

/** One route, or one router of which none could be made. */
export interface ConvertedRoute {
  router: string;
  /** In lower case; of a rule that cannot be read, all that it names. */
  hosts: string[];
  /** With their whole keys. */
  labels: Record<string, string>;
  /** What could not be translated. Then the labels must not be used as they are: what is missing may be the authentication. */
  missing: string[];
  /** Only if its rule can be read. */
  rank?: Rank;
}

export interface ConvertedService {
  key: string;
  routes: ConvertedRoute[];
  /** What the user has to do, and what is dropped without harm. */
  notes: string[];
}

/** A route before it has a name. */
interface Draft extends ConvertedRoute {
  /** The router is reached only by HTTP. */
  isPlain: boolean;
}

type Services = Record<string, Service>;

const PLAIN_ENTRY_POINT = /^(web|http|insecure|web-?insecure)$/i;
const SECURE_ENTRY_POINT = /^(web-?secured?|https|secure)$/i;
const ROUTER_KEYS =
  /^(rule|rulesyntax|entrypoints|middlewares|service|priority|tls|tls\.(certresolver|domains.*)|observability\..*)$/i;
const SERVICE_KEYS = /^loadbalancer\.(server\.(port|scheme)|sticky.*|passhostheader|healthcheck\..*|swarm)$/i;
/** Of several middlewares, one may repeat these, and a later one may change them. */
const REPLACEABLE = /^(request-header\.|response-header\.|hsts$|compress$|https$)/;
const MAX_MIDDLEWARES = 100;

export const isTraefik = (image: string | undefined): boolean => /(^|\/)traefik(:|@|$)/.test(image ?? "");

/** A service's labels for Traefik, without `traefik.`, in the form of its versions 2 and 3. */
export function traefikLabels({ labels, deploy }: Service): Settings {
  const all = new Settings(Object.entries({ ...labels, ...deploy?.labels })).at("traefik");
  if (/^(false|0)$/i.test(all.get("enable") ?? "")) return new Settings();
  return all.names().some((name) => ["http", "tcp", "udp"].includes(name)) ? all : fromVersion1(all);
}

/** The middlewares that the labels of these services define. */
export function middlewaresOf(services: Service[]): [string, string][] {
  return services.flatMap((service) => traefikLabels(service).at("http.middlewares").entries());
}

/** `elsewhere`: middlewares that the services do not define themselves. */
export function convertServices(services: Services, elsewhere: [string, string][]): ConvertedService[] {
  const shared = [...elsewhere, ...middlewaresOf(Object.values(services))];
  const converted = Object.entries(services).flatMap(([key, service]): ConvertedService[] => {
    const labels = traefikLabels(service);
    if (labels.names().length === 0) return [];
    if (isTraefik(service.image)) return [{ key, routes: [], notes: [traefikNote(service)] }];
    const notes = new Set<string>();
    const middlewares = new Settings([...shared, ...middlewaresOf([service])]);
    const converter = new Converter(services, labels, middlewares, notes);
    const routers = labels.at("http.routers").names();
    const drafts = withoutPlainTwins(routers.flatMap((router) => converter.routesOf(router)));
    const routes = [...named(drafts), ...others(labels)];
    return routes.length === 0 ? [] : [{ key, routes, notes: [...notes] }];
  });
  const all = converted.flatMap(({ routes }) => routes);
  holdBackOutranked(all);
  holdBackNeighbours(all);
  return converted;
}

function traefikNote(service: Service): string {
  const routers = traefikLabels(service).at("http.routers").names();
  const own = routers.length > 0 ? `; its own routers (${routers.join(", ")}) are not translated` : "";
  return `this is Traefik: remove it once the other services have their labels${own}`;
}

/** What is no HTTP router, or lacks one. */
function others(labels: Settings): ConvertedRoute[] {
  const lacking = (router: string, missing: string): ConvertedRoute => ({
    router,
    hosts: [],
    labels: {},
    missing: [missing],
  });
  const hasDefaultRule =
    labels.at("http.routers").names().length === 0 && labels.at("http.services").names().length > 0;
  return [
    ...(hasDefaultRule ? [lacking("default", "it has no rule, so Traefik's settings choose its host")] : []),
    ...["tcp", "udp"].flatMap((protocol) =>
      labels
        .at(`${protocol}.routers`)
        .names()
        .map((router) => lacking(router, `routes are for HTTP: publish the ${protocol.toUpperCase()} port`)),
    ),
  ];
}

/** One route serves both schemes. Unless both routers do the same, HTTP only leads to HTTPS, which opens nothing. */
function withoutPlainTwins(drafts: Draft[]): Draft[] {
  const isTwin = (plain: Draft, secure: Draft) =>
    plain.isPlain &&
    !secure.isPlain &&
    plain.labels.hosts !== undefined &&
    plain.labels.hosts === secure.labels.hosts &&
    plain.labels.paths === secure.labels.paths;
  return drafts
    .filter((plain) => !drafts.some((secure) => isTwin(plain, secure)))
    .map((draft) => {
      const { https, ...labels } = draft.labels;
      const plain = draft.isPlain ? draft : drafts.find((each) => isTwin(each, draft));
      const servesHttp = plain?.missing.length === 0 && isDeepStrictEqual(plain.labels, labels);
      return { ...draft, labels: { ...labels, ...(servesHttp && !https && { https: "optional" }) } };
    });
}

/** Gives further routes a name, and checks the labels as the managers will. */
function named(drafts: Draft[]): ConvertedRoute[] {
  const accepted: Record<string, string> = {};
  return drafts.map(({ router, hosts, labels: plain, missing, rank }, i) => {
    const nth = drafts.slice(0, i + 1).filter((each) => each.router === router).length;
    const name = i === 0 ? "" : `${router.replace(/[^\w-]/g, "-")}${nth > 1 ? `-${nth}` : ""}.`;
    const labels = Object.fromEntries(
      Object.entries(plain).map(([key, it]) => [ROUTE_LABEL + name + key, it]),
    );
    try {
      routesOf({ labels: { ...accepted, ...labels } });
    } catch (error) {
      return { router, hosts, rank, labels, missing: [...missing, (error as Error).message] };
    }
    if (missing.length === 0) Object.assign(accepted, labels);
    return { router, hosts, rank, labels, missing };
  });
}

/** Translates the routers of one service. */
class Converter {
  readonly #services: Services;
  readonly #labels: Settings;
  readonly #middlewares: Settings;
  readonly #notes: Set<string>;

  constructor(services: Services, labels: Settings, middlewares: Settings, notes: Set<string>) {
    this.#services = services;
    this.#labels = labels;
    this.#middlewares = middlewares;
    this.#notes = notes;
  }

  routesOf(router: string): Draft[] {
    const settings = this.#labels.at(`http.routers.${router}`);
    const missing: string[] = [];
    const rule = settings.get("rule");
    if (rule === undefined) missing.push("it has no rule, so Traefik's settings choose its host");
    const matches = attempt(missing, "", () => (rule === undefined ? [] : matchesOf(rule))) ?? [];
    const entryPoints = settings.list("entrypoints");
    for (const name of entryPoints)
      if (!PLAIN_ENTRY_POINT.test(name) && !SECURE_ENTRY_POINT.test(name))
        missing.push(`the entry point ${name}, which may be private: routes are on the ports 80 and 443`);
    for (const [key] of settings.entries()) if (!ROUTER_KEYS.test(key)) missing.push(`its setting ${key}`);
    if (settings.get("priority") !== undefined)
      this.#notes.add(`the priority of ${router} is dropped: an exact host and the longest path win`);
    const hasTls = settings.isTrue("tls") || settings.at("tls").names().length > 0;
    const isPlain =
      !hasTls && entryPoints.length > 0 && entryPoints.every((it) => PLAIN_ENTRY_POINT.test(it));
    if (matches.length === 0) return [{ router, hosts: hostsIn(rule), labels: {}, missing, isPlain }];
    const backend = attempt(missing, "", () => this.#backendOf(settings.get("service")));
    return matches.map((match) => {
      const labels = { ...matchLabels(match), ...backend };
      const draft = {
        router,
        hosts: listOf(labels.hosts?.toLowerCase() ?? ""),
        labels,
        missing: [...missing],
        isPlain,
      };
      this.#apply(settings.list("middlewares"), draft, match.paths);
      // other clients than those of the rule go on to the next router
      const keys = ["basic-auth", "forward-auth", ...(match.clients.length === 0 ? ["allow"] : [])];
      const rank: Rank = {
        priority: Number(settings.get("priority")) || (rule ?? "").length,
        paths: match.paths.length > 0 ? match.paths : ["/"],
        guards: keys.filter((key) => key in labels).map((key) => `${key}=${labels[key]}`),
      };
      return { ...draft, rank };
    });
  }

  #backendOf(name: string | undefined): RouteLabels {
    if (name === "noop@internal") return {};
    const own = this.#labels.at("http.services");
    const chosen = name?.replace(/@(docker|swarm)$/, "") ?? own.names()[0] ?? "";
    const service = own.at(chosen);
    if (name === undefined && own.names().length > 1)
      throw new Untranslatable("it does not say which of its services it uses");
    if (name !== undefined && own.names().length > 0 && service.names().length === 0)
      throw new Untranslatable(`it leads to ${name}, which is not this service`);
    if (name?.includes("@") && own.names().length === 0)
      throw new Untranslatable(`it leads to ${name}, which is not this service`);
    const unknown = service.entries().find(([key]) => !SERVICE_KEYS.test(key));
    if (unknown) throw new Untranslatable(`the setting ${unknown[0]} of its service`);
    const balancer = service.at("loadbalancer");
    if (balancer.get("passhostheader") === "false") throw new Untranslatable("passHostHeader=false");
    if (balancer.names().includes("healthcheck"))
      this.#notes.add("Traefik's health check is dropped: give the service a healthcheck");
    return labelsOf({
      port: balancer.get("server.port"),
      protocol: balancer.get("server.scheme")?.replace(/^http$/, ""),
      sticky: balancer.entries().some(([key, it]) => /^sticky/i.test(key) && it !== "false") && "true",
    });
  }

  #apply(names: string[], { labels, missing }: Draft, paths: string[]): void {
    const queue = [...names];
    for (let count = 0, used = queue.shift(); used !== undefined; count++, used = queue.shift()) {
      if (count === MAX_MIDDLEWARES) return void missing.push("a chain of middlewares that does not end");
      const name = used.replace(/@.*/, "");
      const middleware = this.#middlewares.at(name);
      if (middleware.names().length === 0)
        missing.push(`the middleware ${used} is defined elsewhere: name its file with --middlewares`);
      queue.unshift(...middleware.list("chain.middlewares"));
      const use = {
        name,
        paths,
        urlOf: (it: string) => this.#urlOf(it),
        ask: (it: string) => this.#notes.add(it),
      };
      for (const type of middleware.names().filter((each) => each !== "chain"))
        attempt(missing, `the middleware ${used}: `, () =>
          add(labels, middlewareLabels(type, middleware.at(type), use)),
        );
    }
  }

  #urlOf(name: string): string {
    for (const [key, service] of Object.entries(this.#services)) {
      const server = traefikLabels(service).at(
        `http.services.${name.replace(/@.*/, "")}.loadbalancer.server`,
      );
      if (server.get("port")) return `${server.get("scheme") ?? "http"}://${key}:${server.get("port")}`;
    }
    throw new Untranslatable(`its service ${name} is not in these files`);
  }
}

function hostsIn(rule: string | undefined): string[] {
  if (rule === undefined) return [];
  const named = [...rule.toLowerCase().matchAll(/\bhost\(([^)]*)\)/g)].flatMap(
    ([, all]) => all?.match(/[^\s,`"]+/g) ?? [],
  );
  return named.length > 0 ? named : [ANY_HOST];
}

function matchLabels({ hosts, paths, clients }: Match): RouteLabels {
  return labelsOf({
    hosts: hosts.length > 0 ? hosts.join(",") : ANY_HOST,
    paths: paths.join() !== "/" && paths.join(","),
    allow: clients.join(","),
  });
}

function add(labels: RouteLabels, more: RouteLabels): void {
  for (const [key, value] of Object.entries(more)) {
    const before = labels[key];
    if (before !== undefined && key === "redirects") labels[key] = `${before}\n${value}`;
    else if (before === undefined || before === value || REPLACEABLE.test(key)) labels[key] = value;
    else throw new Untranslatable(`a route has only one ${key}`);
  }
}

/** Adds to `missing` why the work could not be done. */
function attempt<T>(missing: string[], what: string, work: () => T): T | undefined {
  try {
    return work();
  } catch (error) {
    if (!(error instanceof Untranslatable)) throw error;
    missing.push(what + error.message);
    return undefined;
  }
}
