import type { LabelledRoute } from "@creel/shared/policy";

/** Browsers give up at about so many. */
const MAX_REDIRECTS = 20;

/**
 * How the redirects of one service's routes come back to a route, if they do: `same` with the same URL, `longer` with a path that
 * grows each time. Another service's route ends the search, as it may be about to change too.
 */
export function loopOf(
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
    // with a site that has no HTTPS here, the URL is one of a proxy in front
    if (!next || !own.has(next) || (next.https === "off" && url.protocol === "https:")) return undefined;
    if (seen.has(url.href)) return "same";
    seen.add(url.href);
    [route, path] = [next, url.pathname];
  }
  return "longer";
}

const isBelow = (path: string, prefix: string): boolean =>
  prefix === "/" || `${path}/`.startsWith(`${prefix}/`);
