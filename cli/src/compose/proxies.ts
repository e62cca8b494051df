// Detects reverse proxies that discover containers through the Docker socket.
import type { Model, Service } from "./model.ts";

const DISCOVERY_IMAGES = /(^|\/)(traefik|nginx-proxy|docker-gen)(:|@|$)/;

/** A warning for each of these services that is such a proxy. In a cluster, the socket lists only the containers of its own node. */
export function localProxyWarnings({ services }: Model, keys: string[]): string[] {
  return Object.entries(services)
    .filter(([key, service]) => keys.includes(key) && usesSocketDiscovery(service, Object.values(services)))
    .map(([key, { image = "" }]) => {
      const swarm = image.includes("traefik")
        ? `, or keep Traefik: give it --providers.swarm and the constraint node.role==manager, and move the traefik labels to deploy.labels, with a port for each service`
        : "";
      return `service ${key} finds containers through the Docker socket, so it serves only the sites that run on its own node. Give each site the label creel.http.hosts=NAME and remove ${key}${swarm}`;
    });
}

function usesSocketDiscovery(service: Service, all: Service[]): boolean {
  const { image = "", command = [], environment = {}, volumes = [], use_api_socket } = service;
  const hasSocket =
    use_api_socket || volumes.some(({ source }) => /\/(docker|creel)\.sock$/.test(source ?? ""));
  if (!hasSocket || !DISCOVERY_IMAGES.test(image)) return false;
  const settings = [...command, ...Object.entries(environment).map((pair) => pair.join("="))].join(" ");
  if (/providers[._](swarm|docker[._]swarmmode(?!=false))/i.test(settings)) return false;
  // The proxy may be configured by a file. In that case, Traefik labels under `deploy` indicate the Swarm provider.
  const hasServiceLabels = all.some(({ deploy }) =>
    Object.keys(deploy?.labels ?? {}).some((label) => label.startsWith("traefik.")),
  );
  return /providers[._]docker/i.test(settings) || !hasServiceLabels;
}
