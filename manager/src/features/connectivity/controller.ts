import { isDeepStrictEqual } from "node:util";
import { type Millis, messageOf } from "@creel/shared";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import type { NodeTrouble } from "@creel/shared/gen/cluster/v1/node_troubles.ts";
import { write } from "@creel/shared/kind";
import { NODE_TROUBLES } from "@creel/shared/kinds/node-troubles";
import type { NodeConnector } from "@creel/shared/tls";
import type { RaftServer } from "node-raft-server";
import type { Controller, ControllerContext } from "../../orchestration/controllers/controller.ts";
import { type ChangeSet, isDown, isDrained, isShuttingDown, type StoreView } from "../../state/store/mod.ts";
import { betterLeader, cutOffNodes, healthierLeader, pathFaults, raftFaults, stallFaults } from "./faults.ts";
import { withReachability } from "./reachability.ts";
import { type Report, Surveyor } from "./survey.ts";
import { FaultHistory } from "./troubles.ts";

/** Between two rounds, on average; in larger clusters it grows with the nodes, as the work of each node does. */
const INTERVAL_MS = 5_000;
const INTERVAL_PER_NODE_MS = 250;
/** A leader does not pass the leadership on before this time, so that a bad network does not keep it wandering. */
const MIN_TERM_MS = 15_000;

/** What the controller needs of the Raft group. */
export type Leadership = Pick<RaftServer, "status" | "stalls" | "transferLeader">;

/**
 * Finds the nodes that are only half there, by having all try their paths every few seconds. If a broken path ends at the leader, and
 * another manager has none, that one gets the leadership, so that no node is lost.
 */
export class PathController implements Controller {
  readonly #raft: Leadership;
  readonly #surveyor: Surveyor;
  readonly #history = new FaultHistory();
  #leadingSince: Millis | undefined;
  #earlierCommit = 0;
  #isPassingOn = false;

  constructor(peers: NodeConnector, raft: Leadership) {
    this.#surveyor = new Surveyor(peers);
    this.#raft = raft;
  }

  /** Rounds go by the clock. But a node may be down too briefly for any of them to see it. */
  concerns({ nodes }: ChangeSet): boolean {
    for (const [id, { before, after }] of nodes) {
      const hasGoneDown =
        after?.status && isDown(after) && !isDown(before) && !isDrained(after) && !isShuttingDown(after);
      if (hasGoneDown) this.#history.wentDown(id, after.status?.since ?? 0);
    }
    return false;
  }

  async run(context: ControllerContext): Promise<Millis> {
    const { clock, random } = context;
    const startedAt = clock.now();
    if (this.#leadingSince === undefined) {
      // the nodes are only just connecting to this leader
      this.#leadingSince = startedAt;
    } else {
      await this.#round(context, startedAt);
    }
    const interval = Math.max(INTERVAL_MS, INTERVAL_PER_NODE_MS * context.view().nodes().length);
    // uneven, so that a path that flaps in the same rhythm is seen too
    return startedAt + Math.round(interval * (0.7 + 0.6 * random.next()));
  }

  async #round(context: ControllerContext, at: Millis): Promise<void> {
    const asked = context.view();
    const { id } = this.#raft.status();
    const leaderId = asked.nodeOfMember(id)?.id ?? "";
    const onReport = (reports: Report[]) => void this.#passOnIfBetter(context, reports, leaderId);
    const survey =
      asked.nodes().length > 1
        ? await this.#surveyor.survey(asked, context, onReport)
        : { reports: [], silent: [] };
    const [view, raft, stalls] = [context.view(), this.#raft.status(), this.#raft.stalls()];
    if (context.signal.aborted) return;
    // what was tried while a node was away says nothing about it now that it is back
    const wasThere = (nodeId = leaderId) =>
      asked.node(nodeId)?.status?.state === view.node(nodeId)?.status?.state;
    const faults = [
      ...pathFaults(view, survey, leaderId),
      ...raftFaults(view, raft, this.#earlierCommit),
      ...stallFaults(view, stalls),
    ];
    // only a write shows that a disk has recovered
    const needsWrite = raft.commit === this.#earlierCommit && stalls.some(({ diskMs }) => diskMs > 0);
    this.#earlierCommit = raft.commit;
    const valid = faults.filter(({ nodeId, peerId }) => wasThere(nodeId) && wasThere(peerId));
    const troubles = this.#history.judge(view, valid, cutOffNodes(view, survey), at, leaderId);
    const writes = changesTo(view, withReachability(troubles, asked, survey, at));
    if (writes.length > 0 || needsWrite) await context.propose([write(writes)]);
  }

  async #passOnIfBetter(context: ControllerContext, reports: Report[], leaderId: string): Promise<void> {
    const { clock, logger, signal } = context;
    if (this.#isPassingOn || signal.aborted || clock.now() - (this.#leadingSince ?? 0) < MIN_TERM_MS) return;
    const [view, raft] = [context.view(), this.#raft.status()];
    const to = betterLeader(view, reports, raft, leaderId) ?? healthierLeader(view, raft, leaderId);
    if (to === undefined) return;
    this.#isPassingOn = true;
    logger.info({ to }, "another manager reaches more nodes, or is healthier; passing the leadership on");
    await this.#raft
      .transferLeader(to)
      .catch((error: unknown) => logger.warn({ error: messageOf(error) }, "cannot pass the leadership on"));
    this.#isPassingOn = false;
  }
}

function changesTo(view: StoreView, wanted: NodeTrouble[]): ObjectWrite[] {
  const stored = view.of(NODE_TROUBLES);
  const essence = (trouble: NodeTrouble | undefined): unknown => [
    trouble?.confirmed,
    trouble?.answersPings,
    trouble?.answersPings && trouble.testedStatus,
    trouble?.symptoms.map(({ kind, peerIds, seconds }) => [kind, peerIds, seconds]),
  ];
  const isStored = (trouble: NodeTrouble): boolean =>
    isDeepStrictEqual(essence(stored.get(trouble.id)), essence(trouble));
  const over = stored.list().filter(({ id }) => !wanted.some((trouble) => trouble.id === id));
  return [
    ...wanted.filter((trouble) => !isStored(trouble)).map((trouble) => NODE_TROUBLES.put(trouble)),
    ...over.map(({ id }) => NODE_TROUBLES.remove(id)),
  ];
}
