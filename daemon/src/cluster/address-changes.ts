// Handles changes of the machine's IP addresses, for example after a new DHCP lease or the restart of a cloud instance.

import type { RequestedAddresses } from "@creel/api";
import { CreelError, isCreelError } from "@creel/shared";
import type { DispatcherConnector } from "@creel/worker";
import { hostOf, type NodeAddresses, uplinkAddress, withHost } from "./addresses.ts";
import type { MembershipState } from "./membership-files.ts";
import { interfaceAddresses, isLocal, machineId, successorOf } from "./own-addresses.ts";

/** Replaces each lost address marked `follows` with its interface's new address. Undefined if nothing changed. */
export function followedAddresses(addresses: NodeAddresses): NodeAddresses | undefined {
  const { listen, advertise, dataPath, own, held = [] } = addresses;
  const gone = held.filter(({ address, follows }) => follows && !isLocal(address));
  if (gone.length === 0) return undefined;
  const all = interfaceAddresses();
  const successors = new Map(gone.map((each) => [each.address, successorOf(each, all) ?? each.address]));
  const currentAddress = (address: string): string => successors.get(address) ?? address;
  if (gone.every(({ address }) => currentAddress(address) === address)) return undefined;
  return {
    ...addresses,
    listen: withHost(listen, currentAddress(hostOf(listen))),
    advertise: withHost(advertise, currentAddress(hostOf(advertise))),
    dataPath: currentAddress(dataPath),
    ...(own !== undefined && { own: currentAddress(own) }),
    held: held.map((each) => ({ ...each, address: currentAddress(each.address) })),
  };
}

/** Returns the membership with new addresses, also updating this node's entry in the manager list. */
export function withNodeAddresses(state: MembershipState, addresses: NodeAddresses): MembershipState {
  const before = state.addresses.advertise;
  const hasMoved = state.addresses.hasMoved || before !== addresses.advertise;
  const managers = state.managers.map((addr) => (addr === before ? addresses.advertise : addr));
  return { ...state, addresses: { ...addresses, hasMoved }, managers };
}

/** Builds the request for an address change. Ports and a separate data path address are kept unless overridden. */
export function addressChangeRequest(
  before: NodeAddresses,
  advertiseAddr: string,
  dataPathAddr: string,
): RequestedAddresses {
  const named = (address: string): string =>
    before.held?.find((each) => each.address === address && each.follows)?.name ?? address;
  const [listenHost, host] = [hostOf(before.listen), hostOf(before.advertise)];
  const wanted = advertiseAddr || named(host);
  const listensThere = listenHost === host || (listenHost !== "0.0.0.0" && !isLocal(listenHost));
  return {
    listenAddr: withHost(before.listen, listensThere ? hostOf(wanted) : named(listenHost)),
    advertiseAddr: wanted.includes(":") ? wanted : withHost(before.advertise, wanted),
    dataPathAddr: dataPathAddr || (before.dataPath === host ? "" : named(before.dataPath)),
  };
}

/** Returns an address that peers use for this node but that the machine no longer has. */
export function lostAddress({ dataPath, own, held }: NodeAddresses): string | undefined {
  const addresses = held?.map(({ address }) => address) ?? [own ?? dataPath];
  // behind NAT, other nodes do not use the machine's own address
  return addresses.find((address) => address !== own && !isLocal(address));
}

/** Whether the machine lacks an address that it had as this node. Unlike {@link lostAddress}, that includes one behind NAT. */
export function lacksStoredAddress(addresses: NodeAddresses): boolean {
  return lostAddress(addresses) !== undefined || (addresses.own !== undefined && !isLocal(addresses.own));
}

/** Whether a manager may start. At another address it could be a clone, and a copy of a Raft log must not vote. */
export function canStartManagerHere({ managers, addresses }: MembershipState): boolean {
  const { advertise, dataPath, own = dataPath } = addresses;
  return managers.every((addr) => addr === advertise) || isLocal(own) || isLocal(hostOf(advertise));
}

/** Whether the machine id matches the one recorded when the addresses were chosen. */
export function isSameMachine({ machine }: NodeAddresses): boolean {
  return machine === machineId();
}

/** The error for a manager that cannot start because its machine's address has changed. */
export function managerMoved({ advertise }: NodeAddresses): CreelError {
  return new CreelError("manager_moved", { addr: advertise });
}

/** Lets the worker reach this node's own manager even if the advertised address is no longer valid. */
export function withOwnManager(
  connect: DispatcherConnector,
  addresses: NodeAddresses,
  isOwn: (addr: string) => boolean,
): DispatcherConnector {
  const local = (): string => {
    const listens = hostOf(addresses.listen) !== "0.0.0.0";
    if (listens) return addresses.listen;
    const advertised = hostOf(addresses.advertise);
    return withHost(
      addresses.listen,
      isLocal(advertised) ? advertised : (uplinkAddress()?.address ?? "127.0.0.1"),
    );
  };
  return async (addr) => {
    if (!isOwn(addr)) return await connect(addr);
    if (addr !== addresses.advertise || lostAddress(addresses)) return await connect(local());
    // the loss of a NAT address cannot be detected locally, so fall back on failure
    return await connect(addr).catch((error: unknown) =>
      isCreelError(error, "remote_unreachable") && addr !== local()
        ? connect(local())
        : Promise.reject(error),
    );
  };
}
