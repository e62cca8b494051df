// What a node does when its machine no longer has one of its addresses: after a new DHCP lease, or the stop of a cloud machine.

import type { RequestedAddresses } from "@creel/api";
import { CreelError, isCreelError } from "@creel/shared";
import { type NodePathsServer, NodePathsService } from "@creel/shared/gen/cluster/v1/control.ts";
import { type Identity, LiveIdentity, tlsNodeConnector } from "@creel/shared/tls";
import type { DispatcherConnector } from "@creel/worker";
import { hostOf, type NodeAddresses, uplinkAddress, withHost } from "./addresses.ts";
import type { MembershipState } from "./membership-files.ts";
import { interfaceAddresses, isLocal, machineId, ownAddress, successorOf } from "./own-addresses.ts";

const ANSWER_MS = 2_000;

/**
 * Completes what a release before 0.4.0 has stored, while the machine still has these addresses. It has not recorded whether a user
 * gave them, so the node follows only an address that is alone on its interface: one among several was a choice.
 */
export function withHeldAddresses(addresses: NodeAddresses, all = interfaceAddresses()): NodeAddresses {
  const { listen, advertise, dataPath, own = dataPath } = addresses;
  if (addresses.held || !all.some(({ address }) => address === own)) return addresses;
  const held = [...new Set([hostOf(listen), hostOf(advertise), own])]
    .flatMap((address) => ownAddress(address, true, all))
    .map((each) => ({ ...each, follows: each.siblings.length === 0 }));
  return { ...addresses, held, machine: machineId() };
}

/** The addresses with the successors of those that the node follows; undefined if none has changed. */
export function followedAddresses(addresses: NodeAddresses): NodeAddresses | undefined {
  const { listen, advertise, dataPath, own, held = [] } = addresses;
  const gone = held.filter(({ address, follows }) => follows && !isLocal(address));
  if (gone.length === 0) return undefined;
  const all = interfaceAddresses();
  const successors = new Map(gone.map((each) => [each.address, successorOf(each, all) ?? each.address]));
  const now = (address: string): string => successors.get(address) ?? address;
  if (gone.every(({ address }) => now(address) === address)) return undefined;
  return {
    ...addresses,
    listen: withHost(listen, now(hostOf(listen))),
    advertise: withHost(advertise, now(hostOf(advertise))),
    dataPath: now(dataPath),
    ...(own !== undefined && { own: now(own) }),
    held: held.map((each) => ({ ...each, address: now(each.address) })),
  };
}

/** A membership at other addresses. */
export function movedTo(state: MembershipState, addresses: NodeAddresses): MembershipState {
  const before = state.addresses.advertise;
  const hasMoved = state.addresses.hasMoved || before !== addresses.advertise;
  const managers = state.managers.map((addr) => (addr === before ? addresses.advertise : addr));
  return { ...state, addresses: { ...addresses, hasMoved }, managers };
}

/** What to resolve for other addresses. The ports stay, and so does a data path of its own unless another is given. */
export function requestInstead(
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

/** An address at which other nodes look for this one, and which its machine does not have. */
export function lostAddress({ dataPath, own, held }: NodeAddresses): string | undefined {
  const addresses = held?.map(({ address }) => address) ?? [own ?? dataPath];
  // behind NAT, other nodes do not use the machine's own address
  return addresses.find((address) => address !== own && !isLocal(address));
}

/** Whether a manager may start. A second copy of its log must not vote. */
export function isAtItsAddress({ managers, addresses }: MembershipState): boolean {
  const { advertise, dataPath, own = dataPath } = addresses;
  return managers.every((addr) => addr === advertise) || isLocal(own) || isLocal(hostOf(advertise));
}

/** Whether this is the machine on which the addresses were chosen, as far as it can tell. */
export function isSameMachine({ machine }: NodeAddresses): boolean {
  return machine === machineId();
}

/** Whether a manager with this identity runs at the address. */
export async function answersAs(identity: Identity, addr: string): Promise<boolean> {
  const peers = tlsNodeConnector(new LiveIdentity(identity));
  using peer = peers.open<NodePathsServer>(NodePathsService, addr, { nodeId: identity.nodeId }, ANSWER_MS);
  try {
    await peer.calls.clock({});
    return true;
  } catch {
    // nobody is there, or another node
    return false;
  }
}

/** The error of a manager that does not start at its machine's address. */
export function managerMoved({ advertise }: NodeAddresses): CreelError {
  return new CreelError("manager_moved", { addr: advertise });
}

/** Lets a worker reach the manager of its own node, whatever has become of the address that the cluster knows. */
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
    // a translated address cannot be seen to be lost
    return await connect(addr).catch((error: unknown) =>
      isCreelError(error, "remote_unreachable") && addr !== local()
        ? connect(local())
        : Promise.reject(error),
    );
  };
}
