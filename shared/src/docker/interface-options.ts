// The driver options that configure a task's interface on a network.
import type { TaskSpec } from "../gen/creel/cluster/v1/objects.ts";

/** Docker's option for the interface's name. */
export const INTERFACE_NAME = "com.docker.network.endpoint.ifname";
/** Overrides the MAC address that is derived from the interface's IP address. */
export const MAC_ADDRESS = "creel.mac-address";
/** Additional comma-separated addresses of the interface. Creel does not route them. */
export const LINK_LOCAL_ADDRESSES = "creel.link-local-addresses";

/** Whether the text is a MAC address that an interface can have: no multicast address, and not zero. */
export function isMacAddress(text: string): boolean {
  return /^[\da-f][02468ace](:[\da-f]{2}){5}$/i.test(text) && /[^0:]/.test(text);
}

/** The driver options of a task on a network. */
export function driverOptionsOf(spec: TaskSpec | undefined, networkId: string): Record<string, string> {
  return spec?.networks.find(({ target }) => target === networkId)?.driverOptions ?? {};
}
