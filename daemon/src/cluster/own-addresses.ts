// The addresses that a node has on its machine's interfaces, and what becomes of them when the machine gets others.
import { readFileSync } from "node:fs";
import { networkInterfaces } from "node:os";
import { isContainerInterface } from "@creel/shared/container-interfaces";

/** An IPv4 address of this machine. */
export interface InterfaceAddress {
  name: string;
  address: string;
}

/** An address of the node that its machine had when it was chosen. */
export interface OwnAddress extends InterfaceAddress {
  /** The interface's other addresses at that time: none of them is this one's successor. */
  siblings: string[];
  /** False if a user has given the address itself. */
  follows: boolean;
}

const isLinkLocal = (address: string): boolean => address.startsWith("169.254.");

/**
 * Of the interfaces that are up. Link-local addresses are what a machine has while DHCP does not answer.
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

/** Whether an interface of this machine has the address, also one whose cable is out. */
export function isLocal(address: string): boolean {
  return localAddresses().includes(address);
}

/** Records an address; nothing if no interface has it. */
export function ownAddress(address: string, follows: boolean, all: InterfaceAddress[]): OwnAddress[] {
  const name = all.find((each) => each.address === address)?.name;
  if (name === undefined) return [];
  const siblings = all.filter((each) => each.name === name && each.address !== address);
  return [{ name, address, follows, siblings: siblings.map((each) => each.address) }];
}

/** The one new address of the same interface. Never that of another: it may be a public one, while a VPN is not up yet. */
export function successorOf(own: OwnAddress, all: InterfaceAddress[]): string | undefined {
  const [first, second] = all.filter(
    ({ name, address }) => name === own.name && !own.siblings.includes(address),
  );
  return second ? undefined : first?.address;
}

/** What the firmware calls this machine: it stays when a virtual machine is stopped, and changes when one is cloned. */
export function machineId(): string {
  try {
    return readFileSync("/sys/class/dmi/id/product_uuid", "utf8").trim();
  } catch {
    // not all machines have it
    return "";
  }
}
