// Holds back routes that would get requests which Traefik gives to another router, and so let them past its guard.
import { ANY_HOST } from "@creel/shared/policy";
import { type RouteLabels, redirectsUrl } from "./middlewares.ts";
import { type Match, matchesHost } from "./rule.ts";

/** What decides which of two routers gets a request in Traefik. */
export interface Rank extends Match {
  /** The router's own, or else the length of its rule. */
  priority: number;
}

/** A route before it has a name, or a router of which none could be made. */
export interface Draft {
  router: string;
  /** As Creel writes them, in lower case; of a rule that cannot be translated, all that it may match. */
  hosts: string[];
  labels: RouteLabels;
  /** What could not be translated. Then the labels must not be used as they are: what is missing may be the authentication. */
  missing: string[];
  /** The router is reached only by HTTP. */
  isPlain: boolean;
  /** Only if its rule can be translated. */
  rank?: Rank;
}

type Ranked = Draft & { rank: Rank };

const GUARDS = ["basic-auth", "forward-auth", "allow", "rate", "max-body"];
/** For the first part of a wildcard's hosts. */
const SOME_NAMES = ["a", "0", "a-0", "a.b"];

const servesHttp = ({ isPlain, labels }: Draft): boolean => isPlain || labels.https === "optional";
const pathsOf = ({ rank }: Ranked): string[] => (rank.paths.length > 0 ? rank.paths : ["/"]);
const bare = (path: string): string => path.replace(/\/$/, "");

/** Tries a request on each side of each border between the routers, as Traefik and as Creel would route it. */
export function holdBackOutranked(drafts: Draft[]): void {
  const all = drafts.filter((draft): draft is Ranked => draft.rank !== undefined);
  const names = all.flatMap(({ hosts }) =>
    hosts.flatMap((it) => SOME_NAMES.map((name) => it.replace("*", name))),
  );
  const held = new Set<Draft>();
  for (const host of new Set(names)) {
    const routers = all.filter(({ rank }) => matchesHost(rank, host));
    const levels = [host, host.replace(/^[^.]+/, "*"), ANY_HOST].map((it) =>
      all.filter(({ hosts }) => hosts.includes(it)),
    );
    const prefixes = [...routers, ...levels.flat()].flatMap(pathsOf).map(bare);
    for (const path of new Set(
      prefixes.flatMap((it) => [it || "/", `${it}/`, it ? `${it}2` : "/2", `${it}/2`]),
    )) {
      const matching = routers.filter((router) => pathsOf(router).some((it) => path.startsWith(it)));
      for (const route of takersInCreel(levels, path).filter((it) => !held.has(it))) {
        const rivals = [
          matching.filter((it) => !it.isPlain),
          servesHttp(route) ? matching.filter(servesHttp) : [],
        ];
        const other = rivals
          .flatMap((each) => takersInTraefik(each, route))
          .find((it) => isStricter(it, route, host + path));
        if (!other) continue;
        held.add(route);
        route.missing.push(
          `it would receive requests such as ${host}${path}, which Traefik sends to the protected router ${other.router}`,
        );
      }
    }
  }
}

/** The exact host comes first, and then the longest path of whole segments. */
function takersInCreel(levels: Ranked[][], path: string): Ranked[] {
  const fit = (route: Ranked): number =>
    pathsOf(route)
      .map(bare)
      .reduce((most, it) => (`${path}/`.startsWith(`${it}/`) ? Math.max(most, it.length) : most), -1);
  const routes = levels.map((level) => level.filter((it) => fit(it) >= 0)).find((it) => it.length > 0) ?? [];
  return routes.filter((route) => routes.every((other) => fit(other) <= fit(route)));
}

/** Those that get the request for some client of `route`: the highest priority wins, and of two equal ones either may. */
function takersInTraefik(matching: Ranked[], route: Ranked): Ranked[] {
  const forAll = matching.filter((it) => it === route || it.rank.clients.length === 0);
  return matching.filter(({ rank }) => forAll.every((other) => other.rank.priority <= rank.priority));
}

/** Whether the router keeps something from its service that the route would pass on. */
function isStricter({ labels, rank }: Ranked, route: Ranked, address: string): boolean {
  const url = `https://${address}`;
  if (redirectsUrl(route.labels, url)) return false;
  // other clients than those of the rule go on to the next router
  const keys = GUARDS.filter((key) => key !== "allow" || rank.clients.length === 0);
  const isGuard = (key: string): boolean =>
    keys.includes(key) || (key.startsWith("request-header.") && labels[key] === "");
  return (
    redirectsUrl(labels, url) ||
    Object.keys(labels).some((key) => isGuard(key) && labels[key] !== route.labels[key])
  );
}

/** Without the route of `/admin`, that of `/` would get its requests, and let them past its authentication. */
export function holdBackNeighbours(drafts: Draft[]): void {
  const lacking = drafts.filter(({ missing }) => missing.length > 0);
  // the list grows meanwhile
  for (const other of lacking)
    for (const route of drafts) {
      if (route.missing.length > 0 || !shareHost(route, other) || (other.isPlain && !servesHttp(route)))
        continue;
      route.missing.push(`it could receive requests for router ${other.router}`);
      lacking.push(route);
    }
}

/** A wildcard of Traefik may stand for several parts of a name. */
export function shareHost(one: Draft, other: Draft): boolean {
  const covers = (a: string, b: string): boolean => a === b || (a.startsWith("*") && b.endsWith(a.slice(1)));
  return one.hosts.some((a) => other.hosts.some((b) => covers(a, b) || covers(b, a)));
}
