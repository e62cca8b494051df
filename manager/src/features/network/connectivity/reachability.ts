// Distinguishes a failed machine from one that has only lost its creeld or its connection to the leader.
import type { Millis } from "@creel/shared";
import { NodeProblem } from "@creel/shared/gen/cluster/v1/node_problems.ts";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import { nodeCondition } from "../../../state/node-condition.ts";
import { hasLeft, isReady, type StoreView } from "../../../state/store/mod.ts";
import type { ProbeRound } from "./prober.ts";

/** Adds to the records whether each lost node responds to pings. `view` is from the start of the survey, at time `at`. */
export function withReachability(
  problems: NodeProblem[],
  view: StoreView,
  survey: ProbeRound,
  at: Millis,
): NodeProblem[] {
  const byId = new Map(problems.map((problem) => [problem.id, problem]));
  for (const node of view.nodes()) {
    const result = pingResult(view, node, survey);
    if (result === undefined) continue;
    const problem = byId.get(node.id) ?? NodeProblem.fromPartial({ id: node.id, since: at });
    byId.set(node.id, { ...problem, answersPings: result, testedStatus: node.status?.since });
  }
  return [...byId.values()];
}

function pingResult(view: StoreView, node: Node, { reports, silent }: ProbeRound): boolean | undefined {
  if (hasLeft(node) || (isReady(node) && !silent.includes(node.id))) return undefined;
  if (reports.every(({ lacksEngine }) => lacksEngine)) {
    const known = nodeCondition(view, node.id);
    return known === "reachable" || known === "unreachable" ? known === "reachable" : undefined;
  }
  if (!reports.some(({ overlayReached }) => overlayReached.includes(node.id))) return false;
  // it may have failed during this round, just after the pings
  if (isReady(node)) return undefined;
  // a reinstalled machine joins as a new node with the same address
  return !view.nodes().some((other) => isReady(other) && other.dataPathAddr === node.dataPathAddr);
}
