import { type Logger, messageOf, type Timer } from "@creel/shared";
import { type Node, NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { CoreContext } from "../context.ts";
import { successors } from "./leave.ts";
import type { Membership } from "./service.ts";

const RETRY_MS = 500;

/**
 * Makes the Raft group match the specs of the nodes, one step at a time, while this manager leads: promotes learners
 * that have caught up, removes demoted managers and members without a node, and demotes managers that are no members.
 */
export class MembershipReconciler {
  readonly #context: CoreContext;
  readonly #membership: Membership;
  readonly #log: Logger;
  #leading = false;
  #running = false;
  #pending = false;
  #timer: Timer | undefined;

  constructor(context: CoreContext, membership: Membership) {
    this.#context = context;
    this.#membership = membership;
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
        const step = this.#startNextStep();
        if (!step) continue;
        await step;
        this.#pending = true;
      }
    } catch (error) {
      if (this.#leading) {
        this.#log.warn({ error: messageOf(error) }, "cannot change the Raft group; retrying");
        this.#timer?.cancel();
        this.#timer = this.#context.clock.after(RETRY_MS, () => this.wake());
      }
    } finally {
      this.#running = false;
    }
  }

  /** Starts one change of the group. Returns undefined if none is needed. */
  #startNextStep(): Promise<void> | undefined {
    const { raft, replica } = this.#context;
    const log = (fields: object): void => this.#log.info(fields, "changing the Raft group");
    const demote = (node: Node): Promise<void> => {
      log({ step: "demote", node: node.id });
      return this.#membership.removeManager(node);
    };
    const { id, voters, learners } = raft.status();
    const byRaftId = new Map<number, Node>();
    for (const node of replica.view().nodes()) if (node.manager) byRaftId.set(node.manager.raftId, node);
    for (const [raftId, node] of byRaftId) {
      if (node.spec?.role === NodeRole.NODE_ROLE_MANAGER) continue;
      if (raftId !== id) return demote(node);
      const to = successors(raft.status()).find(
        (other) => byRaftId.get(other)?.spec?.role === NodeRole.NODE_ROLE_MANAGER,
      );
      if (to === undefined) continue;
      log({ step: { kind: "transfer-leadership", to } });
      return raft.transferLeader(to);
    }
    for (const [raftId, node] of byRaftId) {
      const isMember = voters.includes(raftId) || learners.includes(raftId);
      if (!isMember && !this.#membership.rejoining.has(node.id)) return demote(node);
    }
    for (const member of [...voters, ...learners]) {
      if (member !== id && !byRaftId.has(member) && !this.#membership.joining.has(member)) {
        log({ step: { kind: "remove-member", raftId: member } });
        return raft.remove(member);
      }
    }
    const learner = learners.find((member) => byRaftId.has(member));
    if (learner === undefined) return undefined;
    log({ step: { kind: "promote", raftId: learner } });
    return raft.promote(learner);
  }
}
