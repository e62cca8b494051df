import type { LabelledRoute } from "@creel/shared/policy";

/** Roughly the limit of browsers. */
const MAX_REDIRECTS = 20;

/**
 * Detects a redirect loop among one service's routes: `same` if a URL repeats, `longer` if the path grows with each redirect.
 * The search stops at another service's route, which may be about to change too.
 */
export function findRedirectLoop(
  start: LabelledRoute,
  own: ReadonlySet<LabelledRoute>,
  byHost: ReadonlyMap<string, LabelledRoute[]>,
): "same" | "longer" | undefined {
  const seen = new Set<string>();
  let [route, path] = [start, start.path];
  for (let i = 0; i < MAX_REDIRECTS; i++) {
    const rest = route.stripPath && route.path !== "/" ? path.slice(route.path.length) : path;
    const url = route.redirect === "" ? null : URL.parse(route.redirect + (rest || "/"));
    if (url?.port !== "") return undefined;
    const [next] = (byHost.get(url.hostname) ?? [])
      .filter((each) => isBelow(url.pathname, each.path))
      .sort((a, b) => b.path.length - a.path.length);
    // an https URL for a route without HTTPS must point to an upstream proxy
    if (!next || !own.has(next) || (next.https === "off" && url.protocol === "https:")) return undefined;
    if (seen.has(url.href)) return "same";
    seen.add(url.href);
    [route, path] = [next, url.pathname];
  }
  return "longer";
}

const isBelow = (path: string, prefix: string): boolean =>
  prefix === "/" || `${path}/`.startsWith(`${prefix}/`);
