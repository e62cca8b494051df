import { CreelError, type Millis, messageOf } from "@creel/shared";
import type { Hello, ShutdownNotice, ShutdownReply } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import {
  type NodeDescription,
  NodeState,
  type NodeStatus,
  TaskState,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import type { CoreContext } from "../cluster/context.ts";
import { hasExclusiveTask, tasksToHandOver } from "../orchestration/loops/nodes/shutdown.ts";
import type { Batcher } from "../state/replica/batcher.ts";
import {
  isAwaited,
  isDown,
  isFinished,
  isJob,
  isReady,
  isShuttingDown,
  LEFT,
  type StoreView,
  type TaskRecord,
} from "../state/store/mod.ts";
import { encryptionAtJoin } from "./join-encryption.ts";
import { GRACE_PERIODS, Liveness } from "./liveness.ts";

/** A leader that loses most nodes at once waits this many extra heartbeat periods before marking them down. */
const MASS_LOSS_GRACE_PERIODS = 12;
/** A node that has been silent for this many periods when another times out counts as lost together with it. */
const SILENT_PERIODS = 1.5;
const SHUTDOWN = "orderly shutdown";
const TOO_OLD = "its release of Creel is too old";

export interface PresenceOptions extends Pick<CoreContext, "replica" | "clock" | "logger"> {
  batcher: Batcher;
  heartbeatPeriod(): Millis;
  /** The node has missed its heartbeats. */
  onSilent(nodeId: string): void;
}

/** Maintains the nodes' states in the store while this manager leads, based on their sessions and heartbeats. */
export class Presence {
  readonly #options: PresenceOptions;
  readonly #liveness: Liveness;
  /**
   * Nodes whose recorded task statuses may be outdated, because the node or all managers were down. Such a node becomes
   * ready once it has reported which of its tasks have ended.
   */
  readonly #unconfirmed = new Set<string>();
  /** Nodes that have missed their heartbeats since their last session; the store may not show it yet. */
  readonly #timedOut = new Set<string>();
  /**
   * A token for each node's latest registration, cleared on timeout. Detects a slow write that completes after a newer
   * registration.
   */
  readonly #registrations = new Map<string, symbol>();
  #isLeading = false;

  constructor(options: PresenceOptions) {
    this.#options = options;
    this.#liveness = new Liveness(options.clock, options.heartbeatPeriod, (id) => void this.#onTimeout(id));
  }

  /** Whether all nodes that were ready before an outage of the managers have connected again, or are down. */
  get allConfirmed(): boolean {
    return this.#unconfirmed.size === 0;
  }

  /**
   * Nodes that were ready get the grace period to connect. `afterOutage`: the managers have restarted or had lost quorum, so the
   * state of these nodes is unknown until they connect.
   */
  start(view: StoreView, afterOutage: boolean): void {
    this.#isLeading = true;
    for (const node of view.nodes()) {
      if (!isReady(node) && !isAwaited(node)) continue;
      this.#liveness.touch(node.id);
      if (!afterOutage) continue;
      this.#unconfirmed.add(node.id);
      const status = this.#status(node.id, NodeState.NODE_STATE_UNKNOWN, "the cluster had no leader");
      // The previous leader may not have decided yet which tasks of a returning node go on.
      this.write(node.id, { ...status, survivors: node.status?.survivors }).catch((error) =>
        this.#options.logger.warn(
          { node: node.id, error: messageOf(error) },
          "could not mark the node as unknown",
        ),
      );
    }
  }

  stop(): void {
    this.#isLeading = false;
    this.#liveness.stop();
    this.#unconfirmed.clear();
    this.#timedOut.clear();
    this.#registrations.clear();
  }

  /** The node has sent a message. */
  onHeartbeat(nodeId: string): void {
    if (this.#isLeading) this.#liveness.touch(nodeId);
  }

  /** The node has begun a session from `addr`; resolves once that is committed. */
  async register(nodeId: string, addr: string, hello: Hello): Promise<void> {
    const { replica, batcher } = this.#options;
    const encryption = encryptionAtJoin(replica.view(), nodeId, hello);
    // before the node can get tasks; after a conflict, it connects again
    if (encryption && (await batcher.add(encryption)).length > 0) throw new CreelError("out_of_sequence");
    const view = replica.view();
    const node = view.node(nodeId);
    const registration = Symbol();
    this.#registrations.set(nodeId, registration);
    const hasTimedOut = this.#timedOut.has(nodeId);
    const isOutdated = hasTimedOut || this.#unconfirmed.has(nodeId) || !isReady(node);
    const wasLost = hasTimedOut || isDown(node) || node?.status?.survivors !== undefined;
    const taskIds = wasLost ? survivorsOf(view, nodeId, hello) : [];
    const isRunning = ({ state }: TaskRecord) => state === TaskState.TASK_STATE_RUNNING;
    const waitForReport = taskIds.length > 0 || (isOutdated && view.recordsOnNode(nodeId).some(isRunning));
    if (waitForReport) this.#unconfirmed.add(nodeId);
    let status = waitForReport ? undefined : this.#ready(addr);
    // Even if no task survived: a proposal to stop its tasks may be in flight, and the node would start them before it commits.
    if (wasLost)
      status = {
        ...(status ?? this.#status(nodeId, NodeState.NODE_STATE_UNKNOWN, "it is back")),
        survivors: { taskIds },
      };
    const refusals = await this.write(nodeId, status, hello.description, hello.dataPathAddr);
    if (refusals.length > 0) throw new CreelError("node_removed", { id: nodeId });
    if (this.#registrations.get(nodeId) !== registration) return;
    this.#timedOut.delete(nodeId);
    if (!waitForReport) this.#unconfirmed.delete(nodeId);
    this.onHeartbeat(nodeId);
  }

  /** The node's release is too old for a session. It is down, and its description says why. */
  async refuse(nodeId: string, description: NodeDescription | undefined): Promise<void> {
    const node = this.#options.replica.view().node(nodeId);
    if (node?.description?.featureLevel !== description?.featureLevel)
      await this.write(nodeId, undefined, description);
    await this.#markDown(nodeId, TOO_OLD);
  }

  /** The node has applied its assignments, and reported which of its tasks have ended. */
  async confirm(nodeId: string, addr: string): Promise<void> {
    if (!this.#unconfirmed.has(nodeId)) return;
    const registration = this.#registrations.get(nodeId);
    await this.write(nodeId, this.#ready(addr));
    if (this.#registrations.get(nodeId) === registration) this.#unconfirmed.delete(nodeId);
  }

  /** The node has announced that it is leaving the cluster. */
  async unregister(nodeId: string): Promise<void> {
    this.#liveness.forget(nodeId);
    await this.#markDown(nodeId, LEFT);
  }

  /** The node's machine has reached this stage of an orderly shutdown. */
  async onShutdown(nodeId: string, stage: ShutdownNotice["stage"]): Promise<ShutdownReply> {
    const { replica, clock } = this.#options;
    const view = replica.view();
    const node = view.node(nodeId);
    const isLastNode = view.nodes().filter(isReady).length === 1;
    if (!isReady(node) || isLastNode) return { remainingTasks: 0, isIgnored: true };
    this.onHeartbeat(nodeId);
    if (!isShuttingDown(node))
      await this.write(nodeId, {
        ...this.#status(nodeId, NodeState.NODE_STATE_READY, SHUTDOWN),
        shuttingDown: true,
      });
    if (stage === "stopped" || (stage === "stopping" && !hasExclusiveTask(view, nodeId))) {
      this.#endSession(nodeId);
      await this.#markDown(nodeId, SHUTDOWN);
      this.#liveness.forget(nodeId);
    }
    return { remainingTasks: tasksToHandOver(replica.view(), nodeId, clock.now()).length, isIgnored: false };
  }

  forget(nodeId: string): void {
    this.#liveness.forget(nodeId);
    this.#unconfirmed.delete(nodeId);
    this.#timedOut.delete(nodeId);
    this.#registrations.delete(nodeId);
  }

  #endSession(nodeId: string): void {
    this.#timedOut.add(nodeId);
    this.#registrations.delete(nodeId);
    this.#options.onSilent(nodeId);
  }

  async #onTimeout(nodeId: string): Promise<void> {
    const { replica, logger } = this.#options;
    const view = replica.view();
    const hasWaited = view.node(nodeId)?.status?.state === NodeState.NODE_STATE_DISCONNECTED;
    this.#endSession(nodeId);
    try {
      if (!hasWaited && this.#hasLostMost(view, nodeId)) await this.#markDisconnected(nodeId);
      else await this.#markDown(nodeId, `heartbeat failure: missed ${GRACE_PERIODS} heartbeats`, hasWaited);
    } catch (error) {
      if (!this.#isLeading) return;
      logger.warn(
        { node: nodeId, error: messageOf(error) },
        "could not mark the node as down; retrying after the next timeout",
      );
      this.#liveness.touch(nodeId);
    }
  }

  /** Whether most nodes of the cluster have fallen silent together with this one. Those that were down before do not count. */
  #hasLostMost(view: StoreView, nodeId: string): boolean {
    const present = view.nodes().filter((node) => isReady(node) || isAwaited(node));
    const silence = SILENT_PERIODS * this.#options.heartbeatPeriod();
    const lost = present.filter(
      ({ id }) => id === nodeId || this.#timedOut.has(id) || this.#liveness.silenceOf(id) >= silence,
    );
    return lost.length > 1 && lost.length > present.length / 2;
  }

  /**
   * Marks the node disconnected rather than down, so its tasks stay for a while: the leader is more likely at fault than most
   * nodes.
   */
  async #markDisconnected(nodeId: string): Promise<void> {
    this.#options.logger.warn({ node: nodeId }, "most nodes are lost at once; waiting for this one");
    this.#liveness.wait(nodeId, MASS_LOSS_GRACE_PERIODS);
    this.#unconfirmed.delete(nodeId);
    const message = "the leader has lost most nodes at once";
    const status = this.#status(nodeId, NodeState.NODE_STATE_DISCONNECTED, message);
    await this.write(nodeId, { ...status, lostWithMost: true });
  }

  async #markDown(nodeId: string, message: string, lostWithMost = false): Promise<void> {
    this.#unconfirmed.delete(nodeId);
    const node = this.#options.replica.view().node(nodeId);
    if (isDown(node)) return;
    this.#options.logger.info({ node: nodeId, message }, "node is down");
    const status = this.#status(nodeId, NodeState.NODE_STATE_DOWN, message);
    if (isShuttingDown(node) && message !== LEFT)
      Object.assign(status, { message: SHUTDOWN, shuttingDown: true });
    await this.write(nodeId, lostWithMost ? { ...status, lostWithMost } : status);
  }

  #ready(addr: string): NodeStatus {
    return { state: NodeState.NODE_STATE_READY, message: "", addr, since: this.#options.clock.now() };
  }

  #status(nodeId: string, state: NodeState, message: string): NodeStatus {
    const { replica, clock } = this.#options;
    return { state, message, addr: replica.view().node(nodeId)?.status?.addr ?? "", since: clock.now() };
  }

  /** Stores the given parts of the node. */
  write(nodeId: string, status: NodeStatus | undefined, description?: NodeDescription, dataPathAddr = "") {
    return this.#options.batcher.add({
      kind: { $case: "setNodeStatus", value: { nodeId, status, description, dataPathAddr } },
    });
  }
}

/** The node's tasks that still run, and job tasks that completed while it was disconnected. */
function survivorsOf(view: StoreView, nodeId: string, { tasks }: Hello): string[] {
  const [running, completed] = [new Set(tasks?.running), new Set(tasks?.completed)];
  const hasCompleted = ({ id, serviceId }: TaskRecord) => {
    const service = view.service(serviceId);
    return completed.has(id) && service !== undefined && isJob(service);
  };
  return view
    .recordsOnNode(nodeId)
    .filter((task) => !isFinished(task) && (running.has(task.id) || hasCompleted(task)))
    .map(({ id }) => id);
}
