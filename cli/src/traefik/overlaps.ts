// Marks routes as untranslatable if they would receive requests that Traefik sends to another router, bypassing its access
// controls.
import { ANY_HOST } from "@creel/shared/policy";
import { type RouteLabels, redirectsUrl } from "./middlewares.ts";
import { type Match, matchesHost } from "./rule.ts";

/** The match and priority by which Traefik chooses between routers. */
export interface Rank extends Match {
  /** The explicit priority, or else the rule's length. */
  priority: number;
}

/** A router's translation, possibly incomplete, before the route is named. */
export interface Draft {
  router: string;
  /** Lowercase, in Creel's syntax. For an untranslatable rule, all hosts that it may match. */
  hosts: string[];
  labels: RouteLabels;
  /** The untranslatable parts. If there are any, the labels are unsafe to use, since authentication may be among them. */
  missing: string[];
  /** The router is reached only by HTTP. */
  isPlain: boolean;
  /** Only if its rule can be translated. */
  rank?: Rank;
}

type Ranked = Draft & { rank: Rank };

const GUARDS = ["basic-auth", "forward-auth", "allow", "rate", "max-body"];
/** Sample subdomains that are substituted for wildcards. */
const SAMPLE_SUBDOMAINS = ["a", "0", "a-0", "a.b"];

const servesHttp = ({ isPlain, labels }: Draft): boolean => isPlain || labels.https === "optional";
const pathsOf = ({ rank }: Ranked): string[] => (rank.paths.length > 0 ? rank.paths : ["/"]);
const withoutTrailingSlash = (path: string): string => path.replace(/\/$/, "");

/**
 * Routes sample requests around each host and path boundary by both Traefik's and Creel's rules, and holds back any route that
 * would take a request from a stricter router.
 */
export function holdBackOutranked(drafts: Draft[]): void {
  const all = drafts.filter((draft): draft is Ranked => draft.rank !== undefined);
  const names = all.flatMap(({ hosts }) =>
    hosts.flatMap((it) => SAMPLE_SUBDOMAINS.map((name) => it.replace("*", name))),
  );
  const held = new Set<Draft>();
  for (const host of new Set(names)) {
    const routers = all.filter(({ rank }) => matchesHost(rank, host));
    const levels = [host, host.replace(/^[^.]+/, "*"), ANY_HOST].map((it) =>
      all.filter(({ hosts }) => hosts.includes(it)),
    );
    const prefixes = [...routers, ...levels.flat()].flatMap(pathsOf).map(withoutTrailingSlash);
    for (const path of new Set(
      prefixes.flatMap((it) => [it || "/", `${it}/`, it ? `${it}2` : "/2", `${it}/2`]),
    )) {
      const matching = routers.filter((router) => pathsOf(router).some((it) => path.startsWith(it)));
      for (const route of winnersInCreel(levels, path).filter((it) => !held.has(it))) {
        const rivals = [
          matching.filter((it) => !it.isPlain),
          servesHttp(route) ? matching.filter(servesHttp) : [],
        ];
        const other = rivals
          .flatMap((each) => winnersInTraefik(each, route))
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

/** The routes that Creel would choose: the most specific host wins, then the longest path of whole segments. */
function winnersInCreel(levels: Ranked[][], path: string): Ranked[] {
  const matchLength = (route: Ranked): number =>
    pathsOf(route)
      .map(withoutTrailingSlash)
      .reduce((most, it) => (`${path}/`.startsWith(`${it}/`) ? Math.max(most, it.length) : most), -1);
  const routes =
    levels.map((level) => level.filter((it) => matchLength(it) >= 0)).find((it) => it.length > 0) ?? [];
  return routes.filter((route) => routes.every((other) => matchLength(other) <= matchLength(route)));
}

/** The routers that Traefik may choose for a client of `route`: the highest priority wins, and ties are ambiguous. */
function winnersInTraefik(matching: Ranked[], route: Ranked): Ranked[] {
  const forAll = matching.filter((it) => it === route || it.rank.clients.length === 0);
  return matching.filter(({ rank }) => forAll.every((other) => other.rank.priority <= rank.priority));
}

/** Whether the router blocks, redirects or strips something that the route would forward. */
function isStricter({ labels, rank }: Ranked, route: Ranked, address: string): boolean {
  const url = `https://${address}`;
  if (redirectsUrl(route.labels, url)) return false;
  // A ClientIP rule does not block: other clients fall through to the next router.
  const keys = GUARDS.filter((key) => key !== "allow" || rank.clients.length === 0);
  const isGuard = (key: string): boolean =>
    keys.includes(key) || (key.startsWith("request-header.") && labels[key] === "");
  return (
    redirectsUrl(labels, url) ||
    Object.keys(labels).some((key) => isGuard(key) && labels[key] !== route.labels[key])
  );
}

/**
 * Holds back routes that share a host with an untranslatable one. Without the `/admin` route, `/` would serve its requests
 * unauthenticated.
 */
export function holdBackNeighbours(drafts: Draft[]): void {
  const incomplete = drafts.filter(({ missing }) => missing.length > 0);
  // The list grows during iteration, which makes this transitive.
  for (const other of incomplete)
    for (const route of drafts) {
      if (route.missing.length > 0 || !shareHost(route, other) || (other.isPlain && !servesHttp(route)))
        continue;
      route.missing.push(`it could receive requests for router ${other.router}`);
      incomplete.push(route);
    }
}

/** Whether two drafts may match the same host. A Traefik wildcard can span several DNS labels. */
export function shareHost(one: Draft, other: Draft): boolean {
  const covers = (a: string, b: string): boolean => a === b || (a.startsWith("*") && b.endsWith(a.slice(1)));
  return one.hosts.some((a) => other.hosts.some((b) => covers(a, b) || covers(b, a)));
}
