import type { HttpRoute } from "@creel/shared/api/http-routes";
import { ANY_HOST } from "@creel/shared/policy";

/**
 * The routes that serve a host: its own, and for the paths that these do not cover, those of its wildcard and
 * of `*`.
 */
export function routesServing(routes: HttpRoute[], host: string): HttpRoute[] {
  const hosts = host.startsWith("*") ? [host] : [host, host.replace(/^[^.]+/, "*"), ANY_HOST];
  const found: HttpRoute[] = [];
  for (const each of hosts) {
    const isLeft = (path: string): boolean =>
      !found.some(({ Path }) => Path === "/" || `${path}/`.startsWith(`${Path}/`));
    for (const route of routes.filter(({ Host, Path }) => Host === each && isLeft(Path))) found.push(route);
  }
  return found;
}
