import { isIPv4 } from "node:net";
import { networkInterfaces } from "node:os";
import type { RequestedAddresses } from "@creel/api";
import { invalid } from "@creel/shared";
import { isContainerInterface } from "@creel/shared/container-interfaces";
import { uplinkName } from "@creel/shared/firewall";
import {
  awaitsCarrier,
  type InterfaceAddress,
  interfaceAddresses,
  isLocal,
  localAddresses,
  machineId,
  type OwnAddress,
  ownAddress,
} from "./own-addresses.ts";

const DEFAULT_PORT = 2377;
const DEFAULT_LISTEN = "0.0.0.0:2377";

/** The addresses of a node in a cluster. */
export interface NodeAddresses {
  /** Where this node listens, host:port. */
  listen: string;
  /** Where other nodes reach it, host:port. */
  advertise: string;
  /** The IPv4 address to which other nodes send VXLAN traffic. */
  dataPath: string;
  /** Set behind NAT, where no interface has `dataPath`: a local address that distinguishes this machine from a clone. */
  own?: string;
  /** The subset of these addresses that is assigned to local interfaces. Undefined if that is unknown. */
  held?: OwnAddress[];
  /** See {@link machineId}. */
  machine?: string;
  /** Whether the node has had other addresses before, which workers may still try. */
  hasMoved?: boolean;
}

/** The host of host:port. */
export const hostOf = (addr: string): string => addr.replace(/:\d+$/, "");

/** host:port with another host. */
export const withHost = (addr: string, host: string): string => addr.replace(/^[^:]*/, host);

/**
 * Completes the addresses that a user requested: each may be an address or the name of an interface, with or without a port,
 * or empty. `bridgeAddresses` are those of the engine's bridges, which are never chosen automatically.
 */
export function resolveAddresses(
  requested: RequestedAddresses,
  bridgeAddresses: ReadonlySet<string>,
): NodeAddresses {
  const listen = split(requested.listenAddr || DEFAULT_LISTEN, "listen-addr");
  const listenHost = toAddress(listen.host, "listen-addr");
  const advertise = requested.advertiseAddr
    ? split(requested.advertiseAddr, "advertise-addr")
    : { host: listenHost === "0.0.0.0" ? "" : listenHost, port: undefined };
  const port = listen.port ?? DEFAULT_PORT;
  const host =
    advertise.host === "" ? chooseAddress(bridgeAddresses) : toAddress(advertise.host, "advertise-addr");
  if (host === "0.0.0.0")
    throw invalid("advertise address must be a non-zero IP address or network interface");
  const dataPath = requested.dataPathAddr === "" ? host : toAddress(requested.dataPathAddr, "data-path-addr");
  const own = isLocal(dataPath) ? undefined : uplinkAddress(bridgeAddresses)?.address;
  const given = [requested.listenAddr, requested.advertiseAddr, requested.dataPathAddr].map(hostOf);
  const all = interfaceAddresses();
  const held = [...new Set([listenHost, host, own ?? dataPath])].flatMap((address) =>
    ownAddress(address, requested.followAddress || !given.includes(address), all),
  );
  return {
    listen: `${listenHost}:${port}`,
    advertise: `${host}:${advertise.port ?? port}`,
    dataPath,
    ...(own !== undefined && { own }),
    held,
    machine: machineId(),
  };
}

/** A manager's address from a user, with the default port if it has none. */
export function managerAddress(addr: string): string {
  const { host, port } = split(addr, "remote address");
  return `${host}:${port ?? DEFAULT_PORT}`;
}

function split(value: string, option: string): { host: string; port: number | undefined } {
  const [, host, digits] = /^([^:[\]]*)(?::(\d{1,5}))?$/.exec(value) ?? [];
  if (host === undefined)
    throw invalid(`invalid ${option} ${value}: use HOST, HOST:PORT or an interface; IPv4 only`);
  const port = digits === undefined ? undefined : Number(digits);
  if (port !== undefined && (port < 1 || port > 65535))
    throw invalid(`invalid ${option} ${value}: port ${port} is not between 1 and 65535`);
  return { host, port };
}

function toAddress(host: string, option: string): string {
  if (isIPv4(host)) return host;
  const addresses = networkInterfaces()[host];
  const [first, ...more] = (addresses ?? []).filter(({ family }) => family === "IPv4");
  if (first && more.length === 0) return first.address;
  if (first) throw invalid(`interface ${host} has more than one IPv4 address: set ${option} to one of them`);
  throw invalid(
    `could not find the system's IP address for ${option} ${host}: it is neither an IPv4 address nor an interface with one`,
  );
}

function externalAddresses(
  bridgeAddresses: ReadonlySet<string>,
  listed: InterfaceAddress[] = interfaceAddresses(),
): InterfaceAddress[] {
  return listed.filter(
    ({ name, address }) => name !== "lo" && !isContainerInterface(name) && !bridgeAddresses.has(address),
  );
}

/** Poll interval for links without a carrier: gaining one changes no route. A link that loses it keeps its addresses. */
const CARRIER_CHECK_MS = 60_000;
let cache: { key: string; expiry: number; addresses: string[] } | undefined;

/** The addresses at which other machines may reach this one, that of the default route first. Cached, so it may be polled. */
export function machineAddresses(): string[] {
  const [key, at] = [[uplinkName(), ...localAddresses()].join(), performance.now()];
  if (cache?.key !== key || at > cache.expiry) {
    const listed = interfaceAddresses();
    const expiry = awaitsCarrier(listed) ? at + CARRIER_CHECK_MS : Number.POSITIVE_INFINITY;
    const all = [uplinkAddress(new Set(), listed) ?? [], externalAddresses(new Set(), listed)].flat();
    const kept = cache?.key === key ? cache.addresses : [];
    cache = { key, expiry, addresses: [...new Set([...all.map(({ address }) => address), ...kept])] };
  }
  return cache.addresses;
}

/** The address of the default route's interface, or else any external one. */
export function uplinkAddress(
  bridgeAddresses: ReadonlySet<string> = new Set(),
  listed: InterfaceAddress[] = interfaceAddresses(),
): InterfaceAddress | undefined {
  const [uplink, found] = [uplinkName(), externalAddresses(bridgeAddresses, listed)];
  return found.find(({ name }) => name === uplink) ?? found[0];
}

/** The machine's only external address. */
function chooseAddress(bridgeAddresses: ReadonlySet<string>): string {
  const found = externalAddresses(bridgeAddresses);
  const [first, second] = found;
  if (first && !second) return first.address;
  if (!first) throw invalid("could not find the system's IP address - specify one with --advertise-addr");
  const list = found.map(({ name, address }) => `${address} on ${name}`).join(", ");
  throw invalid(
    `could not choose an IP address to advertise since this system has multiple addresses (${list}) - specify one with --advertise-addr`,
  );
}
