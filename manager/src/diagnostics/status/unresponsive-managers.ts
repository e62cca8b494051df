// The store cannot advance without a leader, or while the leader's disk is full. These functions then query the nodes directly.
import type { Millis } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import {
  type CaServer,
  CaService,
  type MembershipServer,
  MembershipService,
} from "@creel/shared/gen/cluster/v1/ca.ts";
import { type NodePathsServer, NodePathsService } from "@creel/shared/gen/cluster/v1/control.ts";
import { type Node, TaskState, TaskStatus } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hostnameOf } from "@creel/shared/node-name";
import type { NodeConnector } from "@creel/shared/tls";
import { nodeAddress, openNode } from "../../cluster/grpc/addresses.ts";
import { hasLeft, type Store, type StoreView } from "../../state/store/mod.ts";
import { nodeName } from "../causes/format.ts";
import type { DetectedProblem } from "../causes/problem.ts";
import type { ClusterUsage } from "../usage/cluster-usage.ts";
import { clusterSubject } from "./nodes.ts";

const TIMEOUT_MS = 3_000;

/** The ids of the other managers that do not respond. Raft does not track this while there is no leader. */
export async function unresponsiveManagers(
  view: StoreView,
  selfId: string,
  peers: NodeConnector,
): Promise<string[]> {
  const unresponsive = await Promise.all(
    view.nodes().map(async ({ id, manager }) => {
      if (!manager || id === selfId) return [];
      using peer = peers.open<CaServer>(CaService, manager.addr, { nodeId: id }, TIMEOUT_MS);
      try {
        // only a node that runs its manager serves this call
        await peer.calls.getRoot({});
        return [];
      } catch {
        // a failed call is the probe's result
        return [id];
      }
    }),
  );
  return unresponsive.flat();
}

/** Whether any other node has a leader. If so, only this manager is partitioned, and that leader reports it. */
export async function othersHaveLeader(
  view: StoreView,
  selfId: string,
  peers: NodeConnector,
): Promise<boolean> {
  const responses = view.nodes().map(async (node) => {
    if (node.id === selfId) return false;
    return await (node.manager ? isUpToDate(node.id, node.manager, peers) : hasSession(node, peers));
  });
  return (await Promise.all(responses)).includes(true);
}

/** Whether a manager responds, and has applied every change that was acknowledged before the call. */
export async function isUpToDate(
  nodeId: string,
  { addr, raftId }: NonNullable<Node["manager"]>,
  peers: NodeConnector,
): Promise<boolean> {
  using peer = peers.open<MembershipServer>(MembershipService, addr, { nodeId }, TIMEOUT_MS);
  try {
    // this call succeeds only after a read from the leader
    await peer.calls.standing({ raftId });
    return true;
  } catch {
    // a failed call is the probe's result
    return false;
  }
}

async function hasSession(node: Node, peers: NodeConnector): Promise<boolean> {
  if (hasLeft(node) || nodeAddress(node) === "") return false;
  using peer = openNode<NodePathsServer>(peers, NodePathsService, node, TIMEOUT_MS);
  try {
    return (await peer.calls.session({})).connected;
  } catch {
    // the node is unreachable
    return false;
  }
}

/** Adds the names of the unresponsive managers to a `no-leader` problem. */
export function withUnresponsiveManagers(
  problem: DetectedProblem,
  view: StoreView,
  unresponsive: string[],
): DetectedProblem {
  if (problem.Kind !== "no-leader" || unresponsive.length === 0) return problem;
  const names = unresponsive.map((id) => nodeName(view, id)).sort();
  const line = `${names.join(", ")} ${names.length === 1 ? "does" : "do"} not respond`;
  const others = view.nodes().filter(({ manager, id }) => manager && !unresponsive.includes(id));
  const [self] = others;
  // if the unresponsive managers form a majority, this one may be the partitioned side
  const partitionHint =
    self && others.length === 1 && unresponsive.length > 1
      ? [
          `if they are running, only ${hostnameOf(self)} is cut off, and the cluster continues without it: check its network first`,
        ]
      : [];
  return { ...problem, causes: () => [...problem.causes().toSpliced(1, 0, line), ...partitionHint] };
}

/** Synthesizes failure reports for tasks that the store lists as running but whose containers are not. */
export async function missingReports(view: StoreView, usage: ClusterUsage, now: Millis): Promise<Action[]> {
  const state = TaskState.TASK_STATE_FAILED;
  const status = TaskStatus.fromPartial({ state, timestamp: now, err: "its container is not running" });
  const reports = view.nodes().map(async (node): Promise<Action[]> => {
    const recorded = view
      .recordsOnNode(node.id)
      .filter((task) => task.state === TaskState.TASK_STATE_RUNNING);
    const response = recorded.length > 0 ? await usage.ofNode(node) : undefined;
    if (!response || !("containers" in response)) return [];
    const running = new Set(response.containers.map(({ taskId }) => taskId));
    const updates = recorded.filter(({ id }) => !running.has(id)).map(({ id }) => ({ taskId: id, status }));
    return [{ kind: { $case: "statusBatch", value: { nodeId: node.id, updates } } }];
  });
  return (await Promise.all(reports)).flat();
}

/** The view of a fork of the store, with these reports. */
export function withReports(fork: Store, actions: Action[], now: Millis): StoreView {
  fork.apply({ time: now, actions }, fork.view().index + 1);
  return fork.view();
}

/** The problem reported when this manager has no disk space for its log and no other manager leads. */
export function fullLogProblem(view: StoreView, selfId: string, since: Millis): DetectedProblem {
  const name = nodeName(view, selfId);
  return {
    ID: "log-full",
    Kind: "disk-full",
    Severity: "critical",
    Subject: clusterSubject(view),
    Summary: `the disk of ${name} is full, so that its manager cannot record changes`,
    since,
    alertDelay: 0,
    causes: () => [`no task is started or replaced until there is space: see 'creel system df' on ${name}`],
  };
}
