// Lists the machine's interface addresses, and finds the replacement for a node address that has disappeared.
import { readFileSync } from "node:fs";
import { networkInterfaces } from "node:os";
import { isContainerInterface } from "@creel/shared/container-interfaces";

/** An IPv4 address of this machine. */
export interface InterfaceAddress {
  name: string;
  address: string;
}

/** A node address, with the state of its interface at the time it was chosen. */
export interface OwnAddress extends InterfaceAddress {
  /** The interface's other addresses at that time: none of them is this one's successor. */
  siblings: string[];
  /** Whether the node adopts the interface's new address when this one disappears. False if the user gave a literal IP. */
  follows: boolean;
}

const isLinkLocal = (address: string): boolean => address.startsWith("169.254.");

/**
 * Lists the addresses of interfaces that are up, except link-local ones, which appear while DHCP is unavailable.
 * Do not poll this: it blocks the process on the kernel's RTNL lock, for seconds while many containers start or stop.
 */
export function interfaceAddresses(): InterfaceAddress[] {
  return Object.entries(networkInterfaces()).flatMap(([name, addresses = []]) =>
    addresses
      .filter(({ family, address }) => family === "IPv4" && !isLinkLocal(address))
      .map(({ address }) => ({ name, address })),
  );
}

/** The IPv4 addresses of all interfaces, from the routing tables, which can be read without a lock. */
export function localAddresses(tables = readFileSync("/proc/net/fib_trie", "utf8")): string[] {
  const leaves = tables.split("|-- ").filter((leaf) => leaf.includes("/32 host LOCAL"));
  return leaves.map((leaf) => leaf.slice(0, leaf.indexOf("\n")));
}

/** Whether an address is missing from `listed` because its link has no carrier. A bridge without containers does not count. */
export function awaitsCarrier(
  listed: InterfaceAddress[],
  local: string[] = localAddresses(),
  routes: string = readFileSync("/proc/net/route", "utf8"),
): boolean {
  const bridges = routes.split("\n").flatMap((line) => {
    const [name = "", subnet = "", , , , , , mask = ""] = line.split("\t");
    return isContainerInterface(name)
      ? { subnet: Number.parseInt(subnet, 16), mask: Number.parseInt(mask, 16) }
      : [];
  });
  const isOnBridge = (address: string): boolean => {
    const bits = Buffer.from(address.split(".").map(Number)).readUInt32LE();
    return bridges.some(({ subnet, mask }) => ((bits ^ subnet) & mask) === 0);
  };
  const known = new Set(listed.map(({ address }) => address));
  return local.some((address) => !known.has(address) && !isLinkLocal(address) && !isOnBridge(address));
}

/** Whether any local interface has the address, even one without a carrier. */
export function isLocal(address: string): boolean {
  return localAddresses().includes(address);
}

/** Builds the record for an address. Returns an empty list if no interface has it. */
export function ownAddress(address: string, follows: boolean, all: InterfaceAddress[]): OwnAddress[] {
  const name = all.find((each) => each.address === address)?.name;
  if (name === undefined) return [];
  const siblings = all.filter((each) => each.name === name && each.address !== address);
  return [{ name, address, follows, siblings: siblings.map((each) => each.address) }];
}

/**
 * The interface's new address, if there is exactly one. Other interfaces are ignored: while a VPN is still down, the node could
 * otherwise switch to a public address.
 */
export function successorOf(own: OwnAddress, all: InterfaceAddress[]): string | undefined {
  const [first, second] = all.filter(
    ({ name, address }) => name === own.name && !own.siblings.includes(address),
  );
  return second ? undefined : first?.address;
}

/** The firmware's UUID, which survives a stop of a virtual machine and changes when it is cloned. */
export function machineId(): string {
  try {
    return readFileSync("/sys/class/dmi/id/product_uuid", "utf8").trim();
  } catch {
    // not all machines have it
    return "";
  }
}
