// Traefik applies middlewares in list order, but Creel applies a route's rules in a fixed order
// (docs/networking/middleware.md).
import type { MiddlewareContext, RouteLabels } from "./middlewares.ts";
import { Untranslatable } from "./rule.ts";
import { listOf } from "./settings.ts";

const REQUEST_HEADER = "request-header.";

/**
 * Merges the next middleware's labels into `labels`. Throws if they conflict, or if Creel's order would admit different
 * requests.
 */
export function append(labels: RouteLabels, more: RouteLabels, { addNote }: MiddlewareContext): void {
  const earlier = { ...labels };
  for (const [key, value] of Object.entries(more)) {
    const before = labels[key];
    if (before === undefined || key.startsWith(REQUEST_HEADER)) labels[key] = value;
    else if (key === "redirects") labels[key] = `${before}\n${value}`;
    // Responses pass through the middlewares in reverse, so the first one's response headers win.
    else if (before !== value && !/^(response-header\.|hsts$)/.test(key))
      throw new Untranslatable(`a route has only one ${key}`);
  }
  for (const [first, value] of Object.entries(earlier))
    for (const second of Object.keys(more)) {
      if (dependsOn(second, first, value))
        throw new Untranslatable(`${first} before ${second}: Creel applies them in the opposite order`);
      if (first.endsWith("-auth") && second === "redirects")
        addNote("redirects run before authentication, so their targets are public");
      if (/-auth$|^(allow|rate)$/.test(first) && second === "error-page")
        addNote("the error page is also shown for rejected requests whose status code matches");
    }
}

/** Whether `second` depends on a change by `first`, although Creel would apply `second` earlier. */
function dependsOn(second: string, first: string, value: string): boolean {
  if (first === "strip-path") return second === "forward-auth" || second === "redirects";
  if (first === "forward-auth-headers") {
    const header = second === "basic-auth" ? "authorization" : requestHeaderOf(second);
    return header !== undefined && listOf(value.toLowerCase()).includes(header);
  }
  const header = requestHeaderOf(first);
  if (second === "basic-auth") return header === "authorization";
  if (second === "redirects") return header === "host";
  // Creel already forwards the real scheme.
  return (
    second === "forward-auth" &&
    header !== undefined &&
    !(header === "x-forwarded-proto" && value === "https")
  );
}

function requestHeaderOf(key: string): string | undefined {
  return key.startsWith(REQUEST_HEADER) ? key.slice(REQUEST_HEADER.length).toLowerCase() : undefined;
}
