import { type Clock, type Logger, messageOf, type Timer } from "@creel/shared";
import { type Node, NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { RaftServer } from "node-raft-server";
import type { Replica } from "../../state/replica/replica.ts";
import type { StoreView } from "../../state/store/mod.ts";
import type { CoreContext } from "../context.ts";
import { successors } from "./leave.ts";
import type { Membership } from "./service.ts";

const RETRY_MS = 500;

/** One change of the Raft group. */
type Step =
  | { kind: "promote"; raftId: number }
  | { kind: "transfer-leadership"; to: number }
  | { kind: "demote"; node: Node }
  | { kind: "remove-member"; raftId: number };

/**
 * Makes the Raft group match the specs of the nodes, one step at a time, while this manager leads: promotes learners
 * that have caught up, removes demoted managers and members without a node, and demotes managers that are no members.
 */
export class MembershipReconciler {
  readonly #replica: Replica;
  readonly #raft: RaftServer;
  readonly #membership: Membership;
  readonly #clock: Clock;
  readonly #log: Logger;
  #leading = false;
  #running = false;
  #pending = false;
  #timer: Timer | undefined;

  constructor(context: CoreContext, membership: Membership) {
    this.#replica = context.replica;
    this.#raft = context.raft;
    this.#membership = membership;
    this.#clock = context.clock;
    this.#log = context.logger.child({ part: "membership" });
  }

  start(): void {
    this.#leading = true;
    this.wake();
  }

  stop(): void {
    this.#leading = false;
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  /** Reconciles after a change of the nodes or of the group. */
  wake(): void {
    if (!this.#leading) return;
    this.#pending = true;
    if (!this.#running) void this.#run();
  }

  async #run(): Promise<void> {
    this.#running = true;
    try {
      while (this.#pending && this.#leading) {
        this.#pending = false;
        const step = this.#nextStep(this.#replica.view());
        if (!step) continue;
        await this.#execute(step);
        this.#pending = true;
      }
    } catch (error) {
      if (this.#leading) {
        this.#log.warn({ error: messageOf(error) }, "cannot change the Raft group; retrying");
        this.#timer?.cancel();
        this.#timer = this.#clock.after(RETRY_MS, () => this.wake());
      }
    } finally {
      this.#running = false;
    }
  }

  #nextStep(view: StoreView): Step | undefined {
    const { id, voters, learners } = this.#raft.status();
    const byRaftId = new Map<number, Node>();
    for (const node of view.nodes()) if (node.manager) byRaftId.set(node.manager.raftId, node);
    for (const [raftId, node] of byRaftId) {
      if (node.spec?.role === NodeRole.NODE_ROLE_MANAGER) continue;
      if (raftId !== id) return { kind: "demote", node };
      const to = successors(this.#raft.status()).find(
        (other) => byRaftId.get(other)?.spec?.role === NodeRole.NODE_ROLE_MANAGER,
      );
      if (to !== undefined) return { kind: "transfer-leadership", to };
    }
    for (const [raftId, node] of byRaftId) {
      const isMember = voters.includes(raftId) || learners.includes(raftId);
      if (!isMember && !this.#membership.rejoining.has(node.id)) return { kind: "demote", node };
    }
    for (const member of [...voters, ...learners]) {
      if (member !== id && !byRaftId.has(member) && !this.#membership.joining.has(member)) {
        return { kind: "remove-member", raftId: member };
      }
    }
    const learner = learners.find((member) => byRaftId.has(member));
    return learner === undefined ? undefined : { kind: "promote", raftId: learner };
  }

  async #execute(step: Step): Promise<void> {
    this.#log.info(
      step.kind === "demote" ? { step: step.kind, node: step.node.id } : { step },
      "changing the Raft group",
    );
    switch (step.kind) {
      case "promote":
        return await this.#raft.promote(step.raftId);
      case "transfer-leadership":
        return await this.#raft.transferLeader(step.to);
      case "demote":
        return await this.#membership.removeManager(step.node, NodeRole.NODE_ROLE_WORKER);
      case "remove-member":
        return await this.#raft.remove(step.raftId);
    }
  }
}
