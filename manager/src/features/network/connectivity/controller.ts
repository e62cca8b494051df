import { isDeepStrictEqual } from "node:util";
import { type Millis, messageOf } from "@creel/shared";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import type { NodeProblem } from "@creel/shared/gen/cluster/v1/node_problems.ts";
import { write } from "@creel/shared/kind";
import { NODE_PROBLEMS } from "@creel/shared/kinds/node-problems";
import type { RaftServer } from "node-raft-server";
import type { Controller, ControllerContext } from "../../../orchestration/controllers/controller.ts";
import {
  type ChangeSet,
  isDown,
  isDrained,
  isShuttingDown,
  type StoreView,
} from "../../../state/store/mod.ts";
import { FailureHistory } from "./failure-history.ts";
import {
  betterLeader,
  cutOffNodes,
  healthierLeader,
  networkFailures,
  raftFailures,
  stallFailures,
} from "./failures.ts";
import { ConnectivityProber, type ConnectivityReport } from "./prober.ts";
import { withReachability } from "./reachability.ts";

/** Average time between probe rounds. It grows with the cluster, as each node's work does. */
const INTERVAL_MS = 5_000;
const INTERVAL_PER_NODE_MS = 250;
/** Minimum time before a leader transfers leadership, so that a bad network does not cause constant transfers. */
const MIN_TERM_MS = 15_000;

export type Leadership = Pick<RaftServer, "status" | "stalls" | "transferLeader">;

/**
 * Detects partly reachable nodes by running connectivity probes on all nodes every few seconds. If the leader has a broken
 * connection and another manager has none, leadership is transferred there, so that no node is marked down needlessly.
 */
export class ConnectivityController implements Controller {
  readonly #raft: Leadership;
  readonly #prober = new ConnectivityProber();
  readonly #history = new FailureHistory();
  #leadingSince: Millis | undefined;
  #earlierCommit = 0;
  #isTransferring = false;

  constructor(raft: Leadership) {
    this.#raft = raft;
  }

  /** Never triggers a round, since rounds are periodic. Only records outages, which may be too brief for a round to see. */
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
      // Skip the first round: the nodes are still connecting to this leader.
      this.#leadingSince = startedAt;
    } else {
      await this.#round(context, startedAt);
    }
    const interval = Math.max(INTERVAL_MS, INTERVAL_PER_NODE_MS * context.view().nodes().length);
    // Jitter, so that a link that flaps at the same interval is still detected.
    return startedAt + Math.round(interval * (0.7 + 0.6 * random.next()));
  }

  async #round(context: ControllerContext, at: Millis): Promise<void> {
    const viewAtStart = context.view();
    const { id } = this.#raft.status();
    const leaderId = viewAtStart.nodeOfMember(id)?.id ?? "";
    const onReport = (reports: ConnectivityReport[]) =>
      void this.#transferLeadershipIfBetter(context, reports, leaderId);
    const survey =
      viewAtStart.nodes().length > 1
        ? await this.#prober.survey(viewAtStart, context, onReport)
        : { reports: [], silent: [] };
    const [view, raft, stalls] = [context.view(), this.#raft.status(), this.#raft.stalls()];
    if (context.signal.aborted) return;
    // Discard the results for nodes whose state changed during the round.
    const hasSameState = (nodeId = leaderId) =>
      viewAtStart.node(nodeId)?.status?.state === view.node(nodeId)?.status?.state;
    const failures = [
      ...networkFailures(view, survey, leaderId),
      ...raftFailures(view, raft, this.#earlierCommit),
      ...stallFailures(view, stalls),
    ];
    // only a write shows that a disk has recovered
    const needsWrite = raft.commit === this.#earlierCommit && stalls.some(({ diskMs }) => diskMs > 0);
    this.#earlierCommit = raft.commit;
    const valid = failures.filter(({ nodeId, peerId }) => hasSameState(nodeId) && hasSameState(peerId));
    const problems = this.#history.addRound(view, valid, cutOffNodes(view, survey), at, leaderId);
    const writes = changesTo(view, withReachability(problems, viewAtStart, survey, at));
    if (writes.length > 0 || needsWrite) await context.propose([write(writes)]);
  }

  async #transferLeadershipIfBetter(
    context: ControllerContext,
    reports: ConnectivityReport[],
    leaderId: string,
  ): Promise<void> {
    const { clock, logger, signal } = context;
    if (this.#isTransferring || signal.aborted || clock.now() - (this.#leadingSince ?? 0) < MIN_TERM_MS)
      return;
    const [view, raft] = [context.view(), this.#raft.status()];
    const to = betterLeader(view, reports, raft, leaderId) ?? healthierLeader(view, raft, leaderId);
    if (to === undefined) return;
    this.#isTransferring = true;
    logger.info({ to }, "another manager reaches more nodes, or is healthier; passing the leadership on");
    await this.#raft
      .transferLeader(to)
      .catch((error: unknown) => logger.warn({ error: messageOf(error) }, "cannot pass the leadership on"));
    this.#isTransferring = false;
  }
}

function changesTo(view: StoreView, wanted: NodeProblem[]): ObjectWrite[] {
  const stored = view.of(NODE_PROBLEMS);
  const comparedFields = (problem: NodeProblem | undefined): unknown => [
    problem?.confirmed,
    problem?.answersPings,
    problem?.answersPings && problem.testedStatus,
    problem?.symptoms.map(({ kind, peerIds, seconds }) => [kind, peerIds, seconds]),
  ];
  const isStored = (problem: NodeProblem): boolean =>
    isDeepStrictEqual(comparedFields(stored.get(problem.id)), comparedFields(problem));
  const resolved = stored.list().filter(({ id }) => !wanted.some((problem) => problem.id === id));
  return [
    ...wanted.filter((problem) => !isStored(problem)).map((problem) => NODE_PROBLEMS.put(problem)),
    ...resolved.map(({ id }) => NODE_PROBLEMS.remove(id)),
  ];
}
