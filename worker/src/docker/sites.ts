// Finds the websites that a migration can affect, and probes them on this node's ports.

import { request as httpRequest } from "node:http";
import { request as httpsRequest } from "node:https";
import { isIP, isIPv6 } from "node:net";
import { MigratedSite, type SiteSearch } from "@creel/shared/gen/cluster/v1/docker.ts";
import { type Docker, isRunning, type ListedContainer } from "./client.ts";
import { connectedProjects, isReplicaOf, isTask, resourcesOf } from "./connections.ts";

const LOOPBACK = "127.0.0.1";
const TLS_PORTS = [443, 8443];
/** Other ports get no request, since a database or mail server may block a client that speaks HTTP. */
const WEB_PORTS = [80, 3000, 4000, 5000, 8000, 8080, 9000, ...TLS_PORTS];
const TIMEOUT_MS = 10_000;
const MAX_SITES = 400;
const MAX_CONCURRENT = 16;

interface Listener {
  scheme: "http" | "https";
  address: string;
  port: number;
}

/** The listeners of a proxy that runs directly on the host, or in its network namespace. */
const DEFAULT_LISTENERS: Listener[] = [
  { scheme: "http", address: LOOPBACK, port: 80 },
  { scheme: "https", address: LOOPBACK, port: 443 },
];

/** Lists candidate sites of a project and its connected projects. Only a probe shows which of them exist. */
export async function findSites(docker: Docker, { project, pages }: SiteSearch): Promise<MigratedSite[]> {
  const listed = await docker.containers();
  const projects = [project, ...connectedProjects(listed, project).map((each) => each.project)];
  const running = listed.filter(({ State }) => isRunning(State));
  const own = running.filter((each) => isReplicaOf(each, projects));
  const resources = new Set(own.flatMap(resourcesOf));
  const related = running.filter(
    (each) => own.includes(each) || resourcesOf(each).some((name) => resources.has(name)),
  );
  const named = await Promise.all(
    related.map(async ({ Id, Labels }) =>
      announcedHosts(Labels ?? {}, (await docker.container(Id))?.Config.Env ?? []),
    ),
  );
  const proxies = [...DEFAULT_LISTENERS, ...related.filter(isProxy).flatMap(listenersOf)];
  // the port of a Swarm task may move to another node
  const direct = related.filter((each) => !isTask(each)).flatMap(listenersOf);
  const sites = [
    ...[...pages, ...named.flat()].flatMap((page) => proxies.flatMap((listener) => siteAt(listener, page))),
    ...direct.flatMap((each) => siteAt(each, isIPv6(each.address) ? `[${each.address}]` : each.address)),
  ];
  return [...new Map(sites.map((site) => [site.url, site])).values()].slice(0, MAX_SITES);
}

/** The hosts, some with a path, that a container announces to Traefik, caddy-docker-proxy or nginx-proxy. */
export function announcedHosts(labels: Record<string, string>, env: string[]): string[] {
  const words = (list: string): string[] => list.split(/[\s,`"]+/).filter(Boolean);
  const labelled = Object.entries(labels).flatMap(([name, value]) => {
    if (/^caddy(_\d+)?$/.test(name)) return words(value).map((each) => each.replace(/^https?:\/\//, ""));
    if (!/^traefik\..*\.rule$/i.test(name)) return [];
    const [, path = ""] = /(?<!!)\bPath(?:Prefix)?\([`"](\/[\w./-]*)[`"]/.exec(value) ?? [];
    const hosts = [...value.matchAll(/\bHost[(:]([^();]*)/g)].flatMap(([, list = ""]) => words(list));
    return hosts.map((host) => host + path);
  });
  return [...labelled, ...env.flatMap((line) => words(/^VIRTUAL_HOST=(.*)/.exec(line)?.[1] ?? ""))];
}

function isProxy({ Ports, Mounts }: ListedContainer): boolean {
  const hasSocket = (Mounts ?? []).some(({ Source }) => Source.endsWith("/docker.sock"));
  return (
    hasSocket || DEFAULT_LISTENERS.some(({ port }) => Ports?.some(({ PublicPort }) => PublicPort === port))
  );
}

function listenersOf({ Ports }: ListedContainer): Listener[] {
  return (Ports ?? []).flatMap(({ IP = "", PublicPort: port, PrivatePort, Type }): Listener | [] => {
    const isOneOf = (ports: number[]): boolean => ports.some((each) => each === port || each === PrivatePort);
    if (!port || Type !== "tcp" || IP === "::" || !isOneOf(WEB_PORTS)) return [];
    return {
      scheme: isOneOf(TLS_PORTS) ? "https" : "http",
      address: ["", "0.0.0.0"].includes(IP) ? LOOPBACK : IP,
      port,
    };
  });
}

/** None for a wildcard or a pattern. */
function siteAt({ scheme, address, port }: Listener, page: string): MigratedSite[] {
  const url = URL.parse(`${scheme}://${page}`);
  if (!url || !/^[\w.:[\]-]+$/.test(url.hostname)) return [];
  url.port = String(port);
  const host = isIP(url.hostname.replace(/[[\]]/g, "")) ? "" : url.hostname;
  return [MigratedSite.fromPartial({ url: url.href, host, address, port })];
}

/** Probes the sites and returns them with their status. Does not resolve names or follow redirects. */
export async function probeMigratedSites(
  sites: MigratedSite[],
  signal: AbortSignal,
): Promise<MigratedSite[]> {
  const probed = [...sites];
  const queue = sites.entries();
  const work = async (): Promise<void> => {
    for (const [index, site] of queue) probed[index] = { ...site, ...(await probeSite(site, signal)) };
  };
  await Promise.all(Array.from({ length: MAX_CONCURRENT }, work));
  return probed;
}

function probeSite(
  site: MigratedSite,
  signal: AbortSignal,
): Promise<Pick<MigratedSite, "status" | "served">> {
  const { protocol, host, pathname } = new URL(site.url);
  const options = {
    host: site.address,
    port: site.port,
    path: pathname,
    servername: site.host,
    headers: { host, "user-agent": "creel-migration" },
    agent: false,
    rejectUnauthorized: false,
    signal: AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)]),
  };
  return new Promise((resolve) => {
    const request = (protocol === "https:" ? httpsRequest : httpRequest)(options, (response) => {
      const { statusCode: status = 0, headers } = response;
      // An API may have no page at its root. A proxy's 404 for an unknown host is plain text.
      const isUnknown = status === 404 && !/html|json/.test(headers["content-type"] ?? "");
      resolve({ status, served: status < 500 && !isUnknown });
      response.destroy();
    });
    request.on("error", () => resolve({ status: 0, served: false })).end();
  });
}
