// The requests with which Creel probes a task before visitors reach it.

import type { Check } from "../gen/creel/cluster/v1/probation.ts";
import type { LabelledRoute } from "./routes.ts";
import type { Port } from "./spec.ts";

/** The maximum number of distinct probes per task. */
const MAX_CHECKS = 8;

type Route = Pick<LabelledRoute, "host" | "path" | "port" | "stripPath" | "redirect" | "h2c" | "tls"> & {
  https: string;
};

/** One check per route port and path, and per other published TCP port. Every port gets one check before any gets a second. */
export function checksOf(
  { checkPath }: { checkPath: string | undefined },
  routes: Route[],
  published: Port[] = [],
): Check[] {
  const pathFor = (path: string): string => checkPath ?? path;
  const routeChecks = routes
    .filter(({ redirect }) => redirect === "")
    .sort((a, b) => a.path.length - b.path.length)
    .map(({ host, path, port, stripPath, h2c, tls, https }) => ({
      name: host + path,
      port,
      host: host.replace("*", "check"),
      path: pathFor(stripPath ? "/" : path),
      isRoute: true,
      h2c,
      tls,
      https: https !== "off",
    }));
  const portChecks = published
    .filter(
      ({ protocol, targetPort }) =>
        (protocol || "tcp") === "tcp" && !routeChecks.some(({ port }) => port === targetPort),
    )
    .map(({ targetPort: port }) => ({
      name: `port ${port}`,
      port,
      host: "localhost",
      path: pathFor("/"),
      isRoute: false,
      h2c: false,
      tls: false,
      https: false,
    }));
  const all = [...routeChecks, ...portChecks];
  const firstBy = (key: (check: Check) => unknown) =>
    [...Map.groupBy(all, key).values()].flatMap((same) => same.slice(0, 1));
  const checks = new Set([...firstBy(({ port }) => port), ...firstBy(({ port, path }) => `${port}${path}`)]);
  return [...checks].slice(0, MAX_CHECKS);
}
