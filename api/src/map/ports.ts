import { invalid } from "@creel/shared";
import type { Container, Port } from "@creel/shared/api/containers";
import type { BoundPort, PortBinding } from "@creel/shared/gen/engine/v1/container.ts";

type Bindings = Record<string, { HostIp?: string | null; HostPort?: string | null }[] | null | undefined>;

const bad = (message: string) => invalid(message);

/** Whether the text is one port, as `80/tcp` or `80`. */
export function isPort(text: string): boolean {
  const number = Number(/^(\d{1,5})(\/(tcp|udp|sctp))?$/i.exec(text)?.[1]);
  return number >= 1 && number <= 65535;
}

function parsePort(text: string): { port: number; protocol: string } {
  if (!isPort(text)) throw bad(`invalid port specification: "${text}"`);
  const [port, protocol = "tcp"] = text.split("/");
  return { port: Number(port), protocol: protocol.toLowerCase() };
}

/** Converts Docker's `PortBindings`. */
export function parseBindings(bindings: Bindings): PortBinding[] {
  return Object.entries(bindings).flatMap(([key, hosts]) => {
    const { port, protocol } = parsePort(key);
    return (hosts?.length ? hosts : [{ HostIp: "", HostPort: "" }]).map((host) => ({
      hostIp: host.HostIp ?? "",
      ipv6: true,
      ...hostPorts(host.HostPort ?? ""),
      containerPort: port,
      protocol,
    }));
  });
}

/** Parses a host port, or a range from which a free port is chosen. */
function hostPorts(value: string): { hostPort: number; hostPortEnd: number } {
  if (value === "") return { hostPort: 0, hostPortEnd: 0 };
  const [, first, last] = /^(\d{1,5})(?:-(\d{1,5}))?$/.exec(value) ?? [];
  const [from, to] = [Number(first), Number(last ?? first)];
  if (first === undefined || from > to || to > 65535) throw bad(`invalid port specification: "${value}"`);
  return { hostPort: from, hostPortEnd: from === to ? 0 : to };
}

/** `NetworkSettings.Ports`: published ports with their host ports, exposed ones with null. */
export function toPortMap(bound: BoundPort[], exposed: string[]): Container["NetworkSettings"]["Ports"] {
  const ports: Container["NetworkSettings"]["Ports"] = {};
  for (const port of exposed) ports[port.includes("/") ? port : `${port}/tcp`] = null;
  for (const { hostIp, hostPort: host, containerPort, protocol } of bound) {
    const key = `${containerPort}/${protocol}`;
    ports[key] = [...(ports[key] ?? []), { HostIp: hostIp || "0.0.0.0", HostPort: String(host) }];
  }
  return ports;
}

/** `Ports` of the container list. */
export function toPortList(bound: BoundPort[], exposed: string[]): Port[] {
  const published = new Set(bound.map((port) => `${port.containerPort}/${port.protocol}`));
  const onlyExposed = exposed
    .map((port) => parsePort(port))
    .filter(({ port, protocol }) => !published.has(`${port}/${protocol}`))
    .map(({ port, protocol }) => ({ PrivatePort: port, Type: protocol }));
  return [
    ...bound.map((port) => ({
      IP: port.hostIp || "0.0.0.0",
      PrivatePort: port.containerPort,
      PublicPort: port.hostPort,
      Type: port.protocol,
    })),
    ...onlyExposed,
  ];
}
