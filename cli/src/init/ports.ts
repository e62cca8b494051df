// Suggests the ports that production publishes. Those of a development file, such as a database's, must not become public.
import { basename } from "node:path";
import { portEntries } from "../environments/ports.ts";
import type { ProjectFiles } from "./project.ts";

const TLS_PORT = 443;

/** The ports of files that are named for production and, without a route, the site's. A new route replaces its ports. */
export function suggestedPorts(
  project: ProjectFiles,
  { service, port }: { service: string | undefined; port: number | undefined },
): string[] {
  const { model } = project.stack;
  const meant = project.production
    .filter((path) => /(^|[._-])prod(uction)?[._-]/.test(basename(path)))
    .flatMap((path) => portEntries(project.load([path], { namesOnly: true }).model));
  const site = service ?? project.likelySite() ?? "";
  const sitePort = service ? port : project.likelyPort(model.services[site] ?? {});
  const hasRoute = project.sites().some((each) => each.service === site);
  return portEntries(model, ({ target }, key) => {
    const isSite = key === site && !hasRoute && (target === sitePort || target === TLS_PORT);
    return isSite ? service === undefined : meant.includes(`${key}:${target}`);
  });
}
