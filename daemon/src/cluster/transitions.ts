import type { LocalNode, MembershipBackend, RequestedAddresses } from "@creel/api";
import { type JoinOptions, joinCluster, newCluster, recertify, restoreCluster } from "@creel/manager";
import { CreelError } from "@creel/shared";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import { isPublic } from "@creel/shared/public-address";
import { addressChangeRequest, lacksStoredAddress, withNodeAddresses } from "./address-changes.ts";
import { hostOf, managerAddress, type NodeAddresses, resolveAddresses } from "./addresses.ts";
import { decodeBackup } from "./backup-file.ts";
import { removeClusterResources } from "./cleanup.ts";
import { cloneGuard } from "./clone.ts";
import type { NodeDependencies } from "./dependencies.ts";
import { leaveGroup, leaveWarning } from "./leave.ts";
import type { Member } from "./member.ts";
import { type ClusterNode, CONNECT_TIMEOUT_MS } from "./node.ts";
import { requireOriginalGone } from "./original-cluster.ts";
import { isLocal } from "./own-addresses.ts";
import { clusterBackup } from "./volume-steps.ts";

const DATA_PATH_PORT = 4789;
const RECONNECT_TIMEOUT_MS = 3_000;

/** Implements the membership commands (init, join, leave and so on). State changes run one at a time. */
export function transitions(node: ClusterNode, dependencies: NodeDependencies): MembershipBackend {
  const { engine, proxy, clock, logger } = dependencies;
  const { files } = node;
  const hasState = (state: LocalNode["state"]): boolean => node.local().state === state;
  const serialized =
    <Request, Result>(work: (request: Request) => Promise<Result>) =>
    (request: Request): Promise<Result> =>
      node.runTransition(() => work(request));

  async function resolve(requested: RequestedAddresses): Promise<NodeAddresses> {
    const { networks } = await engine.networks.list({});
    return resolveAddresses(requested, new Set(networks.map(({ gateway }) => gateway)));
  }

  /** Replaces a cluster that has lost its quorum by one with this manager only, which keeps the cluster's state. */
  async function forceNewCluster(request: RequestedAddresses): Promise<string> {
    if (hasState("locked")) throw new CreelError("swarm_locked");
    const stored = node.storedMembership();
    if (!stored) throw new CreelError("stopped", { what: "this node's cluster membership" });
    if (stored.identity.role !== NodeRole.NODE_ROLE_MANAGER) throw new CreelError("worker_not_manager");
    const current = stored.state.addresses;
    const addresses = await resolve({
      listenAddr: request.listenAddr || current.listen,
      advertiseAddr: request.advertiseAddr || current.advertise,
      dataPathAddr: request.dataPathAddr || current.dataPath,
      followAddress: request.advertiseAddr === "" && (current.held?.every(({ follows }) => follows) ?? false),
    });
    const state = { ...stored.state, addresses, managers: [addresses.advertise], clone: undefined };
    const save = () => files.writeState(state);
    const message = await node.startAgain({ ...stored, state }, { forceNewCluster: true }, save);
    if (message) throw new CreelError("internal", { message });
    return stored.identity.nodeId;
  }

  /** Starts the membership again with a new certificate, and with the managers of the request. */
  async function rejoin(member: Member, { remoteAddrs, token }: JoinOptions): Promise<void> {
    const stored = member.storedMembership();
    const managers = remoteAddrs.map(managerAddress);
    const identity = await recertify(stored.identity, managers, token);
    const renewed = { ...stored, identity, state: { ...stored.state, managers } };
    files.writeIdentity(renewed);
    files.writeState(renewed.state);
    await node.startAgain(renewed);
    await node.member?.waitConnected(CONNECT_TIMEOUT_MS);
  }

  return {
    init: serialized(async (request) => {
      if (request.forceNewCluster && !hasState("inactive")) return await forceNewCluster(request);
      if (!hasState("inactive")) throw new CreelError("already_in_swarm");
      const addresses = await resolve(request);
      const encryptTraffic = request.spec?.encryptTraffic ?? (isPublic(addresses.dataPath) || undefined);
      const create = await newCluster(
        { ...request, spec: { ...request.spec, encryptTraffic } },
        dependencies,
      );
      const dataPathPort = request.dataPathPort || DATA_PATH_PORT;
      await node.create({ addresses, dataPathPort, managers: [addresses.advertise] }, create.identity, {
        create,
      });
      return create.identity.nodeId;
    }),

    join: serialized(async (request) => {
      if (node.member?.certificateExpired) return await rejoin(node.member, request);
      if (!hasState("inactive")) throw new CreelError("already_in_swarm");
      const managers = request.remoteAddrs.map(managerAddress);
      const addresses = await resolve(request);
      const { identity, dataPathPort } = await joinCluster({ ...request, remoteAddrs: managers });
      const state = { addresses, dataPathPort: dataPathPort || DATA_PATH_PORT, managers };
      await node.create(state, identity, { join: managers });
    }),

    setAddress: serialized(async ({ advertiseAddr, dataPathAddr, remoteAddrs, followAddress = false }) => {
      if (hasState("locked")) throw new CreelError("swarm_locked");
      const stored = node.storedMembership();
      if (!stored) throw new CreelError("not_in_swarm");
      const before = stored.state.addresses;
      const managers = [...new Set([...remoteAddrs.map(managerAddress), ...stored.state.managers])];
      const addresses =
        advertiseAddr === "" && dataPathAddr === ""
          ? before
          : await resolve({ ...addressChangeRequest(before, advertiseAddr, dataPathAddr), followAddress });
      const isManager = stored.identity.role === NodeRole.NODE_ROLE_MANAGER;
      const mayBeClone = stored.state.clone || (isManager && lacksStoredAddress(before));
      const standing = mayBeClone
        ? await cloneGuard(dependencies, { ...stored, state: { ...stored.state, managers } }).claim()
        : {};
      const state = withNodeAddresses({ ...stored.state, ...standing, managers }, addresses);
      files.writeState(state);
      const message = await node.startAgain({ ...stored, state });
      if (message) throw new CreelError("membership_failed", { message });
      await node.member?.waitConnected(CONNECT_TIMEOUT_MS);
      const addr = hostOf(addresses.advertise);
      return { addr, isLocal: isLocal(addr) };
    }),

    leave: serialized(async (force) => {
      if (hasState("inactive")) throw new CreelError("not_in_swarm");
      if (hasState("locked") && !force) throw new CreelError("locked_leave");
      const isManager = node.storedMembership()?.identity.role === NodeRole.NODE_ROLE_MANAGER;
      if (node.cloneError && isManager && !force) throw node.cloneError;
      await node.endClone();
      const manager = node.member?.manager;
      if (manager && !force) throw new CreelError("last_manager", { detail: leaveWarning(manager) });
      if (manager) await leaveGroup(manager, dependencies);
      // If it was the leader, it needs a session with its successor to report that it leaves.
      if (manager) await node.member?.waitConnected(RECONNECT_TIMEOUT_MS).catch(() => {});
      await node.member?.leave();
      node.reset();
      await proxy.leave();
      await removeClusterResources(engine, logger);
      files.clear();
    }),

    unlock: serialized(async (key) => {
      if (hasState("inactive")) throw new CreelError("not_in_swarm");
      const stored = hasState("locked") ? files.read() : undefined;
      if (!stored) throw new CreelError("swarm_not_locked");
      await node.startAgain({ state: stored.state, ...stored.open(key.trim()) });
    }),

    backup: async () => clusterBackup(await node.requireManager(), clock.now()),

    restore: serialized(async (request) => {
      if (!hasState("inactive")) throw new CreelError("already_in_swarm");
      const { nodeId, state } = decodeBackup(request.backup, request.unlockKey.trim(), request.password);
      const addresses = await resolve(request);
      const addr = addresses.advertise;
      const restore = await restoreCluster(
        state,
        { addr, nodeId, rehearsal: request.rehearsal, allowOutgoing: request.allowOutgoing },
        dependencies,
      );
      if (!restore.recovery.rehearsal && !request.force) await requireOriginalGone(restore, clock.now());
      const { dataPathPort } = restore.cluster;
      await node.create({ addresses, dataPathPort, managers: [addr] }, restore.identity, { restore });
      return restore.identity.nodeId;
    }),
  };
}
