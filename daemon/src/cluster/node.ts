import type { ClusterBackend, ClusterView, DistributeImageRequest, LocalNode, NodeImages } from "@creel/api";
import type { ClusterEvent, Manager } from "@creel/manager";
import {
  CreelError,
  type DistributionProgress,
  isCreelError,
  messageOf,
  messageWithHint,
  type Timer,
} from "@creel/shared";
import type { ServiceNeeds } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Identity } from "@creel/shared/tls";
import type { CloneGuard } from "@creel/worker";
import {
  followedAddresses,
  isSameMachine,
  lacksStoredAddress,
  managerMoved,
  withNodeAddresses,
} from "./address-changes.ts";
import { hostOf } from "./addresses.ts";
import { cloneGuard, IdleClone } from "./clone.ts";
import type { NodeDependencies } from "./dependencies.ts";
import { findOnThisNode } from "./image-exchange.ts";
import { Member, type StartMode } from "./member.ts";
import { MembershipFiles, type MembershipState, type OpenMembership } from "./membership-files.ts";
import { migrateMembership } from "./migrations.ts";

/** Time allowed for a new member to establish a session with the leader. */
export const CONNECT_TIMEOUT_MS = 20_000;
const RESTART_MS = 5_000;
const ADDRESS_CHECK_MS = 5_000;

/**
 * This node's membership in a cluster, which survives restarts of the daemon. transitions.ts has what users ask for. The states are:
 *
 * - `inactive`: not part of a cluster. `init`, `join` and `restore` lead to `pending`.
 * - `pending`: the membership is starting. It becomes `active`, or `inactive` again if `init` or `join` fails.
 * - `active`: worker and manager are running. `leave` leads to `inactive`, as in all other states.
 * - `error`: an existing membership could not start. It is retried every few seconds, in state `pending`. A clone
 *   stays in this state until `setAddress` makes it the node.
 * - `locked`: the manager's keys are encrypted. `unlock` leads to `pending`.
 */
export class ClusterNode implements ClusterBackend {
  readonly files: MembershipFiles;
  readonly #dependencies: NodeDependencies;
  readonly #listeners = new Set<(event: ClusterEvent) => void>();
  #member: Member | undefined;
  #clone: IdleClone | undefined;
  #lookingForOriginal: Promise<void> | undefined;
  #state: LocalNode["state"] = "inactive";
  #error = "";
  #stopped = false;
  #retry: Timer | undefined;
  #addressCheck: Timer | undefined;
  #unsubscribeEvents: () => void = () => {};
  /** The latest transition, after which the next one starts. */
  #transition: Promise<unknown> | undefined;

  constructor(dependencies: NodeDependencies) {
    this.#dependencies = dependencies;
    this.files = new MembershipFiles(dependencies.dataRoot);
  }

  /** Starts the membership stored on disk, if there is one, in the background. */
  resume(): void {
    this.#watchAddress();
    if (!this.files.read()) return;
    this.#state = "pending";
    void this.runTransition(async () => {
      const stored = this.files.read();
      if (!stored || this.#stopped) return;
      if (stored.sealed) {
        this.#state = "locked";
        this.#dependencies.logger.warn("this manager is locked: unlock it with 'creel swarm unlock'");
        return;
      }
      await this.#restart({ state: stored.state, ...stored.open("") }, {});
    });
  }

  /** Starts an existing membership; retries if that fails. */
  async #restart(found: OpenMembership, mode: StartMode): Promise<void> {
    const addresses = migrateMembership("addresses", found.state.addresses);
    const stored = { ...found, state: { ...found.state, addresses } };
    if (addresses !== found.state.addresses) this.#saveState(stored.state);
    try {
      const clone =
        stored.state.clone ?? (lacksStoredAddress(addresses) && (await this.#guard(stored).detect()));
      if (this.#stopped) return;
      if (clone) return await this.#becomeClone({ ...stored, state: { ...stored.state, clone } });
      await this.#startMember({ ...stored, state: this.#adoptNewAddress(stored) ?? stored.state }, mode);
      this.#state = "active";
    } catch (error) {
      this.#state = "error";
      this.#error = messageWithHint(error);
      if (isCreelError(error, "data_format_newer")) return this.#dependencies.onFatal(error);
      this.#dependencies.logger.error(
        { error: this.#error },
        "could not start this node's cluster membership; retrying",
      );
      // the member may already have failed or stopped, and is discarded
      await this.#member?.stop().catch(() => {});
      this.#retry = this.#dependencies.clock.after(RESTART_MS, () => {
        if (this.#state !== "error") return;
        this.#state = "pending";
        void this.runTransition(() => this.#restart(this.#member?.storedMembership() ?? stored, mode));
      });
    }
  }

  #guard(stored: OpenMembership): CloneGuard {
    return cloneGuard(this.#dependencies, stored);
  }

  /** Marks this machine as a clone. Its member, if any, has stopped. */
  async #becomeClone(stored: OpenMembership): Promise<void> {
    this.#member = undefined;
    this.#clone?.stop();
    this.#clone = new IdleClone(this.#dependencies, stored);
    this.#state = "error";
    this.#error = messageWithHint(this.#clone.error);
    this.#saveState(stored.state);
    await this.#clone.start();
  }

  /** Restarts a running member as a clone, if it is one. */
  #lookForOriginal(member: Member): Promise<void> {
    const look = async (): Promise<void> => {
      const clone = await this.#guard(member.storedMembership()).detect();
      if (!clone) return;
      await this.runTransition(async () => {
        if (this.#member !== member || this.#stopped) return;
        const stored = member.storedMembership();
        await this.startAgain({ ...stored, state: { ...stored.state, clone } });
      });
    };
    this.#lookingForOriginal ??= look().finally(() => {
      this.#lookingForOriginal = undefined;
    });
    return this.#lookingForOriginal;
  }

