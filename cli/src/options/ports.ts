import { isWildcard } from "@creel/shared/host-ports";
import { canonicalAddress } from "@creel/shared/public-address";
import { InvalidArgumentError } from "commander";

/** One published port. */
export interface PublishedPort {
  protocol: string;
  target: number;
  published: number;
  /** If set, one free port from `published` to `publishedEnd` is used. */
  publishedEnd?: number;
  hostIp: string;
  mode: string;
}

/** Collects the values of `--publish`. */
export function collectPorts(text: string, before: PublishedPort[] | undefined): PublishedPort[] {
  return [...(before ?? []), ...parsePorts(text)];
}

/** Parses `[ip:][published:]target[/protocol]`, with ranges of ports, or `published=80,target=8080,mode=host`. */
export function parsePorts(text: string): PublishedPort[] {
  const invalidPort = () =>
    new InvalidArgumentError(
      "[HOST_IP:][PUBLISHED:]TARGET[/PROTOCOL] or published=N,target=N[,protocol=…][,mode=…]",
    );
  if (text.includes("=")) return [parseLongForm(text, invalidPort)];
  const [address = "", written] = text.split("/");
  const protocol = written?.toLowerCase() || "tcp";
  if (!["tcp", "udp", "sctp"].includes(protocol)) throw invalidPort();
  const parts = address.split(":");
  const targets = parseRange(parts.pop()!, invalidPort);
  const published = parts.length > 0 ? parseRange(parts.pop() || "0", invalidPort) : [0];
  const hostIp = parts.join(":").replace(/^\[|\]$/g, "");
  if (published.length > 1 && targets.length === 1) {
    const [target, first, last] = [targets[0]!, published[0]!, published.at(-1)!];
    return [{ protocol, target, published: first, publishedEnd: last, hostIp, mode: "ingress" }];
  }
  if (published.length !== targets.length && published[0] !== 0)
    throw new InvalidArgumentError("both ranges must be of the same length");
  return targets.map((target, i) => ({
    protocol,
    target,
    published: published[i] ?? 0,
    hostIp,
    mode: "ingress",
  }));
}

function parseLongForm(text: string, invalidPort: () => Error): PublishedPort {
  const fields: Record<string, string | undefined> = Object.fromEntries(
    text.split(",").map((field) => field.split("=") as [string, string]),
  );
  const known = ["protocol", "target", "published", "mode"];
  if (Object.keys(fields).some((key) => !known.includes(key)) || fields.target === undefined)
    throw invalidPort();
  return {
    protocol: fields.protocol ?? "tcp",
    target: parsePort(fields.target, invalidPort),
    published: parsePort(fields.published ?? "0", invalidPort),
    hostIp: "",
    mode: fields.mode ?? "ingress",
  };
}

/** Collects the values of `--expose`, `PORT[-PORT][/PROTOCOL]`, as single ports with their protocol. */
export function collectExposedPorts(text: string, before: string[] | undefined): string[] {
  const [numbers = "", protocol = "tcp"] = text.split("/");
  const invalidPort = () => new InvalidArgumentError("PORT[-PORT][/PROTOCOL]");
  return [...(before ?? []), ...parseRange(numbers, invalidPort).map((port) => `${port}/${protocol}`)];
}

function parseRange(text: string, invalidPort: () => Error): number[] {
  const [first = "", last = first, ...more] = text.split("-");
  const [from, to] = [parsePort(first, invalidPort), parsePort(last, invalidPort)];
  if (more.length > 0 || to < from) throw invalidPort();
  return Array.from({ length: to - from + 1 }, (_, i) => from + i);
}

function parsePort(text: string, invalidPort: () => Error): number {
  const value = Number(text);
  if (!/^\d+$/.test(text) || value > 65535) throw invalidPort();
  return value;
}

/** The API's fields for the address of a service's port: `0.0.0.0` means only IPv4, and `::` also IPv6. */
export function addressFields(hostIp = ""): { HostIP?: string; IPv6?: boolean } {
  if (isWildcard(hostIp)) return hostIp === "" ? {} : { IPv6: hostIp === "::" };
  return { HostIP: canonicalAddress(hostIp) ?? hostIp };
}
