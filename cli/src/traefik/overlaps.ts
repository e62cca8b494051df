// Holds back routes that would get requests which Traefik gives to another router, and so let them past its guard.
import { ANY_HOST } from "@creel/shared/route-labels";

/** What decides which of two routers gets a request, and what it asks of visitors. */
export interface Rank {
  /** In Traefik: the router's own, or else the length of its rule. */
  priority: number;
  paths: string[];
  /** Its labels that keep visitors out, as `KEY=VALUE`. */
  guards: string[];
}

interface Route {
  router: string;
  hosts: string[];
  missing: string[];
  rank?: Rank;
}

const coversHost = (a: string, b: string): boolean => [b, b.replace(/^[^.]+/, "*"), ANY_HOST].includes(a);
const coversPath = (a: string, b: string): boolean => `${b}/`.startsWith(`${a.replace(/\/$/, "")}/`);

/** Traefik takes the router with the highest priority; Creel takes the exact host, and then the longest path. */
export function holdBackOutranked(routes: Route[]): void {
  for (const route of routes) {
    const other = routes.find((each) => evades(route, each));
    if (other)
      route.missing.push(`it would get requests that Traefik gives to the guarded router ${other.router}`);
  }
}

function evades({ hosts, rank: own }: Route, { hosts: others, rank: other }: Route): boolean {
  if (!own || !other || other.priority <= own.priority) return false;
  if (other.guards.every((guard) => own.guards.includes(guard))) return false;
  const anyPaths = (fit: (path: string, theirs: string) => boolean) =>
    own.paths.some((path) => other.paths.some((theirs) => fit(path, theirs)));
  return hosts.some((host) =>
    others.includes(host)
      ? anyPaths((path, theirs) => coversPath(theirs, path))
      : others.some((theirs) => coversHost(theirs, host)) &&
        anyPaths((path, theirs) => coversPath(theirs, path) || coversPath(path, theirs)),
  );
}

/** Without the route of `/admin`, that of `/` would get its requests, and let them past its authentication. */
export function holdBackNeighbours(routes: Route[]): void {
  const lacking = routes.filter(({ missing }) => missing.length > 0);
  for (const route of routes.filter((each) => !lacking.includes(each))) {
    const shares = (hosts: string[]) =>
      route.hosts.some((own) => hosts.some((it) => it === ANY_HOST || coversHost(own, it)));
    const other = lacking.find(({ hosts }) => shares(hosts));
    if (other) route.missing.push(`it could get the requests of router ${other.router}`);
  }
}