  /** Saves and returns the state with the machine's new address. Undefined if unchanged, or if this may be a cloned manager. */
  #adoptNewAddress({ state, identity }: OpenMembership): MembershipState | undefined {
    const addresses = followedAddresses(state.addresses);
    if (!addresses) return undefined;
    const { logger } = this.#dependencies;
    // a manager that was already running when the address changed cannot be a clone
    const mayBeClone =
      identity.role === NodeRole.NODE_ROLE_MANAGER &&
      !(this.#member?.manager && this.#member.startedAtItsAddress);
    if (mayBeClone && !isSameMachine(addresses)) return undefined;
    logger.warn(
      { from: state.addresses.advertise, to: addresses.advertise },
      "this node follows its machine's address",
    );
    const moved = withNodeAddresses(state, addresses);
    this.#saveState(moved);
    return moved;
  }

  #saveState(state: MembershipState): void {
    try {
      this.files.writeState(state);
    } catch (error) {
      // the next start finds the address, or the original of a clone, again
      this.#dependencies.logger.warn({ error: messageOf(error) }, "could not save this node's state");
    }
  }

  #watchAddress(): void {
    const { clock, logger } = this.#dependencies;
    const check = async (): Promise<void> => {
      const stored = this.#state === "active" ? this.#member?.storedMembership() : undefined;
      if (!stored) return;
      const state = this.#member?.hasGainedAddress ? stored.state : this.#adoptNewAddress(stored);
      if (state && !this.#stopped) await this.startAgain({ ...stored, state });
    };
    this.#addressCheck = clock.after(ADDRESS_CHECK_MS, async () => {
      const member = this.#state === "active" ? this.#member : undefined;
      // The node may have been off, or the network down, when the member started. A worker that has the session is the node.
      const mayBeClone =
        member?.startedAtItsAddress === false &&
        lacksStoredAddress(member.state.addresses) &&
        (member.identity.current().role === NodeRole.NODE_ROLE_MANAGER || !member.connected);
      if (mayBeClone) await this.#lookForOriginal(member);
      await this.runTransition(check).catch((error: unknown) =>
        logger.warn({ error: messageOf(error) }, "could not check this node's address"),
      );
      if (!this.#stopped) this.#watchAddress();
    });
  }

  /** Restarts the membership; containers keep running. Resolves with an error message if it does not start. */
  async startAgain(
    stored: OpenMembership,
    mode: StartMode = {},
    whenStopped?: () => void,
  ): Promise<string | undefined> {
    this.#retry?.cancel();
    this.#state = "pending";
    // the member may have failed earlier; the restart reports any error that persists
    await this.#member?.stop().catch(() => {});
    whenStopped?.();
    if (!stored.state.clone) await this.endClone();
    await this.#restart(stored, mode);
    return this.#error || undefined;
  }

  /** Stops worker and manager; the stored membership remains. */
  async stop(): Promise<void> {
    this.#stopped = true;
    this.#addressCheck?.cancel();
    this.#retry?.cancel();
    this.#clone?.stop();
    await this.#member?.stop();
  }

  /** Why this machine stays out of its cluster, if it is a clone. */
  get cloneError(): CreelError | undefined {
    return this.#clone?.error;
  }

  /** The membership of the member or clone. */
  storedMembership(): OpenMembership | undefined {
    return this.#clone?.stored ?? this.#member?.storedMembership();
  }

  /** Tells the managers that this machine is no longer a clone. */
  async endClone(): Promise<void> {
    await this.#clone?.end();
    this.#clone = undefined;
  }

  get member(): Member | undefined {
    return this.#member;
  }

  local(): LocalNode {
    const member = this.#member;
    const { nodeId: id = "", clusterId = "" } = this.storedMembership()?.identity ?? {};
    return {
      state: this.#state,
      id,
      clusterId,
      addr: hostOf(member?.state.addresses.advertise ?? ""),
      error: this.#error || (member?.error ?? ""),
      isManager: member?.manager !== undefined,
      managers: () =>
        member?.manager?.managers() ?? (member?.state.managers ?? []).map((addr) => ({ nodeId: "", addr })),
    };
  }

  async view(options: { linearizable?: boolean; timeoutMs?: number } = {}): Promise<ClusterView> {
    const manager = await this.requireManager();
    return options.linearizable ? manager.linearizableView(options.timeoutMs) : manager.view();
  }

  readonly control: ClusterBackend["control"] = async (request) =>
    (await this.requireManager()).control(request);

  findImages(ref: string): Promise<NodeImages> {
    const member = this.#member;
    return member?.manager
      ? member.images.findOnAllNodes(member.manager, ref)
      : findOnThisNode(this.#dependencies, ref);
  }

  readonly buildNode: ClusterBackend["buildNode"] = (node) => {
    if (!this.#member) throw new CreelError("not_in_swarm");
    return this.#member.images.buildNode(node);
  };

  async *distributeImage(
    request: DistributeImageRequest,
    signal: AbortSignal,
  ): AsyncGenerator<DistributionProgress> {
    const manager = await this.requireManager();
    yield* this.#member!.images.distributeImage(manager, request, signal);
  }

  async attachNetwork(network: string, address: string): Promise<{ address: string; release(): void }> {
    if (this.#state === "pending") await this.#transition;
    if (!this.#member) throw new CreelError("not_in_swarm");
    return await this.#member.attach(network, address);
  }

  needs(): ServiceNeeds {
    return this.files.needs();
  }

  onEvent(listener: (event: ClusterEvent) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  async requireManager(): Promise<Manager> {
    if (this.#state === "pending") await this.#transition;
    const manager = this.#member?.manager;
    if (manager) return manager;
    if (this.#state === "locked") throw new CreelError("swarm_locked");
    if (this.#clone) throw this.#clone.error;
    if (this.#member?.isManagerBlocked) throw managerMoved(this.#member.state.addresses);
    if (this.#state === "error") throw new CreelError("membership_failed", { message: this.#error });
    if (this.#member?.managerFailure)
      throw new CreelError("membership_failed", { message: this.#member.managerFailure });
    throw new CreelError(this.#state === "inactive" ? "not_a_manager" : "worker_not_manager");
  }

  /** Runs transitions one at a time. */
  runTransition<T>(work: () => Promise<T>): Promise<T> {
    const previous = this.#transition ?? Promise.resolve();
    const done = previous.then(work, work);
    const settled = done.then(
      () => {},
      // the caller gets the error from `done`
      () => {},
    );
    this.#transition = settled;
    return done;
  }

  /** Starts a new membership and stores it; removes all of it if that fails. */
  async create(state: MembershipState, identity: Identity, mode: StartMode): Promise<void> {
    const keys = {
      identity,
      raftKey: this.#dependencies.random.bytes(32),
      unlockKey: (mode.create ?? mode.restore)?.cluster.unlockKey ?? "",
    };
    this.#state = "pending";
    // remove the leftovers of an attempt that was interrupted by a crash
    this.files.clear();
    try {
      this.files.writeIdentity(keys);
      await this.#startMember({ state, ...keys }, mode);
      await this.#member?.waitConnected(CONNECT_TIMEOUT_MS);
      // written last, so that a crash before leaves the node outside of the cluster
      this.files.writeState(state);
      this.#state = "active";
    } catch (error) {
      // the member may already have failed or stopped, and is discarded
      await this.#member?.stop().catch(() => {});
      this.reset();
      this.files.clear();
      throw error;
    }
  }

  async #startMember(stored: OpenMembership, mode: StartMode): Promise<void> {
    const member = new Member(this.#dependencies, this.files, stored);
    member.onManagerChange = (manager) => {
      this.#dependencies.onManager(manager && { manager, addresses: member.state.addresses });
      this.#unsubscribeEvents();
      const emit = (event: ClusterEvent) => {
        for (const listener of this.#listeners) listener(event);
      };
      this.#unsubscribeEvents = manager?.onEvent(emit) ?? (() => {});
    };
    member.onContested = () => void this.#lookForOriginal(member);
    this.#member = member;
    this.#error = "";
    await member.start(mode);
  }

  /** Forgets a member that has stopped. */
  reset(): void {
    this.#unsubscribeEvents();
    this.#retry?.cancel();
    this.#member = undefined;
    this.#state = "inactive";
    this.#error = "";
  }
}
